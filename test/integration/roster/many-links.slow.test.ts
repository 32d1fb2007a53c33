/** Changes of the roster pass on every link, however many a member has. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { formatNetworkKey, newNetworkKey } from '../../../src/index.ts'
import type { Daemon } from '../../../src/index.ts'
import { EmbeddedCluster } from '../../harness/embedded.ts'
import { until } from '../../harness/waits.ts'

const MEMBERS = 10
/** All members share one event loop. */
const PATIENT = { waitMs: 90_000 }
const rosterOf = (daemon: Daemon) => daemon.membership.roster!

describe('the roster among members with many links', () => {
  const daemons = new EmbeddedCluster()
  afterEach(() => daemons.end())

  it('is confirmed by all after each removal, although the removed members had relayed updates', async () => {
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

  it('reaches each member that has joined, even if the other members have not joined', async () => {
    const networkKey = daemons.path('fleet.key')
    writeFileSync(networkKey, formatNetworkKey(newNetworkKey()), { mode: 0o600 })
    const keyed = { listen: ['/ip4/127.0.0.1/tcp/0'], drainTimeout: 0, networkKey }
    const all = [await daemons.start('m0', { ...keyed, first: true })]
    const settings = { ...keyed, bootstrap: (await all[0]!.status()).addresses }
    for (let index = 1; index < 8; index++) all.push(await daemons.start(`m${index}`, settings))
    const isFullMesh = (): boolean => all.every((one) => one.peers().length === all.length - 1)
    await until('a full mesh', isFullMesh, PATIENT)
    const admin = rosterOf(all[1]!)
    await admin.init()
    const { ticket } = await admin.invite({ name: 'm2' })

    // Which links a start advertises is random, so each round begins with a restart.
    for (const round of [1, 2, 3]) {
      await all[2]!.stop()
      all[2] = await daemons.start('m2', { ...settings, join: ticket })
      await until('a full mesh', isFullMesh, PATIENT)
      for (const step of [1, 2, 3]) {
        const name = `t${round}${step}`
        await admin.invite({ name })
        await until(`m2 to know of ${name}`, () =>
          rosterOf(all[2]!)
            .view()!
            .invited.some((one) => one.name === name),
        )
      }
    }
  })
})
