/** Long lists of subscriptions between two daemons, on a line that may lose payloads. Time is simulated. */
import assert from 'node:assert/strict'
import type { Clock } from '@sinonjs/fake-timers'
import { isSubscriptionList } from '../../../src/core/gossip/codec.ts'
import { Post } from '../../../src/core/wire/messages.ts'
import { GOSSIP_BYTES_MAX } from '../../../src/net/transport.ts'
import { AudienceGossip } from '../../../src/redis/pubsub/audience.ts'
import { stoppedClock } from '../../harness/redis-memory.ts'

const channelOf = (user: number): string => `user:${String(user).padStart(36, '0')}`

describe('a long list of subscriptions', () => {
  let clock: Clock
  let owner: AudienceGossip
  let other: AudienceGossip
  let sent: Uint8Array[]
  let isLost: () => boolean
  let hasOlderMember: boolean

  function daemon(name: string, peer: () => AudienceGossip): AudienceGossip {
    const send = (bytes: Uint8Array): void => {
      assert.ok(bytes.length <= GOSSIP_BYTES_MAX && isSubscriptionList(bytes))
      sent.push(bytes)
      if (!isLost()) setTimeout(() => assert.ok(peer().receive(name, Post.decode(bytes))), 5)
    }
    return new AudienceGossip({ send, hasOlderMember: () => hasOlderMember })
  }

  function subscribe(from: number, to: number, count = 1): void {
    for (let user = from; user < to; user++)
      owner.onChanged({ kind: 'channels', name: channelOf(user), count })
  }

  function assertCopy(from: number, to: number): void {
    assert.equal(other.subscriberCounts('channels').size, to - from)
    for (let user = from; user < to; user++) assert.equal(other.receiverCount(channelOf(user)), 1)
  }

  const bytesDuring = (run: () => void): number => {
    sent = []
    run()
    return sent.reduce((sum, { length }) => sum + length, 0)
  }

  beforeEach(() => {
    clock = stoppedClock()
    sent = []
    isLost = () => false
    hasOlderMember = false
    owner = daemon('owner', () => other)
    other = daemon('other', () => owner)
  })
  afterEach(() => clock.uninstall())

  it('arrives whole with 100,000 channels, also at a daemon that starts later', () => {
    subscribe(0, 100_000)
    clock.tick(3_000)
    assertCopy(0, 100_000)
    other = daemon('other', () => owner)
    owner.reannounceSoon()
    clock.tick(10_000)
    assertCopy(0, 100_000)
  })

  it('costs a change, and a quiet minute, only some bytes', () => {
    subscribe(0, 5_000)
    clock.tick(1_000)
    const ofChange = bytesDuring(() => {
      subscribe(0, 1, 0)
      subscribe(5_000, 5_001)
      clock.tick(30)
    })
    assertCopy(1, 5_001)
    const ofMinute = bytesDuring(() => clock.tick(60_000))
    assertCopy(1, 5_001)
    assert.ok(ofChange < 200 && ofMinute < 500, `${ofChange} and ${ofMinute} bytes`)
  })

  it('is repaired after lost payloads, without being sent again', () => {
    subscribe(0, 5_000)
    clock.tick(1_000)
    isLost = () => true
    subscribe(0, 4, 0)
    subscribe(5_000, 5_004)
    clock.tick(100)
    isLost = () => false
    const bytes = bytesDuring(() => clock.tick(6_000))
    assertCopy(4, 5_004)
    assert.ok(bytes < 20_000, `${bytes} bytes`)
  })

  it('converges on a line that loses every third payload, while users come and go', () => {
    let payloads = 0
    isLost = () => ++payloads % 3 === 0
    subscribe(0, 5_000)
    for (let user = 0; user < 300; user++) {
      subscribe(user, user + 1, 0)
      subscribe(5_000 + user, 5_001 + user)
      clock.tick(100)
    }
    isLost = () => false
    clock.tick(7_000)
    assertCopy(300, 5_300)
  })

  it('is replaced when its daemon restarts with other subscribers, and when it becomes short', () => {
    subscribe(0, 2_000)
    clock.tick(1_000)
    isLost = () => true
    owner.stop()
    isLost = () => false
    owner = daemon('owner', () => other)
    subscribe(1_500, 3_000)
    clock.tick(6_000)
    assertCopy(1_500, 3_000)
    subscribe(1_500, 2_999, 0)
    clock.tick(30)
    assertCopy(2_999, 3_000)
  })

  it('is also sent whole, as far as it fits, while a member runs the previous release', () => {
    hasOlderMember = true
    subscribe(0, 5_000)
    owner.onChanged({ kind: 'patterns', name: 'news.*', count: 1 })
    clock.tick(1_000)
    const { channels, patterns } = Post.decode(sent.at(-1)!).audience!
    assert.deepEqual([channels.length > 1_000, patterns.length], [true, 1])
    assertCopy(0, 5_000)
    assert.equal(other.receiverCount('news.sport'), 1)
  })
})
