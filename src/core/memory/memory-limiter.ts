/**
 * The memory limits of a map, which keep the process from running out of memory.
 *
 * The core cannot measure memory. The daemon's I/O layer measures live memory and sets the size to
 * which the map may grow. Between measurements the core accounts by item sizes, so admission is a
 * local decision, and deterministic in tests.
 *
 * The size of a map is counted alike by all releases, and small items take less memory than that.
 * So a limit on memory allows a size that is larger by the difference, which each commit updates.
 *
 * Values that can move to a disk count as free memory (V5 spillable-is-free). That frees no heap.
 *
 * The room on the disk of the store bounds the size in the same way (D1 disk-bound).
 *
 * There are two limits. Above the lower one, local writes that grow the map are rejected. Writes
 * from peers were already acknowledged elsewhere, so they are accepted up to the higher limit.
 *
 * Above the higher limit, a peer's item that grows the map is skipped, and its dot is not added to
 * the causal context. So the items that it supersedes stay (R5 atomic-replacement), nothing looks
 * removed, and anti-entropy fetches the item when there is room (R19 skip-when-full).
 *
 * A full map still accepts removals and overwrites that do not grow it. TTL changes and tombstones
 * lead to free memory, so they are exempt from both limits, up to a margin of real memory.
 *
 * Leaf daemons are not trusted, and one with write access to a named map could abuse these
 * exemptions. So a named map also has hard limits, with no exemptions. Above twice the higher
 * limit, it accepts no item at all. Its buffers are bounded in proportion to its size
 * (N4 map-isolation).
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { NAME } from '../../api/maps.ts'
import { isExemptFromMemoryLimit } from '../data-types/hooks/item-rules.ts'
import { KIND_EXPIRY_RECORD, KIND_REGISTER, estimateItemBytes } from '../items/item.ts'
import type { Dot, Item } from '../items/item.ts'
import { HARD_LIMIT_BYTES_MIN, MemoryPlan } from './memory-plan.ts'
import { overwriteGrowth } from './overwrite-growth.ts'
import type { WriteRejection } from './write-rejection.ts'
import { addFootprint, RequestMemoryBudget, TRANSIT_COPIES } from './request-memory.ts'
import type { MemoryFootprint } from './request-memory.ts'
import { SkippedItems, WAITS_FOR_OTHERS } from './skipped-items.ts'
import { memoryBeyondSize } from './spill-accounting.ts'
import type { DiskUsage } from './spill-accounting.ts'

/** The sizes in bytes to which local writes, and writes from peers, may grow a map. */
export interface MapSizeLimits {
  writes: number
  peers: number
}

/** The sizes that the disk allows. It grants its room in parts, and `forecast` has all of it. */
export interface DiskLimits extends MapSizeLimits {
  forecast: number
  /** The sizes for TTL changes and tombstones. They cannot be derived, because the other two are equal on a full disk. */
  exempt?: MapSizeLimits
  /** What one commit may write, unless it is a single write. */
  commitBytes?: number
  /** Overwrites have grown the store beyond its room, because the new values compress worse. Sizes do not show that. */
  overwritesExceedRoom?: boolean
}

/** Limits on the number of items, and on the entries of any one Map or Set. */
export interface CountLimit {
  items: number
  entries: number
}

/**
 * A map that has reached these counts is full, whatever the memory. In V8, a Map holds 2 ** 24
 * entries, and an array grows to about 112 million. The margins are for the commit in progress.
 */
const COUNT_LIMITS: Record<keyof MapSizeLimits, CountLimit> = {
  writes: { items: 90_000_000, entries: 15_000_000 },
  peers: { items: 100_000_000, entries: 16_000_000 },
}

/**
 * How far exempt items may exceed the memory limit for peers, in multiples of its distance from the
 * limit for local writes. Peers get more, so that a daemon accepts what an equal one has written.
 */
const EXEMPT_MARGINS: MapSizeLimits = { writes: 0.5, peers: 1 }
/**
 * A measured limit can fall below the size that it has allowed, and take that margin with it. The
 * margins then apply to this share of the allowed size.
 */
const MARGIN_SHARE_AFTER_FALL = 1 / 64
/**
 * Exempt items take heap, while most of the size may be values outside of it. So that margin also
 * ends this many `heapShareBytes` beyond the measured limit of the heap.
 */
const HEAP_SHARES_AFTER_FALL = 3

/** The state of a map after a commit. */
export interface MapUsage {
  /** The size of the map. */
  bytes: number
  /** An estimate of its real memory. */
  memoryBytes: number
  hasReached(limit: CountLimit): boolean
  disk?: DiskUsage | undefined
}

const UNLIMITED: MapSizeLimits = { writes: Infinity, peers: Infinity }

/** A full disk has the code of a failed commit, which it causes if nothing stops the map. */
const DISK_FULL: WriteRejection = {
  code: 'STORE_FAILED',
  message:
    'the disk of this daemon is nearly full, and this write would make the map larger: delete keys, or free some space ("hearsay doctor" says more). Reads still work. So do deletes and other writes, unless another program has filled the disk',
}
const OVERWRITES_EXCEED_ROOM: WriteRejection = {
  code: 'STORE_FAILED',
  message:
    'the disk of this daemon is nearly full, because new values compress worse than those that they replaced: delete keys, or free some space. Reads and deletes still work',
}

/**
 * A callback that runs periodically while a map is loaded from disk, with the bytes that the loader
 * will allocate next. Throws if the map does not fit in memory.
 */
export type MemoryCheck = (bytesToCome?: number) => void
/** How many items or keys are loaded from disk between two memory checks. */
export const LOAD_STEP_ITEMS = 1024

/** The part of a `Change` that the limiter reads: the map's size once the change is committed. */
interface PendingChangeSize {
  readonly bytes: number
}

/**
 * Minimum interval between pulls that would resend items skipped for lack of memory, in
 * milliseconds.
 */
const PULL_RETRY_MS = 5 * 60_000
const TIGHT_SHARE = 0.8
const LISTED_MEMBERS_MAX = 5
/**
 * Items that were skipped for lack of memory are fetched again once the map's size limit has grown
 * by this factor above its earlier peak. The limit fluctuates with measured free memory, and the
 * arrival of the skipped items themselves lowers it, so a smaller rise may be noise.
 */
const RETRY_GROWTH_FACTOR = 1.25
/**
 * The maximum number of siblings per key, because each sibling slows down updates of the key. The
 * limit allows one sibling for each possible member. It applies only if `hasHardLimits` is set.
 */
const SIBLINGS_HARD_MAX = 4096

/**
 * The gaps that the context of a full map may have, beyond one for each stored item. So many take
 * 1 MiB of memory, and 130 kB in a commit.
 */
const SPARE_GAPS = 65_536

export class MemoryLimiter {
  /** A daemon gives all its maps the same, before their first write. */
  requests = new RequestMemoryBudget()
  #heldForCommit: MemoryFootprint = { heap: 0, external: 0 }
  readonly plan: MemoryPlan = new MemoryPlan(this)
  #sizeLimits = UNLIMITED
  #memoryLimits = UNLIMITED
  #heapLimits = UNLIMITED
  #diskLimits: DiskLimits = { ...UNLIMITED, forecast: Infinity }
  #usage: MapUsage = { bytes: 0, memoryBytes: 0, hasReached: () => false }
  /** The sizes to which the map may grow now. They follow from the five fields above. */
  #limits = UNLIMITED
  /** The part of the map's size that a limit on memory has allowed since the start. */
  #allowedBytes = 0
  /** The size that memory allowed when the latest commit began. The limit can fall before that commit is applied. */
  #allowanceOfCommit = 0
  /** The size of the map when a write first came near a limit. A map that has started beyond its limit has no other margin. */
  #bytesAtFirstCharge: number | undefined
  readonly skipped = new SkippedItems()
  /**
   * Monotonic time of the latest pull in which the peer could send the skipped items again.
   * `mayPull` rate-limits such pulls.
   */
  #pulledAt = -Infinity
  /** The highest value of `#budget('peers')` that was set. */
  #highestBudget = 0
  /** The value of `#highestBudget` when an item was last skipped for lack of memory. */
  #limitAtLastSkip = Infinity
  /** The smallest value that was skipped for its copies in transit. Clients may have taken their room. */
  #skippedInTransitBytes = Infinity
  /**
   * Whether hard limits apply to the map's size, its buffers and the number of siblings per key.
   * Unlike the normal memory limit, they also stop overwrites and TTL changes. True for every map
   * but `default`, because untrusted daemons may write those maps.
   */
  hasHardLimits = false
  /** See `PlanInputs`. */
  heapShareBytes = Infinity
  /** Above this much memory, commits move values to the disk. */
  residentBytesMax = Infinity
  /** See `SPARE_GAPS`. */
  spareGaps = SPARE_GAPS
  /** The number of local writes rejected for lack of memory or disk since startup. */
  writesRefused = 0
  /** The number of peers' items skipped for lack of memory or disk since startup. */
  itemsLeftOut = 0
  /** The bytes that the latest rejected write would have added to the map. */
  lastRejectedWriteBytes = 0
  /** Names of the absent members that block garbage collection, if that would make much room. */
  membersBlockingGc = (): string[] => []

  /**
   * Sets the limits on the map's size, and on its real memory. `heapLimits` are for its real memory
   * together with its values on disk.
   */
  set(sizeLimits: MapSizeLimits, memoryLimits = UNLIMITED, heapLimits = UNLIMITED): void {
    this.#heapLimits = heapLimits
    this.#sizeLimits = sizeLimits
    this.#memoryLimits = memoryLimits
    this.#updateLimits()
    this.#highestBudget = Math.max(this.#highestBudget, this.#budget('peers'))
    const bytes = this.#skippedInTransitBytes
    const hasTransitRoom = bytes < Infinity && this.requests.hasRoomToFetch(bytes)
    if (hasTransitRoom) this.#skippedInTransitBytes = Infinity
    if (hasTransitRoom || this.#budget('peers') > RETRY_GROWTH_FACTOR * this.#limitAtLastSkip)
      this.skipped.allowRefetch(Infinity)
  }

  setDiskLimits(limits: DiskLimits): void {
    // What a skipped item needs was estimated without credit for replaced values and deletes.
    if (this.#diskLimits.overwritesExceedRoom === true && limits.overwritesExceedRoom !== true)
      this.skipped.allowRefetch(Infinity)
    this.#diskLimits = limits
    this.#updateLimits()
  }

  /** See `PlanInputs`. */
  get diskCommitBytes(): number {
    return this.#diskLimits.commitBytes ?? Infinity
  }

  setUsage(usage: MapUsage): void {
    this.#usage = usage
    this.#updateLimits()
  }

  #updateLimits(): void {
    this.#limits = {
      writes: Math.min(this.#limitBesideDisk('writes'), this.#diskLimits.writes),
      peers: Math.min(this.#limitBesideDisk('peers'), this.#diskLimits.peers),
    }
    const allowed = Math.max(this.#allowedBytes, this.#allowance, this.#allowanceOfCommit)
    this.#allowedBytes = Math.min(this.#usage.bytes, allowed)
  }

  /** The size that a limit on memory allows now; 0 if there is no such limit. */
  get #allowance(): number {
    return this.#memoryLimits.peers === Infinity ? 0 : this.#limitBesideDisk('peers')
  }

  onCommitBegun(): void {
    this.#allowanceOfCommit = this.#allowance
  }

  #limitBesideDisk(source: keyof MapSizeLimits): number {
    return Math.min(
      this.#sizeLimits[source],
      this.#sizeAt(this.#memoryLimits[source], this.#heapLimits[source]),
      this.#usage.hasReached(COUNT_LIMITS[source]) ? this.#usage.bytes : Infinity,
    )
  }

  /** The size to which items that are exempt from the limits may grow the map. */
  capacityForExemptItems(source: keyof MapSizeLimits): number {
    const onDisk = (this.#diskLimits.exempt ?? this.#diskLimits)[source]
    return Math.min(this.#exemptCapacityInMemory(source), onDisk)
  }

  #exemptCapacityInMemory(source: keyof MapSizeLimits): number {
    if (this.#usage.hasReached(COUNT_LIMITS.peers)) return this.#usage.bytes
    const withMargin = ({ writes, peers }: MapSizeLimits): number =>
      peers === Infinity ? Infinity : peers + EXEMPT_MARGINS[source] * (peers - writes)
    const margin = EXEMPT_MARGINS[source]
    const onHeap = this.#heapLimits.peers + margin * HEAP_SHARES_AFTER_FALL * this.heapShareBytes
    const afterFall = Math.min(
      this.#allowedBytes * (1 + margin * MARGIN_SHARE_AFTER_FALL),
      onHeap - (this.#usage.disk?.bytes ?? 0) + this.overcountBytes,
    )
    return Math.max(
      this.#sizeAt(withMargin(this.#memoryLimits), withMargin(this.#heapLimits)),
      afterFall,
    )
  }

  /** Whether local writes that are exempt from the limits may grow the map to this size. */
  hasMarginUpTo(mapBytes: number): boolean {
    return mapBytes <= Math.min(this.#sizeLimits.writes, this.capacityForExemptItems('writes'))
  }

  /** The size of the map at which it reaches one of these limits. */
  #sizeAt(memoryLimit: number, heapLimit: number): number {
    const { disk } = this.#usage
    if (disk === undefined) return memoryLimit + this.overcountBytes
    return (
      Math.min(memoryLimit + this.#evictableBytes, heapLimit - disk.bytes) + this.overcountBytes
    )
  }

  get #evictableBytes(): number {
    const { disk } = this.#usage
    return disk === undefined ? 0 : Math.min(disk.roomBytes, disk.spillableBytes)
  }

  /**
   * The memory that a commit must free, after which the map takes `memoryBytes`. If the bound has
   * fallen, commits catch up gradually.
   */
  bytesToSpill(memoryBytes: number): number {
    const growth = memoryBytes - this.#usage.memoryBytes
    return Math.min(memoryBytes - this.residentBytesMax, 2 * growth)
  }

  /**
   * What counts against the limit, of a write that makes a map of `mapBytes` larger by `growthBytes`.
   */
  chargedGrowth(
    mapBytes: number,
    growthBytes: number,
    added: readonly Item[],
    removed: readonly Item[],
  ): number {
    // Once overwrites exceed the room, neither what a value replaces nor earlier deletes make room for it.
    if (
      this.#diskLimits.overwritesExceedRoom === true &&
      added.some(({ kind }) => kind === KIND_REGISTER)
    )
      return sizeOf(added) + Math.max(0, this.#limits.peers - mapBytes)
    const { disk } = this.#usage
    // The metadata of overwrites is bounded for each item. It may use the margin of memory, and the disk's room for garbage.
    this.#bytesAtFirstCharge ??= mapBytes
    const baseBytes = Math.max(this.#allowedBytes, this.#bytesAtFirstCharge)
    const inMemory = Math.max(
      this.#exemptCapacityInMemory('writes'),
      baseBytes * (1 + EXEMPT_MARGINS.writes * MARGIN_SHARE_AFTER_FALL),
    )
    const excusedUpTo = Math.min(this.#sizeLimits.writes, inMemory)
    const excused = mapBytes + growthBytes <= excusedUpTo ? overwriteGrowth(added, removed) : 0
    const charged = growthBytes - excused
    if (disk === undefined || !this.isBoundByMemory) return charged
    const memoryBytes = charged + memoryBeyondSize(disk, added, removed)
    const exceedsSize = mapBytes + growthBytes > this.#sizeCeiling
    return exceedsSize ? Math.max(charged, memoryBytes) : memoryBytes
  }

  get isBoundByMemory(): boolean {
    return this.#limits.writes < this.#sizeCeiling
  }

  get isBoundByDisk(): boolean {
    return this.#limits.writes < this.#limitBesideDisk('writes')
  }

  /** The limit for local writes that counts every byte, wherever its value is. */
  get #sizeCeiling(): number {
    return Math.min(this.#sizeLimits.writes, this.#diskLimits.writes)
  }

  /** The tighter of the two limits as they were set. It does not depend on the map's contents. */
  #budget(source: keyof MapSizeLimits): number {
    return Math.min(this.#sizeLimits[source], this.#memoryLimits[source])
  }

  /** The budget for local writes, with which buffers and thresholds in real memory scale. */
  get budgetBytes(): number {
    return this.#budget('writes')
  }

  /** By how much the size of the map exceeds its real memory. */
  get overcountBytes(): number {
    return Math.max(0, this.#usage.bytes - this.#usage.memoryBytes)
  }

  /** Whether the map's real memory is near its limit, so that holes in slabs are worth compacting. */
  get isTight(): boolean {
    return this.#usage.memoryBytes > TIGHT_SHARE * this.#memoryLimits.writes
  }

  /** The bytes that local writes may still add to a map of size `mapBytes`. */
  freeBytesForLocalWrites(mapBytes: number): number {
    return Math.max(0, this.#limits.writes - mapBytes)
  }

  /** The map's size limit for local writes, in bytes. */
  get capacity(): number {
    return this.#limits.writes
  }

  /**
   * About the size that the map can reach with more data like its present data. It exceeds
   * `capacity` if values can leave memory, because that limit rises as they do.
   */
  get forecastCapacity(): number {
    return Math.min(this.#forecastBesideDisk, this.#diskLimits.forecast)
  }

  get #forecastBesideDisk(): number {
    const { bytes, memoryBytes, disk } = this.#usage
    const capacity = this.#limitBesideDisk('writes')
    const room = capacity - bytes
    if (disk === undefined || room <= 0 || room === Infinity) return capacity
    const pinnedBytes = Math.max(1, memoryBytes - this.#evictableBytes)
    const byMemory = (room * (memoryBytes + disk.bytes)) / pinnedBytes
    // The store takes its own copy of each value, and leaves the file less room.
    const byDisk = room + Math.max(0, disk.roomBytes - disk.spillableBytes) / 2
    const forecast = Math.min(this.#sizeLimits.writes, bytes + Math.min(byMemory, byDisk))
    return Math.max(capacity, forecast)
  }

  /** `capacity` without the values on disk: the measure for what cannot leave memory. */
  get residentCapacity(): number {
    const { disk } = this.#usage
    const capacity = this.#limitBesideDisk('writes')
    if (disk === undefined) return capacity
    return Math.min(capacity, this.#memoryLimits.writes + this.overcountBytes - disk.bytes)
  }

  /** The map's size limit for writes from peers, in bytes. */
  get capacityForPeers(): number {
    return this.#limits.peers
  }

  /** Reserves memory for a write until the current commit ends. */
  reserveUntilCommitEnds(footprint: MemoryFootprint): void {
    this.requests.hold(footprint)
    addFootprint(this.#heldForCommit, footprint, 1)
  }

  releaseCommitReservations(): void {
    this.requests.release(this.#heldForCommit)
    this.#heldForCommit = { heap: 0, external: 0 }
  }

  /** Whether items from peers are currently being skipped for lack of memory. */
  get isSkippingItems(): boolean {
    return !this.skipped.isEmpty
  }

  /**
   * Whether items from peers are being skipped for lack of memory, and it is certain that no TTL
   * change (an item written by EXPIRE or PERSIST) was skipped.
   */
  get isSkippingItemsExceptTtlChanges(): boolean {
    return this.isSkippingItems && !this.skipped.mightIncludeTtlChanges
  }

  /**
   * Returns the refusal of a local write that does not fit. `exactGrowthBytes` must look up every key
   * of the write, so it is called only if the upper estimate, `growthBytesMax`, does not fit.
   */
  checkLocalWrite(
    change: PendingChangeSize,
    growthBytesMax: number,
    exactGrowthBytes: () => number,
  ): WriteRejection | undefined {
    if (growthBytesMax <= this.surelyFreeBytes(change, 'writes')) return undefined
    const bytes = exactGrowthBytes()
    if (bytes <= 0 || change.bytes + bytes <= this.#limits.writes) return undefined
    this.writesRefused++
    this.lastRejectedWriteBytes = bytes
    const { code, message } = this.#describeRefusal()
    const absent = this.membersBlockingGc().slice(0, LISTED_MEMBERS_MAX)
    if (absent.length === 0) return { code, message }
    const remove = `hearsay remove ${absent.find((name) => NAME.test(name)) ?? 'NAME'}`
    const advice = `Expired or deleted keys cannot be freed without ${absent.join(', ')}: bring them back, or remove each that will not return ("${remove}", for a leaf with --revoke --keep-tickets)`
    return { code, message: `${message}. ${advice}` }
  }

  /**
   * What a write may add without a look at what it replaces. Negative if the map is above its limit.
   */
  surelyFreeBytes(change: PendingChangeSize, source: keyof MapSizeLimits): number {
    const freeBytes = this.#limits[source] - change.bytes
    return this.#diskLimits.overwritesExceedRoom === true ? Math.min(freeBytes, 0) : freeBytes
  }

  #describeRefusal(): WriteRejection {
    if (this.#diskLimits.overwritesExceedRoom === true) return OVERWRITES_EXCEED_ROOM
    if (this.isBoundByDisk) return DISK_FULL
    const { disk } = this.#usage
    const isFileStuck = disk !== undefined && disk.bytes > 0 && disk.freeBytes < disk.bytes / 16
    const rest =
      isFileStuck && this.isBoundByMemory
        ? 'The disk has no room for the values that have left memory, so overwriting one of them needs memory too. Reads and deletes still work'
        : 'Reads, deletes and other writes still work'
    return { code: 'MEMORY_FULL', message: `${this.#describeFullMap()}. ${rest}` }
  }

  #describeFullMap(): string {
    if (this.#usage.hasReached(COUNT_LIMITS.writes))
      return 'this map has as many keys or elements as one map can hold, whatever the memory: delete some, or use another map'
    return this.hasHardLimits && this.#limits.writes === this.#sizeLimits.writes
      ? 'this map is nearly full, and this write would make it larger: if it is an outbox, check that "hearsay forward" delivers; else give it more room ("hearsay doctor" says how)'
      : 'the memory of this daemon is nearly full, and this write would make the map larger: delete keys, or restart the daemon with more memory ("hearsay doctor" says how)'
  }

  /**
   * Returns whether a peer's item fits the memory limit. If not, records the item as skipped, with
   * an estimate of the free memory that a retry needs.
   *
   * @param superseded returns the local items that `item` certainly replaces; their memory counts
   * as free
   * @param maybeSuperseded returns the local items that `item` may replace; too uncertain to admit
   * `item`, so used only for the estimate
   */
  admitOrSkipItem(
    change: PendingChangeSize,
    item: Item,
    superseded: () => readonly Item[],
    maybeSuperseded = superseded,
  ): boolean {
    const shortfall = this.#transitShortfall(item)
    if (shortfall > 0) {
      this.#skippedInTransitBytes = Math.min(this.#skippedInTransitBytes, item.envelopeBytes)
      // A map that is smaller by that much also makes room.
      this.#skipItemForLackOfMemory(item, this.#limits.peers - change.bytes + shortfall)
      return false
    }
    const bytes = estimateItemBytes(item)
    if (bytes <= this.surelyFreeBytes(change, 'peers')) return true
    const netBytes = this.#netGrowthBytes(change, [item], superseded())
    if (fits(change, netBytes, this.#limits.peers)) return true
    const limitIf = (items: () => readonly Item[]): number =>
      isExemptFromMemoryLimit(item, items)
        ? this.capacityForExemptItems('peers')
        : this.#limits.peers
    if (fits(change, netBytes, limitIf(superseded))) return true
    const growth = this.#netGrowthBytes(change, [item], maybeSuperseded())
    const margin = limitIf(maybeSuperseded) - this.#limits.peers
    this.#skipItemForLackOfMemory(item, growth > 0 ? growth - margin : -Infinity)
    return false
  }

  /**
   * Whether accepting a peer's item would break a hard limit: the key would have too many siblings,
   * or the map would grow beyond twice its size limit. If so, records the item as skipped. No item
   * is exempt from this check. `siblingCount` is the number of items that the key already has.
   */
  exceedsHardLimit(change: PendingChangeSize, item: Item, siblingCount: number): boolean {
    const ceiling =
      Math.max(this.#limits.peers, HARD_LIMIT_BYTES_MIN) +
      Math.max(this.#budget('peers'), HARD_LIMIT_BYTES_MIN)
    if (change.bytes + estimateItemBytes(item) <= ceiling && siblingCount < SIBLINGS_HARD_MAX)
      return false
    this.#skipItemForLackOfMemory(item, this.#limits.peers - change.bytes + estimateItemBytes(item))
    return true
  }

  /**
   * Records as skipped an item that fits, but whose dot would open more gaps than a full map may have.
   */
  skipItemForItsGap(item: Item): void {
    this.#skipItemForLackOfMemory(item, WAITS_FOR_OTHERS)
  }

  /**
   * Whether the new siblings of a key fit together. If not, all are recorded as skipped: one alone
   * would stand beside the values that they replace, and its delete would uncover those.
   * @param omitted the siblings that have been skipped before, and were not sent
   */
  admitOrSkipSiblings(
    change: PendingChangeSize,
    items: readonly Item[],
    superseded: readonly Item[],
    omitted: readonly Dot[],
  ): boolean {
    if (omitted.length === 0 && this.fitsAll(change, items, () => superseded)) return true
    const shortfall = Math.max(...items.map((item) => this.#transitShortfall(item)))
    const growthBytes = this.#netGrowthBytes(change, items, superseded)
    this.itemsLeftOut += items.length
    this.skipped.addSiblings(
      // Only the dot is kept, because an item would retain its value.
      items.map((item) => ({
        dot: { actor: item.actor, counter: item.counter },
        bytes: estimateItemBytes(item),
      })),
      omitted,
      {
        freeBytesNeeded:
          shortfall > 0 ? this.#limits.peers - change.bytes + shortfall : growthBytes,
        replacedBytes: sizeOf(items) - growthBytes,
      },
      this.residentCapacity,
    )
    this.#limitAtLastSkip = this.#highestBudget
    return false
  }

  #skipItemForLackOfMemory(item: Item, roomNeeded: number): void {
    this.itemsLeftOut++
    this.skipped.add(
      item,
      {
        bytes: estimateItemBytes(item),
        freeBytesNeeded: roomNeeded,
        isTtlChange: item.kind === KIND_EXPIRY_RECORD,
      },
      this.residentCapacity,
    )
    this.#limitAtLastSkip = this.#highestBudget
  }

  /** Whether all of these items fit the memory limit together. Records nothing as skipped. */
  fitsAll(
    change: PendingChangeSize,
    items: readonly Item[],
    superseded: () => readonly Item[],
  ): boolean {
    return (
      (sizeOf(items) <= this.surelyFreeBytes(change, 'peers') ||
        fits(change, this.#netGrowthBytes(change, items, superseded()), this.#limits.peers)) &&
      items.every((item) => this.#transitShortfall(item) <= 0)
    )
  }

  #netGrowthBytes(
    change: PendingChangeSize,
    added: readonly Item[],
    superseded: readonly Item[],
  ): number {
    const growthBytes = sizeOf(added) - sizeOf(superseded)
    return this.chargedGrowth(change.bytes, growthBytes, added, superseded)
  }

  #transitShortfall(item: Item): number {
    return this.requests.transitShortfall(item.envelopeBytes, TRANSIT_COPIES.peer)
  }

  /** Whether a map of this size has room for at least one item that was skipped for lack of memory. */
  hasRoomForSkippedItem(mapBytes: number): boolean {
    return this.isSkippingItems && this.skipped.freeBytesNeeded <= this.#limits.peers - mapBytes
  }

  /** Lets the next pull fetch the items that were skipped for lack of memory, as many as now fit. */
  retrySkippedItems(mapBytes: number): void {
    this.skipped.allowRefetch(this.#limits.peers - mapBytes)
  }

  /**
   * Whether a pull from a peer may start now. While the map is full, a pull is rate-limited if it
   * would bring the same items that did not fit before. That takes more skipped items than a
   * request can list.
   */
  mayPull(mapBytes: number, mono: number): boolean {
    if (!this.isSkippingItems || !this.skipped.hasOverflowed) return true
    const hasRoom = mapBytes < this.#limits.writes && this.hasRoomForSkippedItem(mapBytes)
    if (!hasRoom && mono < this.#pulledAt + PULL_RETRY_MS) return false
    this.#pulledAt = mono
    return true
  }
}

function fits(change: PendingChangeSize, growthBytes: number, limit: number): boolean {
  return growthBytes <= 0 || change.bytes + growthBytes <= limit
}

function sizeOf(items: readonly Item[]): number {
  return items.reduce((bytes, item) => bytes + estimateItemBytes(item), 0)
}
