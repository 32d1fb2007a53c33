/**
 * Links heal with real packets. The failure detector takes two hours here, and the old connection never works again, so
 * no test depends on speed. The workload `healing` of the benchmark measures the times. The daemons see only as much
 * of /proc as the systemd unit lets them.
 */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { BLIP_MS, LINK_STABLE_MS } from '../../../src/net/policy/targets.ts'
import { skipBecause, until, useFleet } from '../../harness/daemons.ts'
import { RoamingDevice } from '../../harness/roaming-device.ts'
import type { DeviceOptions } from '../../harness/roaming-device.ts'

const PATIENT = { connections: { pingAfter: '1h', dialBackoffMax: '1h' } }
/** Long enough for a write to be checked, and for its link to stall. */
const STALL_MS = 4_000

describe('a device whose network fails', () => {
  const fleet = useFleet()

  async function start(context: Mocha.Context, options: Omit<DeviceOptions, 'settings'>) {
    const roaming = await RoamingDevice.create(fleet(), { ...options, settings: PATIENT })
    if (typeof roaming === 'string') return skipBecause(context, `not permitted here: ${roaming}`)
    await roaming.keepWriting()
    return roaming
  }
  const warnings = (): string[] =>
    fleet().daemons.flatMap((one) => [...one.logged('"level":40'), ...one.logged('"level":50')])

  async function gossipArrives({ device, hubs, map }: RoamingDevice): Promise<void> {
    for (const { client } of [device, hubs[0]!]) {
      const deltas = async (): Promise<number> =>
        (await client.map(map).status()).counters['deltasReceived'] ?? 0
      const before = await deltas()
      await until('gossip', async () => (await deltas()) > before)
    }
  }

  for (const options of [
    { role: 'member' },
    { role: 'spoke', isWebSocket: true, hasNamedMap: true },
    { role: 'leaf' },
  ] as const) {
    it(`replaces its link at a new address, without a warning: ${JSON.stringify(options)}`, async function () {
      const roaming = await start(this, options)
      const before = warnings()
      const arrive = roaming.leaveNetwork()
      await sleep(1_000)
      arrive()
      await roaming.untilCrossed()
      await gossipArrives(roaming)
      assert.deepEqual(warnings(), before)
    })

    it(`finds its hub at another address from another network: ${JSON.stringify(options)}`, async function () {
      const roaming = await start(this, { ...options, hasTwoNetworks: true })
      const before = warnings()
      for (const network of ['second', 'first'] as const) {
        const arrive = roaming.leaveNetwork(network)
        await sleep(1_000)
        arrive()
        await roaming.untilCrossed()
      }
      assert.deepEqual(warnings(), before)
    })
  }

  for (const [role, lost] of [
    ['spoke', 'peer disconnected'],
    ['leaf', 'member disconnected'],
  ] as const) {
    it(`warns of a hub only when it has been away for ten seconds: ${role}`, async function () {
      const { device, hubs } = await start(this, { role })
      await sleep(LINK_STABLE_MS)
      await hubs[0]!.stop()
      const timeOf = async (text: string): Promise<number> => {
        const line = await until(text, () => device.logged(text)[0])
        return Date.parse((JSON.parse(line) as { time: string }).time)
      }
      const lostAt = await timeOf(lost)
      await sleep(BLIP_MS)
      const quietMs = (await timeOf('no member is reached')) - lostAt
      assert.ok(quietMs > 9_000, `${quietMs} ms`)
    })
  }

  it('replaces a link that a NAT has forgotten', async function () {
    const roaming = await start(this, { role: 'spoke' })
    roaming.forgetConnections()
    await sleep(1_000)
    await roaming.untilCrossed()
    assert.equal(roaming.device.logged('peer disconnected').length, 1)
  })

  it('takes another hub when its own dies in silence', async function () {
    const roaming = await start(this, { role: 'leaf', hubs: 2 })
    const other = await roaming.loseOwnHub()
    await sleep(1_000)
    await roaming.untilCrossed(other)
    const peers = await roaming.device.client.map('device').peers()
    assert.deepEqual(
      peers.map(({ peer }) => peer),
      [other.peerId],
    )
  })

  it('keeps its link to a hub whose process stalls, and that hub counts no probe', async function () {
    const roaming = await start(this, { role: 'leaf' })
    const hub = roaming.hubs[0]!
    const connections = async (): Promise<number> =>
      (await hub.client.status()).transport.connectionsInbound
    const before = await connections()
    hub.pause()
    await sleep(STALL_MS)
    hub.resume()
    await roaming.untilCrossed()
    assert.deepEqual(roaming.device.logged('member disconnected'), [])
    assert.equal(await connections(), before)
  })
})
