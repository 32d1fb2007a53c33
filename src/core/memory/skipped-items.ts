/**
 * A cache of the dots of peers' items that were skipped because the map was full
 * (R19 skip-when-full). Each pull request lists these dots, so that peers do not resend the items.
 * If a dot is missing from the cache, its item is just sent again.
 *
 * The dots are kept in small groups. When memory is freed, only the groups that now fit leave the
 * cache, and the next pull fetches their items. So a little free memory causes little traffic.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { DotsByActor, CausalContextView } from '../dots/context.ts'
import type { Dot } from '../dots/dot.ts'
import { MutableDotSet } from '../dots/mutable-sets.ts'
import { subtract } from '../dots/intervals.ts'

/**
 * Skipped items are fetched again in groups. A group's items add up to this fraction of the map's
 * capacity, but at least to `GROUP_BYTES_MIN`.
 */
const GROUP_SHARE = 1 / 256
const GROUP_BYTES_MIN = 16 * 1024
/** The memory of this cache: a share of the map's capacity, within bounds. */
const MEMORY = { share: 1 / 16, min: 256 * 1024, max: 4 * 1024 * 1024 }
/** Estimated memory of a set of skipped dots: per actor, and per counter interval. */
const ACTOR_BYTES = 400
const INTERVAL_BYTES = 32
const SIBLING_BYTES = 160

/**
 * As `freeBytesNeeded`, it marks an item that was skipped for the gap that its dot would open. Gaps
 * are limited only while other items are skipped, so it is fetched again when none of those is left.
 */
export const WAITS_FOR_OTHERS = Infinity

export interface SkipDetails {
  /** The size of the item. */
  bytes: number
  /**
   * The free memory needed to accept the item. It can be less than `bytes`, because the item may
   * replace stored items.
   */
  freeBytesNeeded: number
  /** Whether it is an expiry record. Without it, a key may only seem expired (E11 collect-then-evict). */
  isTtlChange: boolean
}

/** Concurrent values of one key, which are taken together or not at all. Each that dies makes the rest need less room. */
interface SkippedSiblings {
  /** The size of the stored values that they replace. */
  replacedBytes: number
  /** The size of a sibling that was skipped earlier is not known, and counts as Infinity. */
  alive: { dot: Dot; bytes: number }[]
}

/**
 * Items that were skipped for lack of memory, and will be fetched again together. `bytes` is their
 * total size. `freeBytesNeeded` is the free memory at which at least one of them fits, so that a
 * retry is worthwhile.
 */
class SkippedItemGroup implements SkipDetails {
  readonly dots = new MutableDotSet()
  bytes = 0
  freeBytesNeeded = Infinity
  isTtlChange = false
  dotSetBytes = 0
  readonly siblings: SkippedSiblings[] = []

  addToTotals(skip: SkipDetails, dotSetBytes: number): void {
    this.bytes += skip.bytes
    this.freeBytesNeeded = Math.min(this.freeBytesNeeded, skip.freeBytesNeeded)
    this.isTtlChange ||= skip.isTtlChange
    this.dotSetBytes += dotSetBytes
  }

  get waitsForOthers(): boolean {
    return this.freeBytesNeeded === WAITS_FOR_OTHERS
  }

  /** Lowers `freeBytesNeeded` to what the survivors of a set of siblings need. */
  dropDeadSiblings(isDead: (dot: Dot) => boolean): void {
    for (const set of this.siblings) {
      const alive = set.alive.filter(({ dot }) => !isDead(dot))
      if (alive.length === set.alive.length) continue
      set.alive = alive
      const bytes = alive.reduce((sum, one) => sum + one.bytes, -set.replacedBytes)
      if (alive.length > 0) this.freeBytesNeeded = Math.min(this.freeBytesNeeded, bytes)
    }
  }

  isCoveredBy(context: CausalContextView, dead: MutableDotSet): boolean {
    return [...this.dots].every(
      ([actor, set]) =>
        dead.countersNotInSet(actor, subtract(set, context.get(actor))).length === 0,
    )
  }
}

export class SkippedItems {
  #groups: SkippedItemGroup[] = []
  /**
   * The dots and the size totals of all groups combined. The totals also include the skipped items
   * that are in no group because this cache was full.
   */
  #union = new SkippedItemGroup()
  /**
   * Whether this cache has lacked room for some skipped dots. Peers omit only the recorded dots
   * from a pull, so every pull resends the other skipped items.
   */
  hasOverflowed = false

  /** How much memory must be free before any skipped item fits. Infinity if none is skipped. */
  get freeBytesNeeded(): number {
    return this.#union.freeBytesNeeded
  }

  get isEmpty(): boolean {
    return this.#union.bytes === 0
  }

  get mightIncludeTtlChanges(): boolean {
    return this.#union.isTtlChange
  }

  get dots(): DotsByActor {
    return new Map(this.#union.dots)
  }

  has({ actor, counter }: Dot): boolean {
    return this.#union.dots.covers(actor, counter)
  }

  add(dot: Dot, skip: SkipDetails, capacity: number): void {
    if (!this.has(dot)) this.#addTo(this.#openGroup(skip.freeBytesNeeded, capacity), dot, skip)
  }

  /**
   * Lists concurrent values of one key in one group, so that a retry brings them all.
   * @param omitted their siblings that are listed already, and were therefore not sent
   */
  addSiblings(
    items: readonly { dot: Dot; bytes: number }[],
    omitted: readonly Dot[],
    { freeBytesNeeded, replacedBytes }: { freeBytesNeeded: number; replacedBytes: number },
    capacity: number,
  ): void {
    const unlisted = items.filter(({ dot }) => !this.has(dot))
    if (unlisted.length === 0) return
    const alive = [...items, ...omitted.map((dot) => ({ dot, bytes: Infinity }))]
    const listed = alive.find(({ dot }) => this.has(dot))?.dot
    const group =
      listed === undefined || this.#isFull(capacity)
        ? this.#openGroup(freeBytesNeeded, capacity)
        : this.#groups.find(({ dots }) => dots.covers(listed.actor, listed.counter))
    // Beside an omitted sibling they need no less room than that, which its group has recorded.
    const needed = omitted.length > 0 ? Infinity : freeBytesNeeded
    for (const { dot, bytes } of unlisted)
      this.#addTo(group, dot, { bytes, freeBytesNeeded: needed, isTtlChange: false })
    if (group === undefined) return
    group.siblings.push({ replacedBytes, alive })
    for (const target of [group, this.#union]) target.dotSetBytes += alive.length * SIBLING_BYTES
  }

  #isFull(capacity: number): boolean {
    const bytesMax = Math.min(Math.max(MEMORY.share * capacity, MEMORY.min), MEMORY.max)
    return this.#union.dotSetBytes >= bytesMax
  }

  /** The group that takes the next items, or undefined if the cache is full. */
  #openGroup(freeBytesNeeded: number, capacity: number): SkippedItemGroup | undefined {
    if (this.#isFull(capacity)) return undefined
    const waitsForOthers = freeBytesNeeded === WAITS_FOR_OTHERS
    let group = this.#groups.findLast((one) => one.waitsForOthers === waitsForOthers)
    if (group === undefined || group.bytes >= Math.max(GROUP_SHARE * capacity, GROUP_BYTES_MIN))
      this.#groups.push((group = new SkippedItemGroup()))
    return group
  }

  #addTo(group: SkippedItemGroup | undefined, { actor, counter }: Dot, skip: SkipDetails): void {
    if (group === undefined) {
      this.hasOverflowed = true
      return this.#union.addToTotals(skip, 0)
    }
    const maxCounter = group.dots.maxCounter(actor)
    const dotSetBytes =
      maxCounter === 0 ? ACTOR_BYTES : maxCounter === counter - 1 ? 0 : INTERVAL_BYTES
    for (const target of [group, this.#union]) {
      target.dots.addRange(actor, counter, counter)
      target.addToTotals(skip, dotSetBytes)
    }
  }

  /**
   * Forgets the dots of as many skipped items as fit in about `freeBytes`, so that the next pull
   * fetches those items. Also clears `hasOverflowed`.
   */
  allowRefetch(freeBytes: number): void {
    let left = freeBytes
    this.#retainGroups((group) => {
      if (group.freeBytesNeeded > left) return true
      left -= group.bytes
      return false
    })
  }

  /**
   * Forgets each group whose dots are all in the causal context, or reported as `dead` by a pull.
   * After an overflow it forgets all or none, because the totals cover more than the groups.
   */
  prune(context: CausalContextView, dead = new MutableDotSet()): void {
    const isDead = ({ actor, counter }: Dot): boolean =>
      context.covers(actor, counter) || dead.covers(actor, counter)
    for (const group of this.#groups) {
      group.dropDeadSiblings(isDead)
      this.#union.freeBytesNeeded = Math.min(this.freeBytesNeeded, group.freeBytesNeeded)
    }
    const isMissing = (group: SkippedItemGroup): boolean => !group.isCoveredBy(context, dead)
    if (!this.hasOverflowed || !this.#groups.some(isMissing)) this.#retainGroups(isMissing)
  }

  #retainGroups(shouldKeep: (group: SkippedItemGroup) => boolean): void {
    const kept = this.#groups.filter(shouldKeep)
    const groups = kept.every((group) => group.waitsForOthers) ? [] : kept
    if (groups.length === this.#groups.length && !this.hasOverflowed) return
    this.#groups = groups
    this.#union = new SkippedItemGroup()
    this.hasOverflowed = false
    for (const group of groups) {
      this.#union.addToTotals(group, group.dotSetBytes)
      for (const [actor, set] of group.dots) this.#union.dots.add(actor, set)
    }
  }
}
