/**
 * The in-memory replica: the causal context, the stored items, and three sorted indexes (by key, by
 * dot, and by timestamp or expiry). `docs/internals/protocol.md` defines the terms, and the rules
 * R1 to R19.
 *
 * The replica does not interpret items. It reports each insert and removal to the secondary
 * indexes, which belong to the data types.
 *
 * Invariants
 * - A `Change` is applied only after its batch is in the store. So nobody sees a local write before
 *   it is durable (R6 durable-before-visible). A batch that holds only gossip may be applied
 *   earlier, because its writes are durable at their writers (R18 sync-before-send).
 * - Reads, digests and responses to peers see whole commits, so items and context are always
 *   consistent (R2 context-before-items, R4 seen-before-removed).
 * - The dot of every stored item is in the context.
 * - A dot that is in the context without a stored item counts as removed. So the replica needs no
 *   tombstones. The counter data type has tombstones of its own, which are ordinary items here.
 */
import { compareBinaryStrings } from '../dots/bytes.ts'
import type { ActorId } from '../dots/bytes.ts'
import { ChangeLog } from './change-log/change-log.ts'
import { groupRangesByActor } from '../dots/codec.ts'
import type { DotRange } from '../dots/codec.ts'
import { CausalContext } from '../dots/context.ts'
import { RecentlyRemovedCache } from './recently-removed-cache.ts'
import { SecondHandRemovals } from './second-hand-removals.ts'
import { ReplicaIndexes } from '../data-types/hooks/replica-indexes.ts'
import {
  compareDots,
  compareStamps,
  requiresFormat2,
  estimateItemBytes,
  compareWinnerFirst,
} from './item.ts'
import type { Dot, Format, Hash, Item } from './item.ts'
import { sortedByKey } from './key-sort.ts'
import { LOAD_STEP_ITEMS, MemoryLimiter } from './memory-limiter.ts'
import type { MemoryCheck } from './memory-limiter.ts'
import { RangeIndex } from './range-index.ts'
import type { Cursor, RangeIndexOptions, CountAndHashSum } from './range-index.ts'
import { ItemLookupCache } from './item-lookup-cache.ts'
import { RemovalLog } from './removal-log.ts'
import { SlabAllocator } from './slabs.ts'
import type { SlabLocation } from './slabs.ts'
import { TentativeRemovalLog } from './tentative-removal-log.ts'
import { WriteOrderWatermarks } from './watermarks/watermarks.ts'
import type { DotsByActor } from '../dots/context.ts'
import { rangesOf } from '../dots/intervals.ts'
import { decodeItemHeader } from './item-header.ts'

/**
 * A position in the sort order of range-based set reconciliation. The order has two partitions
 * (`space`). Partition 0 has the items without an expiry, by (timestamp, dot). Partition 1 has the
 * others, by (expiry, dot). So expired items form a prefix of partition 1, which a comparison can
 * exclude with one bound.
 */
export interface RangeBound {
  space: number
  ms: number
  tick: number
  actor: ActorId
  counter: number
}

export function itemToBound(item: Item): RangeBound {
  return item.expiry === 0
    ? { space: 0, ms: item.ms, tick: item.tick, actor: item.actor, counter: item.counter }
    : { space: 1, ms: item.expiry, tick: 0, actor: item.actor, counter: item.counter }
}

/**
 * The lower bound of a reconciliation range that starts at the time `ms`.
 *
 * @param partition 0 for the items that never expire, where `ms` is a write timestamp. 1 for the
 * items that expire, where `ms` is an expiry time.
 */
export function rangeBoundAtTime(partition: number, ms: number): RangeBound {
  return { space: partition, ms, tick: 0, actor: '', counter: 0 }
}

export function compareBounds(a: RangeBound, b: RangeBound): number {
  return a.space - b.space || compareStamps(a, b) || compareDots(a, b)
}

function compareInReconciliationOrder(a: Item, b: Item): number {
  if (a.expiry === 0) {
    return b.expiry === 0 ? a.compareStamp(b) || compareDots(a, b) : -1
  }
  return b.expiry === 0 ? 1 : a.expiry - b.expiry || compareDots(a, b)
}

/** Returns a function that compares an item with `bound`, without allocating an object per item. */
function comparatorFor(bound: RangeBound): (item: Item) => number {
  return (item) => {
    const space = item.expiry === 0 ? 0 : 1
    if (space !== bound.space) return space - bound.space
    const byTime =
      space === 0
        ? item.ms - bound.ms || item.tick - bound.tick
        : item.expiry - bound.ms || -bound.tick
    return byTime || compareDots(item, bound)
  }
}

const BY_KEY: RangeIndexOptions<Item> = {
  compare: (a, b) => compareBinaryStrings(a.key, b.key) || compareDots(a, b),
}
const BY_DOT: RangeIndexOptions<Item> = { compare: compareDots, isMostlyAppended: true }
const BY_TIME: RangeIndexOptions<Item> = {
  compare: compareInReconciliationOrder,
  lanes: true,
  isMostlyAppended: true,
}

/**
 * The size limit of the cache of recently removed items, as a fraction of the map's hard memory
 * limit (the map `default` has none). The cache's own limit of 8 MiB is too much for a daemon with
 * a thousand small maps.
 */
const REMOVED_CACHE_SHARE = 1 / 64
/**
 * The size limit of a slab (an off-heap buffer of encoded items), as a fraction of the map's hard
 * memory limit, if it has one. It keeps small maps from retaining large buffers.
 */
const SLAB_SHARE = 1 / 128

export interface ItemChanges {
  readonly added: ReadonlySet<Item>
  readonly removed: ReadonlySet<Item>
}

export class Replica {
  readonly context: CausalContext
  readonly watermarks: WriteOrderWatermarks
  /** A log of recent deletes. Each entry has the key, and the dot of the item that was removed. */
  readonly removals = new RemovalLog(() => this.memory.logBytesMax)
  /**
   * Purges of expired items that may have to be undone, because no peer has yet confirmed that this
   * daemon's clock is right.
   */
  readonly tentative = new TentativeRemovalLog(() => this.memory.logBytesMax)
  /**
   * Second-hand removals: dots that count as removed only because a peer said so. This replica saw
   * neither the item nor the delete.
   */
  readonly hearsay = new SecondHandRemovals()
  /** Recently removed items, cached to detect a different item with the same dot. */
  readonly dropped = new RecentlyRemovedCache(
    () => this.memory.bufferBytesMax * REMOVED_CACHE_SHARE,
  )
  /**
   * Items that a peer has removed, but that this read-only replica still needs
   * (L7 defer-early-removals). Each is a key's TTL or a counter's tombstone, and hides values that
   * are still stored here. Removing the item now would make those values reappear.
   */
  readonly kept = new Set<Item>()
  readonly changes = new ChangeLog(undefined, () => this.memory.logBytesMax)
  /** A callback that runs before each change is applied. Set while a read view is open. */
  beforeChange: ((change: ItemChanges) => void) | undefined
  readonly #indexes = new ReplicaIndexes(this)
  // The secondary indexes, exposed so that commands can query them.
  readonly subkeyCounts = this.#indexes.subkeyCounts
  /** An alias of `subkeyCounts`, for library users who wrote their code for 0.4.0 or earlier. */
  readonly cellCounts = this.subkeyCounts
  readonly orders = this.#indexes.rankIndexes
  readonly keyCounts = this.#indexes.keyCounts
  readonly incarnations = this.#indexes.incarnations
  /** An alias of `incarnations`, for library users who wrote their code for 0.4.0 or earlier. */
  readonly generations = this.incarnations
  readonly tombstones = this.#indexes.tombstones
  /** The data format version in which this replica writes. It can read versions 1 and 2. */
  format: Format = 1
  /** A human-readable reason why the map still uses data format 1. */
  whyFormat1 = (): string => 'this map has format 1'
  #byKey = new RangeIndex<Item>(BY_KEY)
  #byDot = new RangeIndex<Item>(BY_DOT)
  #byTime = new RangeIndex<Item>(BY_TIME)
  /** A cache for `#byKey`, of keys with a single item. */
  readonly #lookupCache = new ItemLookupCache()
  /** Interned actor ids with reference counts, so that all items of an actor share one string. */
  readonly #actors = new Map<ActorId, { id: ActorId; items: number }>()
  /** The off-heap memory for the encoded bytes of the stored items. */
  readonly slabs = new SlabAllocator(
    (place) => this.#moveItemToNewSlab(place),
    () => this.memory.bufferBytesMax * SLAB_SHARE,
  )
  /** Enforces the map's memory limits on local writes and on items from peers. */
  readonly memory = new MemoryLimiter()
  /** Item counts of the keys that have more than one item. */
  readonly #siblingCounts = new Map<string, number>()
  #bytes = 0
  #format2ItemCount = 0
  #expiringItemCount = 0
  #fixedTtlItemCount = 0

  constructor(hash: Hash) {
    this.context = new CausalContext(hash)
    this.watermarks = new WriteOrderWatermarks(this.context)
  }

  /** The number of stored items. */
  get size(): number {
    return this.#byDot.size
  }

  /** Approximate memory of the stored items and the secondary indexes. */
  get bytes(): number {
    return this.#bytes + this.#indexes.bytes
  }

  /** Whether any stored item has an expiry time of its own (`Item.expiry`). */
  get expires(): boolean {
    return this.#expiringItemCount > 0
  }

  /** Whether any stored string has a fixed TTL, which cannot be changed after the write. */
  get hasFixed(): boolean {
    return this.#fixedTtlItemCount > 0
  }

  /** Whether any stored item requires data format 2. */
  get hasFormat2(): boolean {
    return this.#format2ItemCount > 0
  }

  /** Whether any item belongs to a data type other than a plain string. */
  get hasKinds(): boolean {
    return this.#indexes.hasNonStringItems
  }

  /** The number of user-visible keys with at least one stored item. A hash or set counts once. */
  get keys(): number {
    return this.#indexes.storedKeyCount
  }

  /** The stored item with this dot, if any. */
  held(actor: ActorId, counter: number): Item | undefined {
    const probe: Dot = { actor, counter }
    const item = this.#byDot.from((entry) => compareDots(entry, probe)).nextItem()
    return item !== undefined && item.counter === counter && item.actor === actor ? item : undefined
  }

  /** Whether a stored item has no siblings. O(1), because this runs for every item of a pull. */
  isAlone({ key }: Pick<Item, 'key'>): boolean {
    return !this.#siblingCounts.has(key)
  }

  /** The number of concurrent items stored under an internal key, which must have at least one. */
  siblingCount(key: string): number {
    return this.#siblingCounts.get(key) ?? 1
  }

  /** Whether an internal key has at least one stored item, and all its items are tombstones. */
  hasOnlyTombstones(name: string): boolean {
    return this.#indexes.hasOnlyTombstones(name)
  }

  /**
   * All stored items of a key, the winner first. Keys with one item are cached for repeated reads.
   */
  siblings(key: string): Item[] {
    const recent = this.#lookupCache.get(key)
    if (recent !== undefined) return [recent]
    const items = this.findSiblings(key)
    if (items.length === 1) this.#lookupCache.add(items[0]!, this.size)
    return items
  }

  /** Like `siblings`, but bypasses the cache. For writes, whose keys are rarely read again soon. */
  findSiblings(key: string): Item[] {
    const cursor = this.#byKey.from((entry) => (entry.key < key ? -1 : 1))
    const first = cursor.nextItem()
    if (first?.key !== key) return []
    // Start with an exact-size array: this runs for every key of a pull, most keys have one item,
    // and V8 allocates 17 slots on the first push.
    const items = [first]
    for (let item = cursor.nextItem(); item?.key === key; item = cursor.nextItem()) items.push(item)
    return items.length > 1 ? items.sort(compareWinnerFirst) : items
  }

  /** Iterates over the stored items in byte order of their keys, from `startKey` on (inclusive). */
  fromKey(startKey: string): Iterable<Item> {
    return this.#byKey.from((entry) => (entry.key < startKey ? -1 : 1))
  }

  /** The number of stored items whose internal key sorts before `name`. */
  rankOfName(name: string): number {
    return this.#byKey.rank((entry) => (entry.key < name ? -1 : 1))
  }

  /**
   * Locates the items whose key begins with `keyPrefix`. Returns their count, and the rank of the
   * first one in key order.
   */
  ranksWith(keyPrefix: string): { first: number; count: number } {
    const first = this.rankOfName(keyPrefix)
    // A key has one byte per character, at most U+00FF. So appending U+0100 gives an upper bound
    // for all keys with this prefix.
    return { first, count: this.rankOfName(`${keyPrefix}\u0100`) - first }
  }

  /** The internal key of the item with this rank in key order. */
  nameAtRank(rank: number): string | undefined {
    return this.#byKey.at(rank)?.key
  }

  /**
   * Iterates over the stored items in dot order, starting at or after the given dot. The iteration
   * continues with later actors.
   */
  fromDot(actor: ActorId, startCounter: number): Cursor<Item> {
    const probe: Dot = { actor, counter: startCounter }
    return this.#byDot.from((entry) => compareDots(entry, probe))
  }

  /** Yields the stored items whose dots are in `dots`. */
  *heldOf(dots: DotsByActor): Generator<Item, undefined> {
    for (const [actor, set] of dots) {
      for (const { from, to } of rangesOf(set)) {
        const items = this.fromDot(actor, from)
        for (let item = items.nextItem(); item?.actor === actor; item = items.nextItem()) {
          if (item.counter > to) break
          yield item
        }
      }
    }
  }

  /**
   * Returns the subset of `dots` whose items are stored. A range whose items are all stored takes
   * O(log n), however long it is.
   */
  heldDotsOf(dots: DotsByActor): DotsByActor {
    const storedRanges: DotRange[] = []
    const rankOf = (probe: Dot): number =>
      this.#byDot.rank((one) => (compareDots(one, probe) < 0 ? -1 : 1))
    const bisect = (actor: ActorId, from: number, to: number): void => {
      const count = rankOf({ actor, counter: to + 1 }) - rankOf({ actor, counter: from })
      if (count > to - from) storedRanges.push({ actor, from, to })
      else if (count > 0) {
        const middle = from + Math.floor((to - from) / 2)
        bisect(actor, from, middle)
        bisect(actor, middle + 1, to)
      }
    }
    for (const [actor, set] of dots)
      for (const { from, to } of rangesOf(set)) bisect(actor, from, to)
    return groupRangesByActor(storedRanges)
  }

  /**
   * Iterates over the stored items from `start` on. Items without an expiry come first, by
   * timestamp. The others follow by expiry time.
   */
  fromBound(start: RangeBound): Iterable<Item> {
    return this.#byTime.from(comparatorFor(start))
  }

  /** The count and the fingerprint (sum of hashes) of the stored items in [lower, upper). */
  sum(lower: RangeBound | undefined, upper: RangeBound | undefined): CountAndHashSum {
    return this.#byTime.countAndHashRange(
      lower === undefined ? undefined : comparatorFor(lower),
      upper === undefined ? undefined : comparatorFor(upper),
    )
  }

  /** The number of stored items before `bound`, in the order that `RangeBound` describes. */
  rank(bound: RangeBound): number {
    return this.#byTime.rank(comparatorFor(bound))
  }

  /** The item with this rank in the sort order of range reconciliation (see `RangeBound`). */
  atRank(rank: number): Item | undefined {
    return this.#byTime.at(rank)
  }

  /** Bulk-loads an empty replica. `items` must be sorted by dot, and is emptied. */
  load(items: Item[], checkMemory?: MemoryCheck): void {
    this.#buildIndexes(items)
    items.length = 0
    let count = 0
    let last: string | undefined
    const cursor = this.#byKey.from()
    for (let item = cursor.nextItem(); item !== undefined; item = cursor.nextItem()) {
      this.#internActor(item)
      if (!item.isIn(this.slabs)) item.moveTo(this.slabs)
      this.#updateCounts(item, 1)
      this.#addToIndexes(item, item.key === last)
      last = item.key
      if (++count % LOAD_STEP_ITEMS > 0) continue
      this.#indexes.recomputeKeyDeadlines()
      checkMemory?.()
    }
    this.settle()
    this.#indexes.onLoaded()
  }

  #buildIndexes(items: Item[]): void {
    this.#byDot = RangeIndex.fromSorted(items, BY_DOT)
    this.#byKey = RangeIndex.fromSorted(sortedByKey(items), BY_KEY)
    this.#byTime = RangeIndex.fromSorted(items.sort(compareInReconciliationOrder), BY_TIME)
  }

  /** Stores an item and indexes it. Only `Change.apply` may call this, after the commit. */
  insert(item: Item): void {
    this.#internActor(item)
    item.moveTo(this.slabs)
    this.#updateCounts(item, 1)
    let hasSiblings = false
    this.#byKey.insert(item, ({ key }) => (hasSiblings ||= key === item.key))
    this.#addToIndexes(item, hasSiblings)
    if (hasSiblings) this.#lookupCache.invalidate(item.key)
    this.#byDot.insert(item)
    this.#byTime.insert(item)
  }

  /** Removes an item from all indexes. Only `Change.apply` may call this, after the commit. */
  remove(item: Item): void {
    this.#lookupCache.invalidate(item.key)
    this.#byKey.delete(item)
    this.#byDot.delete(item)
    this.#byTime.delete(item)
    this.#updateCounts(item, -1)
    this.#removeFromIndexes(item)
    this.#releaseItemMemory(item)
  }

  /**
   * A faster equivalent of `remove` and `insert`, for overwriting a string value that has no
   * siblings. Only `Change.apply` may call this, after the commit.
   */
  replace(old: Item, item: Item): void {
    this.#internActor(item)
    item.moveTo(this.slabs)
    this.#updateCounts(old, -1)
    this.#updateCounts(item, 1)
    this.#byKey.replace(old, item)
    this.#byDot.delete(old)
    this.#byDot.insert(item)
    this.#byTime.delete(old)
    this.#byTime.insert(item)
    this.#lookupCache.replace(old, item)
    this.#indexes.recordStringOverwrite(old, item)
    this.#releaseItemMemory(old)
  }

  /**
   * Finishes a batch of inserts and removals: updates the secondary indexes, compacts the slabs,
   * and switches to data format 2 if an item requires it. Runs at the end of `Change.apply` and
   * `load`.
   */
  settle(): void {
    this.#indexes.recomputeKeyDeadlines()
    this.slabs.compact()
    if (this.hasFormat2) this.format = 2
  }

  #updateCounts(item: Item, sign: 1 | -1): void {
    this.#bytes += sign * estimateItemBytes(item)
    if (requiresFormat2(item)) this.#format2ItemCount += sign
    if (item.expiry !== 0) this.#expiringItemCount += sign
    if (item.isFixed) this.#fixedTtlItemCount += sign
  }

  #addToIndexes(item: Item, hasSiblings: boolean): void {
    const others = hasSiblings ? this.siblingCount(item.key) : 0
    if (hasSiblings) this.#siblingCounts.set(item.key, others + 1)
    this.#indexes.insert(item, others)
  }

  #removeFromIndexes(item: Item): void {
    const others = this.siblingCount(item.key) - 1
    if (others === 1) this.#siblingCounts.delete(item.key)
    else if (others > 1) this.#siblingCounts.set(item.key, others)
    this.#indexes.remove(item, others)
  }

  #releaseItemMemory(item: Item): void {
    item.releaseSlab()
    const actor = this.#actors.get(item.actor)
    if (actor !== undefined && --actor.items === 0) this.#actors.delete(item.actor)
  }

  #moveItemToNewSlab(location: SlabLocation): void {
    const { actor, counter } = decodeItemHeader(location.slab.encodedItemAt(location.at))
    const item = this.held(actor, counter)
    if (item?.isAt(location) === true) item.moveTo(this.slabs)
  }

  #internActor(item: Item): void {
    const actor = this.#actors.get(item.actor)
    if (actor === undefined) this.#actors.set(item.actor, { id: item.actor, items: 1 })
    else {
      actor.items++
      item.actor = actor.id
    }
  }
}
