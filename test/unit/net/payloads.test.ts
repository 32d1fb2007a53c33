/** What becomes of payloads between gossipsub and the handlers. The node is real, but has no sockets. */
import assert from 'node:assert/strict'
import type { Message } from '@chainsafe/libp2p-gossipsub'
import type { RPC } from '@chainsafe/libp2p-gossipsub/message'
import { generateKeyPair } from '@libp2p/crypto/keys'
import { peerIdFromString } from '@libp2p/peer-id'
import { Gossip } from '../../../src/net/gossip/gossip.ts'
import type { GossipService } from '../../../src/net/gossip/gossip.ts'
import { createNode } from '../../../src/net/node.ts'
import type { Node } from '../../../src/net/node.ts'
import { GossipPayloadChannel } from '../../../src/net/gossip/payloads.ts'
import { GOSSIP_BYTES_MAX, createTransportCounters } from '../../../src/net/transport.ts'
import type { GossipVerdict, TransportCounters } from '../../../src/net/transport.ts'
import { TUNING_DEFAULTS } from '../../../src/net/tuning.ts'
import { notingLog } from '../../integration/contract/libp2p-world.ts'
import type { LogLine } from '../../integration/contract/libp2p-world.ts'
import { turns } from '../../harness/turns.ts'
import { peerId } from './peer-ids.ts'

/** What the tests need from gossipsub beyond its public interface. */
interface Internals {
  opts: { idontwantMinDataSize: number }
  validateReceivedMessage(from: unknown, message: RPC.Message): Promise<unknown>
}

const [AUTHOR, BETWEEN, EXCLUDED] = [peerId(1), peerId(2), peerId(3)]
const DATA = Uint8Array.of(1, 2, 3)

describe('a gossip message', () => {
  let node: Node
  let pubsub: GossipService & Internals
  let gossip: Gossip
  let payloads: GossipPayloadChannel
  let counters: TransportCounters
  let log: LogLine[]
  let verdict: GossipVerdict
  let taken: unknown[][]

  beforeEach(async () => {
    const privateKey = await generateKeyPair('Ed25519')
    node = await createNode({
      privateKey,
      listen: [],
      announce: [],
      topic: 'map',
      encrypters: [],
      tuning: TUNING_DEFAULTS,
    })
    pubsub = node.services.pubsub as typeof pubsub
    counters = createTransportCounters()
    log = []
    taken = []
    verdict = 'ignore'
    gossip = new Gossip(pubsub, 'map', counters)
    payloads = new GossipPayloadChannel({
      gossip,
      counters,
      allows: (peer) => peer !== EXCLUDED,
      guard: (_name, call) => call(),
      log: notingLog(log),
    })
    await node.start()
    const handler =
      (name: string) =>
      (...args: unknown[]): GossipVerdict => {
        taken.push([name, ...args])
        return verdict
      }
    payloads.subscribe({
      linkUp() {},
      linkDown() {},
      message() {},
      gossip: handler('gossip'),
      pubsub: handler('pubsub'),
    })
  })

  afterEach(() => node.stop())

  /** Returns what gossipsub is told to do with it. */
  function arrive(topic: string, author: string, from: string, type = 'signed'): unknown {
    assert.ok(pubsub.getTopics().includes(topic), `no subscription to ${topic}`)
    const message = { type, from: peerIdFromString(author), data: DATA } as Message
    return pubsub.topicValidators.get(topic)?.(peerIdFromString(from), message)
  }

  for (const [topic, handler, send] of [
    ['map', 'gossip', 'publish'],
    ['map/posts', 'pubsub', 'publishPubsub'],
  ] as const) {
    describe(`on the ${topic === 'map' ? 'replication' : 'Pub/Sub'} topic`, () => {
      it('is counted in the transport statistics, and is forwarded only if its handler returns "forward"', () => {
        const results: unknown[] = []
        for (verdict of ['forward', 'ignore', 'reject'] as const)
          results.push(arrive(topic, AUTHOR, BETWEEN))
        assert.deepEqual(results, ['accept', 'ignore', 'reject'])
        assert.deepEqual(
          taken,
          Array.from({ length: 3 }, () => [handler, AUTHOR, DATA, BETWEEN]),
        )
        assert.deepEqual(counters, {
          ...createTransportCounters(),
          gossipReceived: 3,
          gossipBytesReceived: 9,
          gossipRejected: 1,
        })
      })

      it('is dropped if it is unsigned, or if its author is not allowed', () => {
        assert.equal(arrive(topic, AUTHOR, BETWEEN, 'unsigned'), 'reject')
        assert.equal(arrive(topic, EXCLUDED, BETWEEN), 'ignore')
        assert.deepEqual([taken, counters.gossipTurnedAway], [[], 1])
      })

      it('is published only within the size limit, and a failure is logged, not thrown', async () => {
        pubsub.publish = (to, data) => Promise.reject(new Error(`${data?.length} bytes to ${to}`))
        for (const size of [GOSSIP_BYTES_MAX, GOSSIP_BYTES_MAX + 1])
          payloads[send](new Uint8Array(size))
        await turns()
        const fields = { err: new Error(`65536 bytes to ${topic}`) }
        assert.deepEqual(log, [{ level: 'debug', message: 'gossip not published', fields }])
        assert.deepEqual(counters, {
          ...createTransportCounters(),
          gossipPublished: 1,
          gossipBytesPublished: 65_536,
          messagesDropped: 1,
        })
      })
    })
  }

  it('can be published without neighbours, and is not delivered to its publisher', async () => {
    pubsub.addEventListener('message', ({ detail }) => taken.push([detail.data]))
    await gossip.publish(DATA)
    assert.deepEqual(taken, [])
  })

  it('never travels by the floodsub protocol, which the libp2p node does not register', () => {
    assert.deepEqual(
      node.getProtocols().filter((protocol) => protocol.includes('floodsub')),
      [],
    )
  })

  it('that needs forwarding disables the receive fast path for its author, and enables IDONTWANT', () => {
    const steps = [
      ['ignore', BETWEEN, [], Infinity],
      ['ignore', AUTHOR, [AUTHOR], Infinity],
      ['forward', AUTHOR, [], 512],
    ] as const
    for (const [answer, from, direct, declinedFromBytes] of steps) {
      verdict = answer
      arrive('map', AUTHOR, from)
      gossip.repairClosedStreams(new Map([[AUTHOR, []]]))
      assert.deepEqual(
        [[...pubsub.directPayloads.authors], pubsub.opts.idontwantMinDataSize],
        [direct, declinedFromBytes],
      )
    }
  })

  describe('received directly from its author', () => {
    const from = peerIdFromString(AUTHOR).toMultihash().bytes
    const numbered = (number: number): RPC.Message => ({
      topic: 'map',
      from,
      seqno: new Uint8Array(8).fill(number),
      data: DATA,
    })
    const take = (message: RPC.Message): boolean => pubsub.directPayloads.take(AUTHOR, message)

    it('is delivered once, and gossipsub counts a later copy as a duplicate', async () => {
      assert.deepEqual([1, 2, 1].map(numbered).map(take), [true, true, false])
      assert.deepEqual(
        taken,
        Array.from({ length: 2 }, () => ['gossip', AUTHOR, DATA, AUTHOR]),
      )
      for (const number of [1, 3]) await pubsub.validateReceivedMessage(AUTHOR, numbered(number))
      assert.equal(counters.gossipDuplicates, 1)
    })

    it('goes through gossipsub instead of the fast path if forwarding is needed', () => {
      verdict = 'forward'
      assert.equal(take(numbered(1)), false)
    })

    it('is excluded from the fast path by a Pub/Sub topic, a hashed author id, or a malformed sequence number', () => {
      const changes = [
        { topic: 'map/posts' },
        { from: Uint8Array.of(0x12, 0x20) },
        { seqno: Uint8Array.of(1) },
      ]
      assert.deepEqual(
        changes.filter((change) => take({ ...numbered(1), ...change })),
        [],
      )
      assert.deepEqual(taken, [])
    })
  })
})
