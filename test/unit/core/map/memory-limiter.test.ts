/**
 * The memory limit of a map: which local writes it rejects, and which items from peers it skips.
 */
import assert from 'node:assert/strict'
import { MutableDotSet } from '../../../../src/core/dots/mutable-sets.ts'
import { Change } from '../../../../src/core/map/change.ts'
import { estimateItemBytes } from '../../../../src/core/items/item.ts'
import { makeRegister } from '../../../harness/registers.ts'
import type { Item } from '../../../../src/core/items/item.ts'
import { Replica } from '../../../../src/core/map/replica.ts'
import { applyDelta } from '../../../../src/core/map/delta.ts'
import { applyWrite } from '../../../harness/writes.ts'
import type { LocalMutation } from '../../../../src/core/data-types/write/put-delete.ts'
import { quickHash } from '../../../harness/quick-hash.ts'

const LIMITS = { valueBytes: 4_000_000, siblings: 64 }
const VALUE_BYTES = 1_000

describe('the memory limiter', () => {
  let replica: Replica
  const writer = { actor: 'a'.repeat(16), head: 0 }
  const value = (bytes = VALUE_BYTES): Uint8Array => new Uint8Array(bytes)
  const put = (key: string, bytes?: number): LocalMutation => ({
    op: 'put',
    key,
    value: value(bytes),
  })

  beforeEach(() => {
    replica = new Replica(quickHash)
    writer.head = 0
    assert.equal(write(put('a'), put('b'), put('c')), 'done')
  })

  /** The code of the refusal, or `done`. */
  function write(...mutations: LocalMutation[]): string {
    const change = new Change(replica)
    const applied = applyWrite(change, mutations, writer, 1, quickHash, LIMITS)
    change.apply()
    return 'code' in applied ? applied.code : 'done'
  }

  function bound(writes: number, peers: number): void {
    replica.memory.set({ writes: replica.bytes + writes, peers: replica.bytes + peers })
  }

  function itemOf(key: string, counter: number, bytes = VALUE_BYTES): Item {
    const fields = { actor: 'p'.repeat(16), counter, ms: 1, tick: 0, expiry: 0 }
    return makeRegister({ ...fields, key, value: value(bytes) }, quickHash)
  }

  function gossip(item: Item, supersedes: { actor: string; counter: number }[] = []): void {
    const change = new Change(replica)
    applyDelta(change, { dot: item, item, supersedes, announcedBytes: 0 })
    change.apply()
  }

  it('fetches a value that it skipped between deletes, once overwrites fit the disk again', () => {
    const { memory, bytes } = replica
    const limitDisk = (to: number, overwritesExceedRoom: boolean): void =>
      memory.setDiskLimits({ writes: to, peers: to, forecast: to, overwritesExceedRoom })
    limitDisk(bytes, true)
    assert.equal(write({ op: 'delete', key: 'a' }, { op: 'delete', key: 'b' }), 'done')
    const item = itemOf('new', 1)
    gossip(item)
    assert.ok(memory.skipped.has(item))
    limitDisk(replica.bytes + 2 * VALUE_BYTES, false)
    memory.retrySkippedItems(replica.bytes)
    assert.ok(!memory.skipped.has(item))
  })

  describe('with concurrent values that do not fit together', () => {
    const [large, medium, small] = [
      itemOf('k', 1, 2 * VALUE_BYTES),
      itemOf('k', 2),
      itemOf('k', 3, 10),
    ]
    const skip = (items: Item[], omitted: Item[] = []): void =>
      assert.ok(!replica.memory.admitOrSkipSiblings(replica, items, [], omitted))

    /** Returns the values that the pull after these deaths fetches. */
    function fetchedAfterDeathOf(...items: Item[]): Item[] {
      const { memory, context, bytes } = replica
      const dead = new MutableDotSet()
      for (const { actor, counter } of items) dead.addRange(actor, counter, counter)
      memory.skipped.prune(context, dead)
      memory.retrySkippedItems(bytes)
      return [large, medium, small].filter(
        (one) => !memory.skipped.has(one) && !dead.covers(one.actor, one.counter),
      )
    }

    beforeEach(() => bound(0, VALUE_BYTES / 2))

    it('is sent none of them again, and pulls at the usual rate', () => {
      skip([large, medium, small])
      assert.deepEqual(fetchedAfterDeathOf(), [])
      for (const mono of [0, 1]) assert.ok(replica.memory.mayPull(replica.bytes, mono))
    })

    it('fetches the survivors only when these fit', () => {
      skip([large, medium, small])
      assert.deepEqual(fetchedAfterDeathOf(large), [])
      assert.deepEqual(fetchedAfterDeathOf(large, medium), [small])
    })

    it('fetches a value that came later when its siblings have died', () => {
      skip([large, medium])
      skip([small], [large, medium])
      assert.deepEqual(fetchedAfterDeathOf(medium), [])
      assert.deepEqual(fetchedAfterDeathOf(large, medium), [small])
    })

    it('fetches a value that came later together with its siblings', () => {
      skip([large, medium])
      gossip(itemOf('other', 4, 100 * VALUE_BYTES))
      gossip(itemOf('another', 5, 100 * VALUE_BYTES))
      skip([small], [large, medium])
      bound(0, 5 * VALUE_BYTES)
      assert.deepEqual(fetchedAfterDeathOf(), [large, medium, small])
    })
  })

  describe('with a limit on real memory', () => {
    const LIMIT = 200_000
    const UNLIMITED = { writes: Infinity, peers: Infinity }

    /** Writes new keys until one is refused, and returns them. */
    function fill(valueBytes: number): string[] {
      const keys: string[] = []
      const next = (): string => `${valueBytes}:${keys.length}`
      while (write(put(next(), valueBytes)) === 'done') keys.push(next())
      return keys
    }

    it('admits small keys up to twice that size, and no more large values after their deletion', () => {
      replica.memory.set(UNLIMITED, { writes: LIMIT, peers: LIMIT })
      const keys = fill(16)
      assert.ok(replica.bytes > 2 * LIMIT, `refused at a size of ${replica.bytes}`)
      assert.ok(replica.slabs.liveBytes < LIMIT)
      assert.equal(write(...keys.map((key) => ({ op: 'delete' as const, key }))), 'done')
      assert.ok(fill(10_000).length * 10_000 < LIMIT)
    })

    it('stops a named map at its size, however little memory that takes', () => {
      replica.memory.set({ writes: LIMIT, peers: LIMIT }, { writes: LIMIT, peers: LIMIT })
      fill(16)
      assert.ok(replica.bytes <= LIMIT && replica.bytes > 0.99 * LIMIT, `${replica.bytes} bytes`)
    })
  })

  it('refuses growth before the map has more entries than a Map of V8 holds, and says why', () => {
    const fillTo = (count: number): void => {
      const { bytes, memory } = replica
      memory.setUsage({ bytes, memoryBytes: bytes, hasReached: ({ entries }) => count >= entries })
    }
    fillTo(2 ** 24)
    const refusal = replica.memory.checkLocalWrite(replica, 1, () => 1)
    assert.match(`${refusal?.code} ${refusal?.message}`, /^MEMORY_FULL .*as many keys/)
    gossip(itemOf('new', 1))
    assert.deepEqual(replica.siblings('new'), [])
    fillTo(2 ** 24)
    assert.equal(write({ op: 'delete', key: 'a' }), 'done')
    assert.equal(write(put('d'), put('e')), 'done')
  })

  it('takes a large value only with room for its copies in transit, and a small one always', () => {
    const leaveForTransit = (transit: number): void =>
      replica.memory.requests.setFreeMemoryProbe(() => ({ heap: Infinity, all: Infinity, transit }))
    bound(1e9, 1e9)
    leaveForTransit(4e6)
    assert.deepEqual([write(put('a', 2e6)), write(put('a', 9e5))], ['MEMORY_FULL', 'done'])
    gossip(itemOf('d', 1, 2e6))
    assert.equal(replica.siblings('d').length, 0)
    assert.equal(replica.memory.isSkippingItems, true)
    assert.equal(replica.memory.hasRoomForSkippedItem(replica.bytes), false)
    leaveForTransit(40e6)
    gossip(itemOf('d', 1, 2e6))
    assert.deepEqual([write(put('a', 2e6)), replica.siblings('d').length], ['done', 1])
  })

  it('admits replicated items again once the limit is raised far enough', () => {
    bound(0, 0)
    gossip(itemOf('d', 1))
    assert.equal(replica.memory.isSkippingItems, true)
    bound(1, 1)
    assert.equal(replica.memory.isSkippingItems, true)
    bound(replica.bytes, replica.bytes)
    assert.equal(replica.memory.isSkippingItems, false)
  })

  it('tracks the bytes of the items across writes, overwrites, deletes and loading', () => {
    const held = (): Item[] => [...replica.fromDot('', 0)]
    const sum = (): number => held().reduce((bytes, item) => bytes + estimateItemBytes(item), 0)
    assert.equal(replica.bytes, sum())
    write(put('a', 5), { op: 'delete', key: 'b' }, put('d', 3_000), put('d', 10))
    assert.equal(replica.keys, 3)
    assert.equal(replica.bytes, sum())
    const loaded = new Replica(quickHash)
    loaded.load(held())
    assert.equal(loaded.bytes, sum())
    for (const key of ['a', 'c', 'd']) write({ op: 'delete', key })
    assert.equal(replica.bytes, 0)
  })

  it('rejects a whole write if it would grow the map beyond the limit, and accepts all other writes', () => {
    bound(100, 10_000)
    assert.equal(write(put('d')), 'MEMORY_FULL')
    assert.equal(write(put('a', 2 * VALUE_BYTES)), 'MEMORY_FULL')
    assert.equal(write(put('a', 1), put('d'), put('e')), 'MEMORY_FULL')
    assert.equal(replica.siblings('a')[0]?.value().length, VALUE_BYTES, 'a part was written')
    assert.equal(replica.memory.writesRefused, 3)
    for (let i = 0; i < 300; i++) assert.equal(write(put('a')), 'done', 'of the same size')
    assert.equal(write({ op: 'delete', key: 'b' }, put('d')), 'done', 'one for another')
    assert.equal(write(put('c', 10)), 'done')
    assert.equal(write(put('e', 100)), 'done', 'there is room again')
  })

  it('has a higher limit for replicated writes, and keeps the old value if such a write does not fit', () => {
    bound(0, 2_000)
    gossip(itemOf('d', 1))
    assert.equal(replica.siblings('d').length, 1, 'it was acknowledged elsewhere')
    const [own] = replica.siblings('a')
    const larger = itemOf('a', 2, 5 * VALUE_BYTES)
    gossip(larger, [own!])
    assert.deepEqual(replica.siblings('a'), [own])
    assert.ok(!replica.context.covers(larger.actor, 2), 'it looks removed')
    assert.equal(replica.memory.itemsLeftOut, 1)
    gossip(itemOf('b', 3), replica.siblings('b'))
    assert.equal(replica.siblings('b')[0]?.counter, 3, 'it is no larger')
  })

  it('rate-limits pulls while a full map cannot list what it skips, and allows them again once memory is freed', () => {
    bound(0, 0)
    const { memory } = replica
    assert.ok(memory.mayPull(replica.bytes, 0))
    gossip(itemOf('d', 1))
    memory.skipped.hasOverflowed = true
    assert.ok(memory.mayPull(replica.bytes, 1), 'the first one tells of removals')
    gossip(itemOf('e', 2))
    assert.ok(!memory.mayPull(replica.bytes, 60_000))
    assert.ok(memory.mayPull(replica.bytes, 6 * 60_000))
    gossip(itemOf('e', 2))
    assert.ok(!memory.mayPull(replica.bytes, 7 * 60_000))
    write({ op: 'delete', key: 'a' })
    assert.ok(memory.mayPull(replica.bytes, 7 * 60_000))
  })
})
