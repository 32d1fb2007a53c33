/**
 * When the deltas of local writes are published: a single one immediately, many in batches, and
 * none without peers.
 */
import assert from 'node:assert/strict'
import { GossipOutbox } from '../../../../src/core/gossip/outbox.ts'
import { makeRegister } from '../../../harness/registers.ts'
import { decodeGossip } from '../../../../src/core/gossip/codec.ts'
import type { Delta } from '../../../../src/core/map/delta.ts'
import { SimCluster, hash } from '../../../harness/fleet.ts'

const ACTOR = 'a'.repeat(16)
const INLINE_BYTES = 16 * 1024
const GOSSIP_BYTES_MAX = 64 * 1024
const LARGE_FLEET = (): number => 99

function delta(counter: number, valueBytes = 100): Delta {
  const value = new Uint8Array(valueBytes)
  const fields = { actor: ACTOR, counter, ms: 1, tick: 0, key: `k${counter}`, value, expiry: 0 }
  const item = makeRegister(fields, hash)
  return { dot: { actor: ACTOR, counter }, item, supersedes: [], announcedBytes: 0 }
}

function counters(payloads: readonly Uint8Array[]): number[] {
  return payloads.flatMap((bytes) => {
    assert.ok(bytes.length < GOSSIP_BYTES_MAX)
    return decodeGossip(bytes, hash)!.map(({ dot }) => dot.counter)
  })
}

describe('the gossip send queue', () => {
  it('sends infrequent deltas immediately', () => {
    const outbox = new GossipOutbox(INLINE_BYTES, LARGE_FLEET)
    for (let i = 1; i <= 10; i++) {
      outbox.add([delta(i)])
      assert.deepEqual(counters(outbox.flushIfDue(i * 10)), [i])
      assert.equal(outbox.nextWakeupAt(), Infinity)
    }
  })

  it('never splits the deltas of one write across payloads', () => {
    const sizes = [1, 1, 100, 250, 1, 30, 200, 300, 1, 90, 250]
    const outbox = new GossipOutbox(INLINE_BYTES, LARGE_FLEET)
    const writes: number[][] = []
    let counter = 0
    for (const size of sizes) {
      const write = Array.from({ length: size }, () => delta(++counter))
      writes.push(write.map(({ dot }) => dot.counter))
      outbox.add(write)
    }
    const payloads = outbox.flush(0).map((bytes) => counters([bytes]))
    assert.deepEqual(payloads.flat(), writes.flat())
    assert.ok(payloads.length > 2 && payloads.length < sizes.length)
    for (const write of writes) {
      const parts = payloads.filter((payload) => write.some((one) => payload.includes(one)))
      assert.equal(parts.length, 1, `a write of ${write.length} changes`)
    }
  })

  it('combines frequent deltas into batches, in order and with a bounded delay', () => {
    const outbox = new GossipOutbox(INLINE_BYTES, LARGE_FLEET)
    let mono = 0
    let next = 1
    const payloads: Uint8Array[] = []
    const waits: number[] = []
    for (; mono < 1_000; mono++) {
      const oldest = outbox.nextWakeupAt() === Infinity ? mono : undefined
      outbox.add([delta(next++)])
      payloads.push(...outbox.flushIfDue(mono))
      if (oldest !== undefined && outbox.nextWakeupAt() < Infinity) {
        waits.push(outbox.nextWakeupAt() - oldest)
      }
    }
    assert.ok(payloads.length < 40, `${payloads.length} payloads`)
    assert.ok(Math.max(...waits) <= 50, `waited for ${Math.max(...waits)} ms`)
    assert.ok(outbox.nextWakeupAt() <= mono + 50)
    payloads.push(...outbox.flushIfDue(outbox.nextWakeupAt()))
    assert.deepEqual(
      counters(payloads),
      Array.from({ length: next - 1 }, (_, i) => i + 1),
    )
  })

  /** The longest wait of a delta, and the number of payloads, in a second with a write every 2 ms. */
  function steady(otherMembers: number): { waitMs: number; payloads: number } {
    const outbox = new GossipOutbox(INLINE_BYTES, () => otherMembers)
    const seen = { waitMs: 0, payloads: 0 }
    for (let mono = 2; mono <= 1_000; mono += 2) {
      outbox.add([delta(mono)])
      const sent = counters(outbox.flushIfDue(mono))
      if (sent.length === 0) continue
      seen.payloads++
      seen.waitMs = Math.max(seen.waitMs, mono - sent[0]!)
    }
    return seen
  }

  it('sends each delta immediately in a small fleet, even at 500 writes per second', () => {
    assert.deepEqual(steady(4), { waitMs: 0, payloads: 500 })
  })

  it('batches 500 writes per second into about 50 payloads in a large fleet', () => {
    const { waitMs, payloads } = steady(24)
    assert.ok(payloads <= 55 && waitMs <= 25, `${payloads} payloads, ${waitMs} ms`)
  })

  it('flushes early when the batch is large', () => {
    const outbox = new GossipOutbox(INLINE_BYTES, LARGE_FLEET)
    outbox.add(Array.from({ length: 50 }, (_, i) => delta(i + 1)))
    assert.equal(counters(outbox.flushIfDue(0)).length, 50)
    outbox.add([delta(51, 10_000)])
    assert.deepEqual(outbox.flushIfDue(1), [])
    outbox.add([delta(52, 15_000), delta(53, 15_000)])
    assert.deepEqual(counters(outbox.flushIfDue(1)), [51, 52, 53])
  })

  it('sends queued deltas on flush(), without waiting for the batching delay', () => {
    const outbox = new GossipOutbox(INLINE_BYTES, LARGE_FLEET)
    outbox.add([delta(1), delta(2)])
    outbox.flush(0)
    outbox.add([delta(3)])
    assert.deepEqual(outbox.flushIfDue(0), [])
    assert.deepEqual(counters(outbox.flush(0)), [3])
    assert.deepEqual(outbox.flush(0), [])
  })
})

describe('broadcasts', () => {
  function put(fleet: SimCluster, count: number): void {
    for (let i = 0; i < count; i++) {
      const value = new Uint8Array([i])
      fleet.write(fleet.nodes[0]!, [{ op: 'put', key: `key ${i}`, value }])
      fleet.pass(1)
    }
  }

  function published(fleet: SimCluster): { count: number } {
    const seen = { count: 0 }
    fleet.observers.push({
      after: (_node, _event, effects) => {
        seen.count += effects.filter(({ type }) => type === 'publish').length
      },
    })
    return seen
  }

  it('batch frequent writes, and deliver all of them', () => {
    // No comparison happens during this test.
    const fleet = new SimCluster({ seed: 1, nodes: 2 })
    fleet.startAll()
    fleet.pass(2_000)
    const seen = published(fleet)
    put(fleet, 500)
    fleet.pass(200)
    assert.equal(fleet.nodes[1]!.live.replica.keys, 500)
    assert.ok(seen.count > 5 && seen.count < 250, `${seen.count} payloads`)
  })

  it('are not sent without a peer; a peer that connects later catches up by repair', () => {
    let met = false
    const fleet = new SimCluster({ seed: 1, nodes: 2, topology: () => met })
    for (const node of fleet.nodes) fleet.start(node)
    const seen = published(fleet)
    put(fleet, 100)
    fleet.pass(100)
    assert.equal(seen.count, 0)
    met = true
    fleet.connect(fleet.nodes[0]!, fleet.nodes[1]!)
    assert.ok(fleet.until(() => fleet.nodes[1]!.live.replica.keys === 100, 5_000))
    assert.equal(seen.count, 0)
  })
})
