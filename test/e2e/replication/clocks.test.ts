/** Daemons on machines whose clocks are wrong, are set, or were stopped while the machine slept. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { Redis } from 'ioredis'
import { connect } from '../../../src/client/index.ts'
import { rawRequest } from '../../harness/control.ts'
import { bytes, clockMovedBy, linked, synced, until, useFleet } from '../../harness/daemons.ts'
import type { TestDaemon } from '../../harness/daemons.ts'
import { hearsay } from '../../harness/hearsay.ts'

const HOUR_MS = 3_600_000

describe('wall clocks:', () => {
  const fleet = useFleet()

  /** A daemon with its own wall clock, and a function that sets it. */
  async function withClock(
    offsetMs: number,
    ...bootstrap: string[]
  ): Promise<{ daemon: TestDaemon; set: (offsetMs: number) => void }> {
    const file = path.join(fleet().dir, `clock-${fleet().daemons.length}`)
    const set = (ms: number): void => writeFileSync(file, String(ms))
    set(offsetMs)
    const daemon = await fleet().start({
      wrap: clockMovedBy(file),
      // A comparison counts as fresh for three times as long, which is much longer than anything here takes.
      settings: { bootstrap, repair: { interval: '20s' } },
    })
    return { daemon, set }
  }

  it("writes with a TTL return a warning if the daemon's clock is behind", async () => {
    const a = await fleet().start()
    const { daemon: slow } = await withClock(-2 * HOUR_MS, a.bootstrap)
    await linked([a, slow])
    await until('the clocks to be compared', async () => {
      const { clock } = await slow.client.status()
      return clock.reason?.includes('another time')
    })
    const said = /The clock of this machine may be wrong \(1 of 1 peers have another time\)/
    const put = await hearsay(slow, 'put', 'lease', '1', '--ttl', '1h')
    assert.equal(put.code, 0, put.err)
    assert.match(put.err, said)
    const file = path.join(fleet().dir, 'lines')
    writeFileSync(file, `{"key":"other","value":"1","expiresAt":${Date.now() + HOUR_MS}}\n`)
    const imported = await hearsay(slow, 'import', file)
    assert.match(imported.err, said)
    const { clockDoubt } = await slow.client.put(bytes('k'), bytes('v'), { ttlMs: HOUR_MS })
    assert.match(clockDoubt ?? '', /another time/)
    const refused = await rawRequest(slow.socket, 'PUT', '/v1/keys/k?ttl=1000&wait=9&timeout=0')
    assert.match(String(refused.headers['hearsay-clock-doubt']), /another time/)
    assert.match(refused.body.toString(), /TOO_FEW_PEERS.*The clock of this machine may be wrong/)
    const forever = await hearsay(slow, 'put', 'k', 'v')
    assert.equal(forever.err, '')
  })

  it('a daemon in 1970 counts TTLs from the time of its peer, and refuses them without one', async () => {
    const hub = await fleet().start()
    const { daemon: device } = await withClock(60_000 - Date.now(), hub.bootstrap)
    await synced([device])
    const redis = new Redis({ path: path.join(device.dir, 's-redis.sock') })
    fleet().onClose(() => redis.disconnect())
    const map = await connect({ socket: device.socket })
    const ttlMs = HOUR_MS
    const writes = [
      () => map.put('put', 'v', { ttlMs }),
      () => map.expire('put', ttlMs),
      () => map.batch([{ op: 'put', key: 'batch', value: 'v', ttlMs }]),
      () => map.append('append/', 'v', { ttlMs }),
      () => redis.set('set', 'v', 'PX', ttlMs),
      () => redis.pexpire('set', ttlMs),
      () => redis.getex('set', 'PX', ttlMs),
    ]
    for (const write of writes) await write()
    const onHub = await connect({ socket: hub.socket })
    await until('the hub to show all keys', async () => (await onHub.count()) === 4)
    for await (const { key, expiresAt } of await hub.client.list({}))
      assert.ok(Math.abs(expiresAt! - Date.now() - ttlMs) < ttlMs / 2, String(key))
    assert.equal(await redis.pexpire('batch', 0), 1)
    assert.equal(await redis.exists('batch'), 0)

    await hub.stop()
    await until('the link to end', async () => (await device.client.peers()).length === 0)
    for (const write of writes) await assert.rejects(write, /clock of this machine is not set/)
    await map.put('forever', 'v')
    assert.equal(await redis.del('set'), 1)
  })

  it('after eight hours of suspend, reads are stale until a peer responds', async () => {
    const a = await fleet().start()
    const { daemon: sleeper, set } = await withClock(0, a.bootstrap)
    await linked([a, sleeper])
    await sleeper.client.put(bytes('k'), bytes('v'))
    const staleMs = 60_000
    await until('the sleeper to be fresh', async () => {
      return (await sleeper.client.get(bytes('k'), { staleMs })).completeness.state === 'complete'
    })
    a.pause()
    set(8 * HOUR_MS)
    await until('the sleeper to know that it slept', async () => {
      return (await sleeper.client.ready()).completeness.state === 'complete-as-of'
    })
    await assert.rejects(sleeper.client.get(bytes('k'), { staleMs, timeoutMs: 100 }), {
      code: 'TOO_STALE',
    })
    a.resume()
    const { found, completeness } = await sleeper.client.get(bytes('k'), { staleMs })
    assert.ok(found)
    assert.equal(completeness.state, 'complete')
  })
})
