/** Which process an operator is told to stop when a data directory is in use. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { hostname } from 'node:os'
import { describeLockOwner, removeLockOwner } from '../../../src/store/owner.ts'
import { useWatchedDisk } from '../../harness/watched-disk.ts'

const UNUSED_PID = 2 ** 30
const FAR = { pid: UNUSED_PID, host: 'another-host', startedAt: 'noon' }

describe('the lock holder of a data directory', () => {
  const disk = useWatchedDisk()
  const write = (owner: unknown): void => writeFileSync(disk.at('owner'), JSON.stringify(owner))

  it('is reported without a liveness check if it is on another host', async () => {
    write(FAR)
    assert.equal(
      await describeLockOwner(disk.at('owner')),
      `process ${UNUSED_PID} on host another-host, running since noon`,
    )
  })

  const stale = {
    'a process that has ended': { ...FAR, host: hostname() },
    'the invalid pid 0': { ...FAR, pid: 0 },
    'a non-integer pid': { ...FAR, pid: 1.5 },
  }
  for (const [what, owner] of Object.entries(stale)) {
    it(`is identified by rereading the PID file after a pause, if the first read finds ${what}`, async () => {
      const readAt: number[] = []
      for (const found of [owner, { ...FAR, pid: 7 }]) {
        disk.before(/^readFile/, () => {
          readAt.push(performance.now())
          write(found)
        })
      }
      assert.match(await describeLockOwner(disk.at('owner')), /^process 7 /)
      assert.ok(readAt[1]! - readAt[0]! > 20, 'the file was read again without a pause')
    })
  }

  it('can remove its PID file twice without an error', async () => {
    write(FAR)
    await removeLockOwner(disk.at('owner'))
    await removeLockOwner(disk.at('owner'))
    assert.deepEqual(disk.names(), [])
  })
})
