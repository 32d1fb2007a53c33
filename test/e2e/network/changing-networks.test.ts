/** Slow lines, broken paths and pods, with real packets in network namespaces. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { NotPermitted } from '../../tools/campaigns/campaign.ts'
import { PlainCluster } from '../../tools/campaigns/lifecycle/cluster.ts'
import { deployment } from '../../tools/campaigns/lifecycle/pods.ts'
import { bytes, skipBecause, until, useFleet } from '../../harness/daemons.ts'
import type { Settings, TestDaemon } from '../../harness/daemons.ts'
import { Namespaces } from '../../harness/network.ts'

describe('a fleet on real networks', () => {
  const fleet = useFleet()

  async function start(context: Mocha.Context, count: number, settings: Settings) {
    const network = Namespaces.create(fleet(), count)
    if (typeof network === 'string') return skipBecause(context, `not permitted here: ${network}`)
    const common = { ...settings, networkKey: fleet().networkKey().file }
    const daemons = await fleet().startMany(count, common, (i) => network.options(i))
    return { network, daemons: daemons as [TestDaemon, TestDaemon, TestDaemon] }
  }
  const has = async ({ client }: TestDaemon, key: string): Promise<boolean> =>
    (await client.get(bytes(key))).found

  it('completes a slow transfer that outlasts the session and ping timeouts, without blocking a small write', async function () {
    const timeouts = { repair: { sessionTimeout: '5s' }, connections: { pingAfter: '3s' } }
    const { network, daemons } = await start(this, 2, timeouts)
    const [a, b] = daemons
    const refusal = network.throttle(0, 256)
    if (refusal !== undefined) skipBecause(this, refusal)
    const before = network.ipBytes(1)
    await a.client.put(bytes('large'), randomBytes(400_000))
    await until('the transfer', () => network.ipBytes(1) > before + 20_000)
    await a.client.put(bytes('small'), bytes('v'))
    await until('the small write', () => has(b, 'small'))
    assert.equal(await has(b, 'large'), false)
    await until('the large value', () => has(b, 'large'), { waitMs: 90_000 })
    assert.ok(network.ipBytes(1) - before < 600_000, 'it was sent once')
  })

  it('routes gossip around a broken path before the connection times out', async function () {
    const patient = { repair: { interval: '1h', gapDelay: '1m' }, connections: { pingAfter: '1h' } }
    const { network, daemons } = await start(this, 3, patient)
    const [a, b, c] = daemons
    let writes = 0
    const arrives = async (): Promise<boolean> => {
      const before = (await c.client.status()).counters['deltasReceived'] ?? 0
      await a.client.put(bytes('k'), bytes(String(writes++)))
      await until('b to have it', async () => {
        const read = await b.client.get(bytes('k'))
        return read.found && String(Buffer.from(read.value)) === String(writes - 1)
      })
      return ((await c.client.status()).counters['deltasReceived'] ?? 0) > before
    }
    await until('gossip', arrives)
    network.partition(0, 2)
    await until('the suspicion', async () => {
      await arrives()
      return a.logged('gossip goes around it').length > 0
    })
    await until('gossip through b', arrives)
    assert.ok(await a.peer(c), 'the link is still up')
  })

  it('loses nothing when each of three pods is replaced under writes', async function () {
    try {
      const cluster = new PlainCluster(fleet(), { seed: 1, count: 3 })
      await deployment.run(cluster, 1)
      cluster.assertPassed()
    } catch (error) {
      if (error instanceof NotPermitted) skipBecause(this, `not permitted here: ${error.message}`)
      throw error
    }
  })
})
