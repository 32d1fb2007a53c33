/** Pub/Sub messages that are larger than a gossip payload. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import type { Clock } from '@sinonjs/fake-timers'
import { Post } from '../../../src/core/wire/messages.ts'
import { GOSSIP_BYTES_MAX } from '../../../src/net/transport.ts'
import { PubsubGossip } from '../../../src/redis/pubsub/messages.ts'
import { stoppedClock } from '../../harness/redis-memory.ts'

const MIB = 1024 * 1024

function daemon() {
  const [sent, delivered]: [Uint8Array[], string[]] = [[], []]
  const messages = new PubsubGossip({
    order: { lastDot: () => undefined, isApplied: () => true, follow: () => Promise.resolve(true) },
    deliver: (_channel, text) => delivered.push(text),
    send: (bytes) => sent.push(bytes),
  })
  const receive = (author: string, payloads: Uint8Array[]): void => {
    for (const bytes of payloads) assert.ok(messages.receive(author, bytes))
  }
  return { messages, sent, delivered, receive }
}

function payloadsOf(...texts: string[]): Uint8Array[] {
  const { messages, sent } = daemon()
  for (const text of texts) messages.publish('news', text)
  messages.stop()
  // The last payload announces that there are no subscribers.
  return sent.slice(0, -1)
}

const randomText = (bytes: number): string => randomBytes(bytes).toString('latin1')

describe('a large Pub/Sub message', () => {
  let clock: Clock
  beforeEach(() => {
    clock = stoppedClock()
  })
  afterEach(() => clock.uninstall())

  it('arrives intact and in order with small messages, for sizes around the fragment boundaries', () => {
    const sizes = [1, 62_444, 62_445, 2, 122_865, 122_866, 122_867, MIB, 3]
    const texts = sizes.map(randomText)
    const payloads = payloadsOf(...texts)
    assert.ok(payloads.every(({ length }) => length <= GOSSIP_BYTES_MAX))
    const { receive, delivered } = daemon()
    receive('a', payloads)
    assert.deepEqual(delivered, texts)
    assert.equal(clock.countTimers(), 0)
  })

  it('is ignored by an older daemon without fragment support, which still gets the messages before and after', () => {
    const posts = payloadsOf('a', randomText(70_000), 'b').map((bytes) => Post.decode(bytes))
    const texts = posts.map(({ said }) => said.map(({ text }) => Buffer.from(text)).join())
    assert.deepEqual(texts, ['a', '', '', 'b'])
  })

  it('is delivered once from reordered and duplicated fragments', () => {
    const text = randomText(200_000)
    const fragments = payloadsOf(text)
    const { receive, delivered } = daemon()
    receive('a', [...fragments.slice(1), ...fragments.toReversed(), ...fragments.slice(1)])
    assert.deepEqual(delivered, [text])
  })

  it('is dropped 30 s after its latest fragment, and delays no later message', () => {
    const fragments = payloadsOf(randomText(200_000))
    const { messages, receive, delivered } = daemon()
    for (const fragment of fragments.slice(1)) {
      receive('a', [fragment])
      clock.tick(29_999)
    }
    receive('a', payloadsOf('later'))
    assert.deepEqual([delivered, messages.counters.dropped], [['later'], 0])
    clock.tick(1)
    receive('a', fragments.slice(0, 1))
    assert.deepEqual([delivered, messages.counters.dropped], [['later'], 1])
  })

  it('is dropped if other messages already fill the 16 MiB reassembly buffer', () => {
    const fragments = payloadsOf(randomText(1_000_000))
    const { messages, receive, delivered } = daemon()
    for (const fragment of fragments)
      for (let author = 0; author < 20; author++) receive(`${author}`, [fragment])
    clock.tick(30_000)
    assert.deepEqual([delivered.length, messages.counters.dropped], [16, 4])
    receive('19', fragments)
    assert.equal(delivered.length, 17)
  })

  it('is reassembled even if another sender floods the receiver with incomplete messages', () => {
    const text = randomText(MIB)
    const { messages, receive, delivered } = daemon()
    for (let count = 0; count < 20; count++) receive('a', payloadsOf(text).slice(0, 1))
    receive('b', payloadsOf(text))
    assert.deepEqual([delivered.length, messages.counters.dropped], [1, 18])
    messages.stop()
    assert.equal(clock.countTimers(), 0)
  })

  it('is rejected if a fragment is truncated or out of range', () => {
    const fragment = Post.decode(payloadsOf(randomText(70_000))[0]!).fragment!
    const { messages } = daemon()
    for (const damage of [
      { data: fragment.data.subarray(1) },
      { index: 1 },
      { index: 2 },
      { payloadBytes: 0, data: new Uint8Array(0) },
    ]) {
      const bytes = Post.encode({ fragment: { ...fragment, ...damage } })
      assert.equal(messages.receive('a', bytes), false)
    }
    assert.equal(clock.countTimers(), 0)
  })
})
