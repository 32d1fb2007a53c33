/** Members with many links pass changes of the roster on only some of them. */
import assert from 'node:assert/strict'
import type { Daemon } from '../../../src/index.ts'
import { EmbeddedCluster } from '../../harness/embedded.ts'
import { until } from '../../harness/waits.ts'

const MEMBERS = 10
/** All members share one event loop. */
const PATIENT = { waitMs: 90_000 }
const rosterOf = (daemon: Daemon) => daemon.membership.roster!

describe('the roster among members with many links', function () {
  this.timeout(240_000)
  const daemons = new EmbeddedCluster()
  afterEach(() => daemons.end())

  it('is confirmed by all after each removal, although the removed members were on its paths', async () => {
    const settings = { listen: ['/ip4/127.0.0.1/tcp/0'], drainTimeout: 0 }
    const keyless = await daemons.start('admin', settings)
    await rosterOf(keyless).init()
    await keyless.stop()
    const admin = await daemons.start('admin', settings)
    const all = [admin]
    for (let index = 1; index < MEMBERS; index++) {
      const { ticket } = await rosterOf(admin).invite({ name: `m${index}` })
      all.push(await daemons.start(`m${index}`, { ...settings, join: ticket }))
    }
    const isFullMesh = (): boolean => all.every((one) => one.peers().length === all.length - 1)
    await until('a full mesh', isFullMesh, PATIENT)

    for (const member of ['m1', 'm2', 'm3']) {
      all.splice(1, 1)
      const { unconfirmed } = await rosterOf(admin).remove({ member, timeoutMs: 60_000 })
      assert.deepEqual(unconfirmed, [])
      await until('all to have shut it out', isFullMesh, PATIENT)
    }
    await until('each to have all receipts', () =>
      all.every((one) =>
        rosterOf(one)
          .view()!
          .removed.every(({ unconfirmed }) => unconfirmed === 0),
      ),
    )
  })
})
