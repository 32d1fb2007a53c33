/**
 * What healing costs, and that it loses no link, with real packets. The counts are upper bounds, which a slow machine only
 * lowers. The model in `unit/net/healing` has the long outages, and the rule of `ufw limit` itself.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { skipBecause, until, useFleet } from '../../harness/daemons.ts'
import { RoamingDevice } from '../../harness/roaming-device.ts'
import type { DeviceOptions } from '../../harness/roaming-device.ts'

/** The failure detector ends no link here. */
const SETTINGS = { connections: { pingAfter: '1h', dialBackoffMax: '1m' } }
/** Long enough for a link to stall, and for a probe to find its path down. */
const BLIP_MS = 4_000
const COUNTED_MS = 7_000
/** It prints a dot when it listens, and one for each request. */
const BAD_GATEWAY = `require('node:http').createServer((_, response) => {
  process.stdout.write('.')
  response.writeHead(502, { connection: 'close' }).end()
}).listen(4001, () => process.stdout.write('.'))`

describe('a device that dials again', () => {
  const fleet = useFleet()

  async function start(context: Mocha.Context, options: Omit<DeviceOptions, 'settings'>) {
    const roaming = await RoamingDevice.create(fleet(), { ...options, settings: SETTINGS })
    if (typeof roaming === 'string') return skipBecause(context, `not permitted here: ${roaming}`)
    await roaming.keepWriting()
    return roaming
  }

  it('backs off from a 502 at a name with an IPv6 address that it cannot reach', async function () {
    const { device, hubs, network } = await start(this, {
      role: 'spoke',
      isWebSocket: true,
      hasName: true,
    })
    await Promise.all([device.stop(), hubs[0]!.stop()])
    const [program, ...args] = [...network.options(1).wrap!, process.execPath, '-e', BAD_GATEWAY]
    const server = spawn(program, args)
    fleet().onClose(() => void server.kill())
    await once(server.stdout, 'data')
    let requests = 0
    server.stdout.on('data', ({ length }: Buffer) => (requests += length))
    await device.start()
    await until('three requests', () => requests >= 3)
    const before = requests
    await sleep(COUNTED_MS)
    assert.ok(requests - before <= 4, `${requests - before} requests`)
  })

  for (const role of ['spoke', 'leaf'] as const) {
    it(`keeps a stalled link while its dials fail, and TCP heals it: ${role}`, async function () {
      const roaming = await start(this, { role })
      roaming.spoilNewConnections()
      const endOutage = roaming.dropPackets()
      await sleep(BLIP_MS)
      endOutage()
      await roaming.untilCrossed()
      assert.deepEqual(roaming.device.logged(' disconnected'), [])
    })
  }

  for (const options of [{ role: 'spoke', isWebSocket: true }, { role: 'leaf' }] as const) {
    it(`needs no DNS for a name that has worked, also after a crash: ${options.role}`, async function () {
      const roaming = await start(this, { ...options, hasName: true })
      roaming.failDns()
      roaming.forgetConnections()
      await sleep(1_000)
      await roaming.untilCrossed()
      await roaming.device.kill()
      await roaming.device.start()
      await sleep(1_000)
      await roaming.untilCrossed()
    })
  }

  it('replaces a stalled link with a hub that has restarted in the outage', async function () {
    const roaming = await start(this, { role: 'spoke' })
    const hub = roaming.hubs[0]!
    const endOutage = roaming.dropPackets()
    await Promise.all([hub.kill().then(() => hub.start()), sleep(BLIP_MS)])
    endOutage()
    await roaming.untilCrossed()
    assert.equal((await roaming.device.client.status()).transport.dialsFailed, 0)
  })

  it('connects to a stopped hub less often than a firewall allows', async function () {
    const roaming = await start(this, { role: 'leaf' })
    const hub = roaming.hubs[0]!
    const count = roaming.countSyns()
    await hub.kill()
    const began = performance.now()
    await sleep(COUNTED_MS)
    const { syns } = count()
    const windows = Math.ceil((performance.now() - began) / 30_000)
    assert.ok(syns <= 5 * windows, `${syns} connects`)
    await hub.start()
    await roaming.untilCrossed()
  })

  it('probes an unreachable hub from few ports, each of which is an entry in a NAT', async function () {
    const roaming = await start(this, { role: 'spoke' })
    const count = roaming.countSyns()
    const began = performance.now()
    roaming.dropPackets()
    await until('twelve SYNs', () => count().syns >= 12)
    const { ports } = count()
    assert.ok(ports <= 5 + (performance.now() - began) / 3_000, `${ports} ports`)
  })
})
