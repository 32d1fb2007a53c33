/** A peer asks its neighbour for payloads that it has missed, and gets them, however many there are. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { generateKeyPair } from '@libp2p/crypto/keys'
import { defaultConfig } from '../../../src/config/config.ts'
import { settingsSchema } from '../../../src/config/schema.ts'
import { Gossip } from '../../../src/net/gossip/gossip.ts'
import { createTransportCounters } from '../../../src/net/transport.ts'
import { useLibp2p } from './libp2p-fixture.ts'
import { RawPeer } from './libp2p-support.ts'
import { until } from '../../harness/waits.ts'

const TOPIC = 'test'
/** Six megabytes: more than one message may have. */
const PAYLOADS = 100
const PAYLOAD_BYTES = 60_000

/** What the tests need from gossipsub beyond its public interface. */
interface Internals {
  sendRpc(peer: string, rpc: object): boolean
  streamsOutbound: Map<string, unknown>
  seenCache: { size: number }
  mcache: { msgs: Map<string, { message: { data: Uint8Array } }> }
  backoff: Map<string, Map<string, number>>
  opts: { seenTTL: number; mcacheLength: number; heartbeatInterval: number }
}

const internalsOf = ({ node }: RawPeer): Internals => node.services.pubsub as unknown as Internals

describe('after the clock is set back,', () => {
  const net = useLibp2p()
  const { now } = Date
  afterEach(() => {
    Date.now = now
  })

  it('gossipsub still expires its seen cache on time, and clears earlier PRUNE backoffs', async () => {
    const raw = await net.rawPeer(await generateKeyPair('Ed25519'), undefined, {
      heartbeatIntervalMs: 100,
    })
    const gossipsub = internalsOf(raw)
    gossipsub.opts.seenTTL = 1
    const gossip = new Gossip(raw.node.services.pubsub, TOPIC, createTransportCounters())
    await gossip.publish(new Uint8Array(1))
    assert.equal(gossipsub.seenCache.size, 1)
    const pruned = new Map([['before', Date.now() + 60_000]])
    gossipsub.backoff.set(TOPIC, pruned)
    Date.now = () => now() - 3_600_000
    await until('it to be forgotten', () => gossipsub.seenCache.size === 0)
    pruned.set('after', Date.now() + 60_000)
    gossip.repairClosedStreams(new Map())
    assert.deepEqual([...pruned.keys()], ['after'])
  })
})

describe('gossip: recovery of missed payloads', () => {
  const net = useLibp2p()

  async function neighbourOf(address: string): Promise<{ raw: RawPeer; ids: Set<string> }> {
    const raw = await net.rawPeer(await generateKeyPair('Ed25519'))
    const ids = new Set<string>()
    raw.node.services.pubsub.addEventListener('gossipsub:message', ({ detail }) => {
      ids.add(detail.msgId)
    })
    await raw.dial(address)
    await until('a subscriber', () => raw.node.services.pubsub.getSubscribers(TOPIC).length > 0)
    return { raw, ids }
  }

  it(`answers an IWANT for ${PAYLOADS} payloads of ${PAYLOAD_BYTES} bytes in full`, async () => {
    // Payloads are kept for some heartbeats.
    const a = await net.fleetPeer('a', { tuning: { heartbeatIntervalMs: 30_000 } })
    const first = await neighbourOf(a.address)
    // The first ones may be sent before anybody receives them.
    await until('all payloads at a neighbour', () => {
      if (first.ids.size < PAYLOADS) a.transport.publish(randomBytes(PAYLOAD_BYTES))
      return first.ids.size >= PAYLOADS
    })
    const late = await neighbourOf(a.address)
    const gossipsub = internalsOf(late.raw)
    await until('a stream', () => gossipsub.streamsOutbound.has(a.self))
    const messageIDs = [...first.ids].slice(0, PAYLOADS).map((id) => Buffer.from(id, 'base64'))
    const control = { ihave: [], iwant: [{ messageIDs }], graft: [], prune: [], idontwant: [] }
    const asked = { subscriptions: [], messages: [], control }
    assert.ok(gossipsub.sendRpc(a.self, asked))
    await until('all payloads at the late neighbour', () => late.ids.size >= PAYLOADS)
  })

  it('keeps only the latest payloads that fit its share of memory', async () => {
    const raw = await net.rawPeer(await generateKeyPair('Ed25519'), undefined, {
      heartbeatIntervalMs: 60_000,
      payloadCacheBytes: 3.5 * PAYLOAD_BYTES,
    })
    const gossip = new Gossip(raw.node.services.pubsub, TOPIC, createTransportCounters())
    for (let n = 1; n <= 10; n++) await gossip.publish(new Uint8Array(PAYLOAD_BYTES).fill(n))
    const kept = Array.from(internalsOf(raw).mcache.msgs.values(), ({ message }) => message.data[0])
    assert.deepEqual(kept, [8, 9, 10])
  })

  it('keeps no more of a shared buffer than the payload that lies in it', async () => {
    const raw = await net.rawPeer(await generateKeyPair('Ed25519'), undefined, {
      heartbeatIntervalMs: 60_000,
    })
    const gossip = new Gossip(raw.node.services.pubsub, TOPIC, createTransportCounters())
    await gossip.publish(new Uint8Array(65_536).fill(7).subarray(100, 400))
    const [kept] = Array.from(internalsOf(raw).mcache.msgs.values(), ({ message }) => message)
    assert.deepEqual(kept!.data, new Uint8Array(300).fill(7))
    for (const field of Object.values(kept!))
      if (field instanceof Uint8Array) assert.equal(field.buffer.byteLength, field.length)
  })

  it('keeps a payload in the seen cache longer than peers can announce it, even at the maximum heartbeat interval', async () => {
    const heartbeat = settingsSchema({ dir: '/', home: '/' }).parse({ gossip: { heartbeat: '1m' } })
      ?.gossip?.heartbeat
    for (const heartbeatIntervalMs of [defaultConfig('/x').gossip.heartbeat, heartbeat!]) {
      const raw = await net.rawPeer(await generateKeyPair('Ed25519'), undefined, {
        heartbeatIntervalMs,
      })
      const { seenTTL, mcacheLength, heartbeatInterval } = internalsOf(raw).opts
      assert.equal(heartbeatInterval, heartbeatIntervalMs)
      assert.ok(seenTTL > mcacheLength * heartbeatInterval, `${seenTTL} ms`)
    }
  })
})
