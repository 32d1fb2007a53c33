/** `hearsay converged` with real daemons: under load, and while one of them is stopped. */
import assert from 'node:assert/strict'
import type { Converged } from '../../../src/api/daemon.ts'
import { bytes, contents, until, useFleet } from '../../harness/daemons.ts'
import type { TestDaemon } from '../../harness/daemons.ts'
import { hearsay } from '../../harness/in-process.ts'

/** The question is asked under load, to one daemon after the other. */
const QUESTIONS = 6

describe('the command "hearsay converged"', () => {
  const fleet = useFleet()

  it('answers yes under load only if all earlier writes are on all three daemons', async () => {
    const daemons = await fleet().startMany(3)
    const stop = new AbortController()
    let written = 0
    const newest = new Map<string, string>()
    const load = daemons.map(async (one) => {
      for (let i = 0; !stop.signal.aborted; i++) {
        const key = `${one.name}-${i % 40}`
        const answer = await (i % 7 === 6
          ? one.client.delete(bytes(key))
          : one.client.put(bytes(key), bytes(`${i}`)))
        written++
        if (answer.dot !== undefined) newest.set(key, `${answer.dot.actor}:${answer.dot.counter}`)
      }
    })
    await until('some writes', () => written > 200)
    let yes = 0
    for (let i = 0; i < QUESTIONS; i++) {
      const asked = daemons[i % 3]!
      // Each key has one writer. So its last write before the question, or a later one, must be visible everywhere.
      const acknowledged = new Map(newest)
      const answer = await asked.client.converged({ timeoutMs: 10_000 })
      if (!answer.converged) continue
      yes++
      assert.equal(answer.peers.length, 2)
      await Promise.all(daemons.map((one) => checkKeys(one, acknowledged)))
    }
    assert.ok(yes >= QUESTIONS / 2, `${yes} of ${QUESTIONS} times yes under load`)
    stop.abort()
    await Promise.all(load)
    const { code, out } = await hearsay(daemons[1]!, 'converged', '--timeout', '30s')
    assert.equal(code, 0, out)
    assert.match(
      out,
      /^yes: everything written before \S+Z is on this daemon and 2 connected peers\n$/,
    )
    const [first, ...others] = await Promise.all(daemons.map((one) => contents(one.client)))
    for (const other of others) assert.deepEqual(other, first)
  })

  it('answers no and names a stalled daemon, and yes after that daemon resumes', async () => {
    const daemons = await fleet().startMany(3)
    const [a, , c] = daemons
    await a!.client.put(bytes('k'), bytes('1'))
    c!.pause()
    try {
      await a!.client.put(bytes('k'), bytes('2'))
      const { code, out, err } = await hearsay(a!, 'converged')
      assert.equal(code, 1)
      assert.match(out, /^no, as of /)
      assert.match(out, /^ {2}c: .*no answer$/m)
      assert.match(out, /^ {2}b: has all$/m)
      assert.match(err, /NOT_CONVERGED/)
    } finally {
      c!.resume()
    }
    const ran = await hearsay(a!, 'converged', '--timeout', '60s', '--json')
    assert.equal(ran.code, 0, ran.out + ran.err)
    const answer = JSON.parse(ran.out) as Converged
    assert.equal(answer.converged, true)
    assert.equal((await c!.client.get(bytes('k'))).found, true)
  })

  it('also checks indirect peers if --fleet is set', async () => {
    const [a] = await fleet().startMany(1)
    const b = await fleet().start({ settings: { bootstrap: [a!.address] } })
    const c = await fleet().start({ settings: { bootstrap: [b.address] } })
    await until('links', async () => (await b.client.peers()).length === 2)
    await c.client.put(bytes('k'), bytes('far'))
    const { code, out, err } = await hearsay(a!, 'converged', '--fleet', '--timeout', '60s')
    assert.equal(code, 0, out + err)
    assert.match(
      out,
      /^yes: everything written before \S+Z is on all 3 daemons that can be reached\n$/,
    )
    assert.equal((await a!.client.get(bytes('k'))).found, true)
    c.pause()
    try {
      const ran = await hearsay(a!, 'converged', '--fleet')
      assert.equal(ran.code, 1)
      // a knows the name of c only if the two have been connected in the meantime.
      assert.match(ran.out, new RegExp(`^ {2}(c|${c.peerId}): no answer$`, 'm'))
      assert.match(ran.err, /NOT_CONVERGED/)
    } finally {
      c.resume()
    }
  })

  it('answers yes on a daemon without connected peers only if it knows of no other daemon', async () => {
    const alone = await fleet().start()
    const { code, out } = await hearsay(alone, 'converged')
    assert.equal(code, 0)
    assert.match(out, /^yes: no other daemon is known/)
    const lonely = await fleet().start({ settings: { bootstrap: [alone.address] } })
    await until('a link', async () => (await lonely.client.peers()).length === 1)
    await alone.stop()
    await until('no link', async () => (await lonely.client.peers()).length === 0)
    const ran = await hearsay(lonely, 'converged')
    assert.equal(ran.code, 1)
    assert.match(ran.out, /no peer is connected/)
    assert.match(ran.out, new RegExp(`^not checked: .*(${alone.name}|${alone.peerId})$`, 'm'))
  })
})

/** The dot of each key, or a later one of its only writer. */
async function checkKeys(daemon: TestDaemon, acknowledged: Map<string, string>): Promise<void> {
  for (const [key, siblings] of await contents(daemon.client)) {
    const [actor, counter] = acknowledged.get(key)?.split(':') ?? []
    if (counter === undefined) continue
    // Keys that were deleted then or later are absent. A visible value must not be older than the acknowledged one.
    for (const dot of siblings.keys()) {
      const [shownActor, shown] = dot.split(':')
      assert.equal(shownActor, actor)
      assert.ok(Number(shown) >= Number(counter), `${daemon.name} shows an older ${key}`)
    }
  }
}
