/** How a daemon shuts down: by a signal, and by `hearsay leave`. */
import assert from 'node:assert/strict'
import { bytes, until, useFleet, within } from '../../harness/daemons.ts'
import type { Settings, TestDaemon } from '../../harness/daemons.ts'
import { hearsay } from '../../harness/in-process.ts'

const CLEAN = { code: 0, signal: null }
/** Nothing but the drain brings a write to the peer in time. */
const NO_HELP = { gossip: { enabled: false }, repair: { interval: '1h' } }

describe('graceful shutdown:', () => {
  const fleet = useFleet()

  async function two(settings: Settings = {}): Promise<[TestDaemon, TestDaemon]> {
    const pair = await fleet().startMany(2, { ...NO_HELP, ...settings })
    await until('the copy', async () => (await pair[1]!.client.ready()).ready)
    return pair as [TestDaemon, TestDaemon]
  }

  it('the daemon first drains 3,000 writes and a large value to its peer', async () => {
    const [a, b] = await two()
    const puts = Array.from({ length: 3_000 }, (_, i) => ({
      op: 'put' as const,
      key: bytes(`k${i}`),
      value: new Uint8Array(256),
    }))
    for await (const answer of b.client.write(puts)) assert.ok(!('error' in answer))
    await b.client.put(bytes('large'), new Uint8Array(8_000_000))
    assert.deepEqual(await b.stop(), CLEAN)
    assert.equal((await a.client.status()).keys, 3_001)
  })

  it('the daemon logs the changes that an unresponsive peer did not receive, and still exits with 0', async () => {
    const [a, b] = await two({ drainTimeout: '1s' })
    a.pause()
    await b.client.put(bytes('k'), bytes('v'))
    assert.deepEqual(await b.stop(), CLEAN)
    assert.match(b.logged('NOT_DRAINED').join(), /not handed over: up to 1 change /)
  })

  it('a second signal aborts the drain', async () => {
    const [a, b] = await two({ drainTimeout: '1h' })
    a.pause()
    await b.client.put(bytes('k'), bytes('v'))
    const stopped = b.stop()
    await until('the wait', () => b.logged('draining').length > 0)
    b.signal('SIGTERM')
    assert.deepEqual(await stopped, { code: 130, signal: null })
  })

  it('peers do not report a daemon as missing after `leave` or `remove`', async () => {
    const [a, b, c, d] = (await fleet().startMany(4)) as [
      TestDaemon,
      TestDaemon,
      TestDaemon,
      TestDaemon,
    ]
    await d.client.put(bytes('k'), bytes('v'))
    const ended = d.expectEnd()
    const left = await hearsay(d, 'leave')
    assert.match(left.out, /^left the fleet; all changes are on [abc]\./, left.err)
    assert.deepEqual(await within('its end', ended), CLEAN)
    await c.kill()
    assert.equal((await hearsay(a, 'remove', 'c')).code, 0)
    await until('b to miss nobody', async () =>
      /^2 daemons, none is missing$/m.test((await hearsay(b, 'members')).out),
    )
    assert.equal((await hearsay(b, 'get', 'k', '--max-staleness', '0')).code, 0)
  })

  it('`hearsay leave` exits with code 5 if the latest writes have reached no peer', async () => {
    const [a, b] = await two()
    await a.kill()
    await b.client.put(bytes('k'), bytes('v'))
    const ended = b.expectEnd()
    const { code, err } = await hearsay(b, 'leave')
    assert.equal(code, 5)
    assert.match(err, /no peer was connected: up to 1 change may be on no running daemon/)
    assert.deepEqual(await within('its end', ended), CLEAN)
  })
})
