/** What `hearsay watch` prints, and how it ends. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createInterface } from 'node:readline'

import type { EntryJson } from '../../harness/cli.ts'
import { Home, RunningDaemon, homeWithDaemon, finished } from '../../harness/cli.ts'

describe('watch on the command line', function () {
  const { home } = homeWithDaemon(this)

  it('prints changes as they happen', async () => {
    const child = home.spawn('hearsay', ['watch', 'w/'])
    const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]()
    const [note] = (await once(child.stderr, 'data')) as [Buffer]
    assert.match(note.toString(), /watching keys with the prefix w\//)
    await home.ok('put', 'elsewhere', '1')
    await home.ok('put', 'w/a', 'one\ntwo')
    assert.equal((await lines.next()).value, '+ w/a\tone\\ntwo')
    await home.ok('del', 'w/a')
    assert.equal((await lines.next()).value, '- w/a')
    child.kill()
  })

  it('prints JSON', async () => {
    const child = home.spawn('hearsay', ['watch', '--json'])
    const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]()
    await once(child.stderr, 'data')
    await home.ok('put', 'w/j', 'v')
    const put = JSON.parse(String((await lines.next()).value)) as EntryJson
    assert.deepEqual([put.key, put.siblings[0]?.value], ['w/j', 'v'])
    await home.ok('del', 'w/j')
    const del = JSON.parse(String((await lines.next()).value)) as EntryJson
    assert.deepEqual([del.key, del.siblings], ['w/j', []])
    child.kill()
  })

  it('exits with an error when the daemon stops and --timeout is 0s', async () => {
    const other = new Home()
    try {
      const stopped = await RunningDaemon.start(other)
      const child = other.spawn('hearsay', ['watch', '--timeout', '0s'])
      await once(child.stderr, 'data')
      const ran = finished(child)
      await stopped.stop()
      const { code, err } = await ran
      assert.match(err, /STOPPING|DAEMON_FAILED/)
      assert.equal(code, 1)
    } finally {
      await other.close()
    }
  })
})
