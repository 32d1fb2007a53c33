/** How network events reach the engine, and which gossip is forwarded. */
import assert from 'node:assert/strict'
import { Post } from '../../../src/core/wire/messages.ts'
import { encodeGossip } from '../../../src/core/gossip/codec.ts'
import { makeRegister } from '../../harness/registers.ts'
import type { CoreEvent } from '../../../src/core/contract/events.ts'
import { createTransportHandlers } from '../../../src/daemon/engine/network-events.ts'
import type { NetworkEventsHost } from '../../../src/daemon/engine/network-events.ts'
import type { TransportHandlers } from '../../../src/net/transport.ts'
import { binary, hash } from '../../harness/fleet.ts'
import { peer as linkedPeer } from '../../harness/status-fixture.ts'

const at = { actor: 'a'.repeat(16), counter: 1, ms: 5, tick: 0, expiry: 0 }
const item = makeRegister({ ...at, key: binary('k'), value: Buffer.from('v') }, hash)
const [GOSSIP] = encodeGossip([{ dot: at, item, supersedes: [], announcedBytes: 0 }], 1024, 4096)
const NO_GOSSIP = Uint8Array.of(255)

const MESSAGE = Post.encode({ said: [{ channel: Uint8Array.of(1), text: Uint8Array.of(2) }] })

describe("the daemon's network event handlers", () => {
  let events: CoreEvent[]
  let told: string[]

  beforeEach(() => {
    events = []
    told = []
  })

  function handlers(isGossipEnabled = true): Required<TransportHandlers> {
    const host = {
      hash,
      isGossipEnabled,
      driver: {
        handle: (event: CoreEvent) => void events.push(event),
        queue: (event: CoreEvent) => void events.push(event),
        view: {
          isGreeted: (peer: string) => peer !== 'stranger',
          needsForwarding: (author: string) => author === 'far',
          relayTargets: (author: string) => (author === 'far' ? ['c'] : []),
        },
      },
      transport: { self: 'me', neighbours: () => [{ ...linkedPeer, peer: 'b' }] },
      onPeerConnected: (peer: string) => void told.push(`met ${peer}`),
      redis: () => ({
        reannounceSubscriptionsSoon: () => void told.push('Redis met one'),
        receive: (author: string, bytes: Uint8Array) => {
          told.push(`Redis got a post of ${author}`)
          return bytes !== NO_GOSSIP
        },
      }),
      fatal: (error: Error) => void told.push(error.message),
    }
    return createTransportHandlers(
      host as unknown as NetworkEventsHost,
    ) as Required<TransportHandlers>
  }

  it('pass connection changes, messages, and gossip with its author to the replication engine', () => {
    const { linkUp, message, gossip, linkDown } = handlers()
    const bytes = Uint8Array.of(1)
    linkUp('b', linkedPeer.address)
    message('b', bytes)
    gossip('far', GOSSIP!, 'b')
    linkDown('b', 'it left')
    const [, , changes, ...others] = events
    assert.deepEqual(events.slice(0, 2), [
      { type: 'linkUp', peer: 'b', dialled: true },
      { type: 'message', peer: 'b', bytes },
    ])
    assert.ok(changes?.type === 'gossip')
    assert.deepEqual([changes.author, changes.bytes], ['far', GOSSIP!.length])
    assert.deepEqual(
      changes.deltas.map((delta) => delta.item?.key),
      [binary('k')],
    )
    assert.deepEqual(others, [{ type: 'linkDown', peer: 'b' }])
    assert.deepEqual(told, ['met b', 'Redis met one'])
  })

  it('forward gossip only if other peers need it, and reject undecodable gossip', () => {
    const { gossip, pubsub } = handlers()
    for (const [name, take] of Object.entries({ gossip, pubsub })) {
      const onward = { relayTo: ['c'], ...(take === pubsub && { isRedundant: true }) }
      const payload = take === pubsub ? MESSAGE : GOSSIP!
      assert.deepEqual(take('far', payload, 'b'), onward, name)
      assert.equal(take('near', payload, 'b'), 'ignore', name)
      assert.equal(take('far', NO_GOSSIP, 'b'), 'reject', name)
    }
  })

  it('relay a list of subscriptions like a write, unless a message travels with it', () => {
    const { pubsub } = handlers()
    const list = Post.encode({ audience: { channels: [], patterns: [], shards: [] } })
    assert.deepEqual(pubsub('far', list, 'b'), { relayTo: ['c'] })
    assert.deepEqual(pubsub('far', Buffer.concat([list, MESSAGE]), 'b'), {
      relayTo: ['c'],
      isRedundant: true,
    })
  })

  it('ignore gossip if the sender has not completed its handshake, or if gossip is disabled', () => {
    const on = handlers()
    const off = handlers(false)
    const verdicts = [
      on.gossip('far', GOSSIP!, 'stranger'),
      on.pubsub('far', GOSSIP!, 'stranger'),
      off.gossip('far', GOSSIP!, 'b'),
      off.pubsub('far', GOSSIP!, 'b'),
    ]
    assert.deepEqual(verdicts, ['ignore', 'ignore', 'ignore', 'ignore'])
    assert.deepEqual([events, told], [[], []])
  })

  it('shut the daemon down if an older process has the same peer id', () => {
    const { duplicateIdentity } = handlers()
    duplicateIdentity('/memory/twin', false)
    assert.deepEqual(told, [])
    duplicateIdentity('/memory/twin', true)
    assert.match(told.join(), /another process at \/memory\/twin .* peer id me: .* a copy/)
  })
})
