/** Gossip for one neighbour over a line with a given rate, in virtual time. */
import assert from 'node:assert/strict'
import FakeTimers from '@sinonjs/fake-timers'
import { GossipWindow } from '../../../src/net/link/gossip-window.ts'

class Line {
  /** When each payload arrived, by its name. */
  readonly arrived = new Map<string, number>()
  dropped = 0
  digests = 0
  pings = 0
  #freeAt = 0
  readonly #bytesPerMs: number
  readonly #roundTripMs: number
  readonly window: GossipWindow = new GossipWindow({
    ping: () => {
      const position = ++this.pings
      const answerMs = Math.max(this.#freeAt - performance.now(), 0) + this.#roundTripMs
      setTimeout(() => this.window.onAck(position), answerMs)
      return position
    },
    isIdle: () => true,
    dropped: (payloads) => (this.dropped += payloads),
    skipped: () => this.digests++,
  })

  constructor(bytesPerSecond: number, roundTripMs: number) {
    this.#bytesPerMs = bytesPerSecond / 1000
    this.#roundTripMs = roundTripMs
  }

  offer(name: string, bytes: number, isMessage = false): void {
    const send = (): void => {
      this.#freeAt = Math.max(this.#freeAt, performance.now()) + bytes / this.#bytesPerMs
      this.arrived.set(name, this.#freeAt)
    }
    if (this.window.admitOrQueue({ bytes, isMessage, send })) send()
  }
}

describe('gossip flow control on a link', () => {
  let clock: FakeTimers.Clock
  beforeEach(() => {
    clock = FakeTimers.install({
      toFake: ['setTimeout', 'setInterval', 'clearInterval', 'performance'],
    })
  })
  afterEach(() => clock.uninstall())

  async function offerFor(line: Line, seconds: number, bytesEachTenth: number): Promise<void> {
    for (let at = 0; at < 10 * seconds; at++) {
      line.offer(`${performance.now()}`, bytesEachTenth)
      await clock.tickAsync(100)
    }
  }

  it('delivers a burst of megabytes completely and in order over a fast, high-latency link', async () => {
    const line = new Line(10e6, 150)
    const names = Array.from({ length: 50 }, (_, at) => `${at}`)
    for (const name of names) line.offer(name, 60_000)
    await clock.tickAsync(2_000)
    assert.deepEqual([[...line.arrived.keys()], line.dropped], [names, 0])
  })

  it('needs few pings for a steady stream, and none for a few small writes', async () => {
    const line = new Line(10e6, 1)
    await offerFor(line, 1, 100)
    assert.equal(line.pings, 0)
    await offerFor(line, 10, 20_000)
    assert.ok(line.pings < 60, `${line.pings} pings`)
  })

  it('queues only seconds of data on a slow link, leaves the rest to anti-entropy, and resumes when the write rate drops', async () => {
    const line = new Line(8_000, 100)
    await offerFor(line, 60, 20_000)
    const lateMs = Math.max(
      ...Array.from(line.arrived, ([offeredAt, at]) => at - Number(offeredAt)),
    )
    assert.ok(lateMs < 10_000, `a payload was ${lateMs} ms late`)
    assert.ok(line.arrived.size < 15, 'gossip leaves the line to the pulls')
    assert.equal(line.arrived.size + line.dropped, 600)
    await clock.tickAsync(5_000)
    const { digests } = line
    assert.ok(digests > 0)
    line.offer('small', 100)
    await clock.tickAsync(5_000)
    assert.deepEqual([line.arrived.has('small'), line.digests], [true, digests])
  })

  it('delivers every Pub/Sub message even when CRDT deltas overload the link', async () => {
    const line = new Line(8_000, 100)
    for (let second = 0; second < 10; second++) {
      line.offer(`message ${second}`, 100, true)
      await offerFor(line, 1, 20_000)
    }
    await clock.tickAsync(10_000)
    const messages = [...line.arrived.keys()].filter((name) => name.startsWith('message'))
    assert.equal(messages.length, 10)
  })
})
