/** The messages of one publisher reach a subscriber in order, however their payloads arrive. */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { Post } from '../../../src/core/wire/messages.ts'
import { PubsubGossip } from '../../../src/redis/pubsub/messages.ts'
import type { PubsubGossipHost } from '../../../src/redis/pubsub/messages.ts'
import { GAP_WAIT_MS } from '../../../src/redis/pubsub/resequencer.ts'
import { useStoppedTime } from '../../harness/stopped-time.ts'
import { turns } from '../../harness/turns.ts'

function daemon(more: Partial<PubsubGossipHost>): PubsubGossip {
  return new PubsubGossip({
    order: { lastDot: () => undefined, isApplied: () => true, follow: () => Promise.resolve(true) },
    deliver: () => undefined,
    send: undefined,
    ...more,
  })
}

/** Returns a function that publishes each text in a payload of its own, and returns these. */
function publisher(): (...texts: string[]) => Promise<Uint8Array[]> {
  const sent: Uint8Array[] = []
  const gossip = daemon({ send: (bytes) => void sent.push(bytes) })
  return async (...texts) => {
    for (const text of texts) {
      gossip.publish('news', text)
      await turns()
    }
    return sent.splice(0)
  }
}

function subscriber() {
  const heard: string[] = []
  const gossip = daemon({ deliver: (_channel, text) => void heard.push(text) })
  const receive = (...payloads: (Uint8Array | undefined)[]): void => {
    for (const bytes of payloads) assert.ok(gossip.receive('a', bytes!))
  }
  return { heard, receive, counters: gossip.counters }
}

describe('the Pub/Sub messages of one daemon', () => {
  const time = useStoppedTime()

  it('are all delivered in order, in whatever order those after the first arrive', async () => {
    const texts = 'abcdefgh'.split('')
    const [first, ...others] = await publisher()(...texts)
    const orders = fc.shuffledSubarray(others, { minLength: others.length })
    const holds = fc.property(orders, (payloads) => {
      const { heard, receive } = subscriber()
      receive(first, ...payloads)
      assert.deepEqual(heard, texts)
    })
    await fc.assert(holds, { seed: 1 })
    time.assertNoTimers()
  })

  it('go on without one that is lost, and leave it out if it comes later', async () => {
    const [a, b, c, , e] = await publisher()(...'abcde'.split(''))
    const { heard, receive, counters } = subscriber()
    receive(a, e, c)
    time.tick(GAP_WAIT_MS - 1)
    assert.deepEqual(heard, ['a'])
    time.tick(1)
    receive(b)
    assert.deepEqual([heard, counters.dropped], [['a', 'c', 'e'], 1])
  })

  it('do not wait for one that was lost long before, or that an earlier process sent', async () => {
    const publish = publisher()
    const { heard, receive } = subscriber()
    receive((await publish('a', 'lost'))[0])
    time.tick(GAP_WAIT_MS)
    receive(...(await publish('b')))
    receive((await publisher()('before the subscriber', 'c'))[1])
    assert.deepEqual(heard, ['a', 'b', 'c'])
  })

  it('stop waiting when they would take too much memory', async () => {
    const publish = publisher()
    const { heard, receive } = subscriber()
    receive((await publish('first', 'lost'))[0])
    for (let second = 0; second < 2; second++) {
      receive(...(await publish(...Array.from({ length: 5 }, () => 'x'.repeat(1_000_000)))))
      assert.equal(heard.length, second === 0 ? 1 : 11)
      time.tick(1_000)
    }
  })

  it('are delivered as they come if it runs an older release', () => {
    const { heard, receive } = subscriber()
    const said = (text: string) => [
      { channel: Uint8Array.of(1), text: Uint8Array.from(Buffer.from(text)) },
    ]
    receive(Post.encode({ said: said('b') }), Post.encode({ said: said('a') }))
    assert.deepEqual(heard, ['b', 'a'])
  })
})
