/** What `hearsay restore --dry-run` reports about the values of a backup. */
import assert from 'node:assert/strict'
import { encodeSubkey } from '../../../../src/core/data-types/keys/subkeys.ts'
import { mapId } from '../../../../src/daemon/engine/cluster.ts'
import { writeBackup } from '../../../../src/store/backup-writer.ts'
import { describeEachMap } from '../../../harness/each-map.ts'
import { ended, useFileCommands } from '../../../harness/file-commands.ts'
import { printed } from '../../../harness/typing.ts'
import { originOf, snapshotOf } from './backups.ts'
import type { Write } from './backups.ts'

describeEachMap('hearsay restore --dry-run', (served) => {
  const { disk, hearsay, setCompleteness, replace } = useFileCommands(served)

  async function compare(backup: Write[], now: Write[], flags = ''): Promise<string> {
    const origin = await originOf(served.map)
    await writeBackup(disk.at('backup'), [snapshotOf(backup, origin)], undefined)
    replace(served.map, 'snapshot', () => snapshotOf(now, origin))
    return printed(await hearsay(`restore ~/backup --dry-run${flags}`))
  }

  it('classifies each value as present, replaced, deleted or new', async () => {
    assert.equal(
      await compare(['gone', 'same', 'changed', null, 'unseen'], [null, 'same', null, 'changed']),
      `of 4 values in the backup
  1 value is in the map, not written since
  1 value was replaced or revived since: the newer value stays
  1 value was deleted since, or expired: the fleet would delete it again
  1 value is new to this daemon: the fleet would get it
and 1 value of the map is not in the backup: it stays

deleted since (--revive writes them again; if a key exists, see --merge):
  gone
`,
    )
  })

  it('prints only a summary if no key was deleted since the backup', async () => {
    assert.equal(
      await compare(['a', 'b'], ['a', 'b', 'c', 'd', 'e']),
      `of 2 values in the backup
  2 values are in the map, not written since
  0 values were replaced or revived since: the newer value stays
  0 values were deleted since, or expired: the fleet would delete them again
  0 values are new to this daemon: the fleet would get them
and 3 values of the map are not in the backup: they stay
`,
    )
  })

  for (const [length, end] of [
    [20, /key-20\n$/],
    [21, /key-20\n {2}and 1 more; --json lists all\n$/],
  ] as const) {
    it(`lists 20 of the ${length} keys that were deleted since the backup`, async () => {
      const keys = Array.from({ length }, (_, i) => `key-${i + 1}`)
      assert.match(
        await compare(
          keys,
          keys.map(() => null),
        ),
        end,
      )
    })
  }

  it('reports one deletion for each sibling of a string, but only one for a whole hash', async () => {
    const backup = ['a', 'a', 'b', 'b', encodeSubkey('h', 'f', 'x'), encodeSubkey('h', 'f', 'y')]
    assert.deepEqual(
      JSON.parse(await compare(backup, ['a', null, null, null, null, null], ' --json')),
      { items: 6, held: 1, replaced: 1, deleted: ['b', 'b', 'h'], unknown: 0, newer: 0 },
    )
  })

  it('counts each deleted field of a hash', async () => {
    const backup = [encodeSubkey('h', 'f', 'x'), encodeSubkey('h', 'f', 'y')]
    assert.match(await compare(backup, [null, null]), /2 values were deleted since[^]*:\n {2}h\n$/)
  })

  it('warns if the daemon is syncing, and rejects the backup of another fleet', async () => {
    const cluster = Buffer.alloc(16, 1)
    const map = Buffer.from(mapId(cluster, served.map.name)).toString('hex')
    const origin = { ...(await originOf(served.map)), cluster: cluster.toString('hex'), map }
    await writeBackup(disk.at('backup'), [snapshotOf(['a'], origin)], undefined)
    setCompleteness({ state: 'syncing' })
    assert.deepEqual(
      await hearsay('restore ~/backup --dry-run'),
      ended(
        1,
        'this daemon is still syncing: missing keys may arrive soon',
        "~/backup is a backup of another fleet than this daemon's (STORE_OF_OTHER_CLUSTER)",
      ),
    )
  })
})
