/**
 * A change: everything that one commit does to the replica, computed before it is written to disk.
 *
 * A change is a copy-on-write view of the replica in which later operations see earlier ones. So
 * many local writes, deltas and pulled chunks can share one atomic batch. `apply` updates the
 * replica only after the batch is in the store, so a failed commit needs no rollback.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { ActorId } from '../dots/bytes.ts'
import { dotToRange, groupRangesByActor } from '../dots/codec.ts'
import { intervalsOfActor } from '../dots/context.ts'
import type { DotsByActor } from '../dots/context.ts'
import { MutableDotSet } from '../dots/mutable-sets.ts'
import * as intervals from '../dots/intervals.ts'
import { invariant } from '../base/invariant.ts'
import {
  SubkeyChanges,
  findKeysRewrittenWithSameValue,
} from '../data-types/hooks/subkey-changes.ts'
import { isDeleteOfCounter } from '../data-types/hooks/item-rules.ts'
import type { Intervals } from '../dots/intervals.ts'
import { KIND_COUNTER, estimateItemBytes, compareWinnerFirst } from '../items/item.ts'
import type { Dot, Item } from '../items/item.ts'
import { isSameItem, ItemMap, ItemSet } from '../items/item-identity.ts'
import type { Removal } from './removal-log.ts'
import type { Replica } from './replica.ts'
import { SiblingEdits } from './sibling-edits.ts'
import { addOrMoveToEnd, sortInWriteOrder } from './write-order.ts'
import type { KeyMutation } from './write-order.ts'
import { TentativeRemovalLogUpdate } from './tentative-removal-log.ts'
import type { UnfinishedPull } from './unfinished-pulls.ts'
import { PendingWatermarks } from './watermarks/pending-watermarks.ts'

/**
 * The heap that a commit takes for each item that it adds or removes. The key is also in the change
 * log's entry, in its encoding, and in the notifications.
 */
export function estimateCommitHeapBytes({ key }: Item): number {
  return 512 + 4 * key.length
}

export class Change {
  readonly replica: Replica
  /** The wall-clock time of this change, in milliseconds. */
  readonly wall: number
  readonly added = new ItemSet()
  readonly removed = new ItemSet()
  /**
   * What removed each item, where known. The alarm for lost TTL extensions must tell a peer's
   * garbage collection from a client's command (E17 lost-extension-alarm).
   */
  readonly removalCauses = new ItemMap<'command' | 'collector'>()
  readonly #seen = new MutableDotSet()
  /** Dots whose removal is known only from a peer's report, and not from the delete itself. */
  readonly secondHandRemovals = new MutableDotSet()
  readonly subkeys: SubkeyChanges
  readonly watermarks: PendingWatermarks
  readonly tentative: TentativeRemovalLogUpdate
  /** The dots passed to `removeDotsFromContext`. */
  #dotsToForget: Map<ActorId, Intervals> | undefined
  readonly #addedByKey = new Map<string, Item[]>()
  readonly #addedByDot = new Map<ActorId, Map<number, Item>>()
  /** The changes of the counters that have a summary. */
  #counterEdits: Map<string, SiblingEdits> | undefined
  readonly #removals: Removal[] = []
  readonly #deletes: KeyMutation[] = []
  #mutations: readonly KeyMutation[] | undefined
  readonly #removedItemsToCache = new ItemSet()
  readonly #dotConflictWinners = new ItemSet()
  readonly #purged = new ItemSet()
  #openedGaps = 0
  #growthBytes = 0
  #heapBytes = 0
  #writtenBytes = 0
  #isCommitForced = false
  #isContextReset = false
  /** True while adding a batch of a peer's items that has already passed the memory check. */
  #isBatchAdmitted = false
  /** Whether a stored item was replaced by a different item with the same dot (R14 dot-conflict). */
  #hasDotConflict = false
  #contextUpdates: ReadonlyMap<ActorId, Intervals> | undefined
  #noOpRewrittenKeys: ReadonlySet<string> | undefined

  constructor(replica: Replica, wall = 0) {
    this.replica = replica
    this.wall = wall
    this.tentative = new TentativeRemovalLogUpdate(replica.tentative)
    this.subkeys = new SubkeyChanges(replica)
    this.watermarks = new PendingWatermarks(replica.watermarks, this)
  }

  /** Approximate memory of the stored items and their indexes after this change. */
  get bytes(): number {
    return this.replica.bytes + this.#growthBytes
  }

  /**
   * Whether further work should wait for the next commit, for lack of heap or of disk. The size of a
   * message does not tell: a delete names only a dot.
   */
  get isFull(): boolean {
    const { plan, diskCommitBytes } = this.replica.memory
    return this.#heapBytes > plan.commit || this.#writtenBytes > diskCommitBytes
  }

  get isEmpty(): boolean {
    const { added, removed } = this
    return (
      !this.#isCommitForced && added.size === 0 && removed.size === 0 && this.#seen.actorCount === 0
    )
  }

  /**
   * Makes the commit write to the store even if no item or dot has changed. Use it to persist other
   * state, such as the replica's metadata or watermarks.
   */
  forceCommit(): void {
    this.#isCommitForced = true
  }

  covers(actor: ActorId, counter: number): boolean {
    return this.#seen.covers(actor, counter) || this.replica.context.covers(actor, counter)
  }

  /** An actor's highest counter in the causal context after this change; 0 if there is none. */
  maxSeenCounter(actor: ActorId): number {
    const before = intervals.maxCounter(this.replica.context.get(actor))
    return Math.max(before, this.#seen.maxCounter(actor))
  }

  findItemByDot(actor: ActorId, counter: number): Item | undefined {
    const added = this.#addedByDot.get(actor)?.get(counter)
    if (added !== undefined) return added
    const item = this.replica.held(actor, counter)
    return item !== undefined && !this.removed.has(item) ? item : undefined
  }

  isStored(item: Item): boolean {
    return isSameItem(this.findItemByDot(item.actor, item.counter), item)
  }

  /** The stored items of a key after this change, the winner first. */
  siblings(key: string): Item[] {
    const before = this.replica.siblings(key)
    const added = this.#addedByKey.get(key)
    if (added === undefined && this.removed.size === 0) return before
    const kept = before.length === 0 ? before : before.filter((item) => !this.removed.has(item))
    if (added === undefined) return kept
    return kept.length === 0 && added.length <= 1
      ? [...added]
      : [...kept, ...added].sort(compareWinnerFirst)
  }

  /** The siblings that may have replaced an item. */
  possibleSuccessorsOf(item: Item): Item[] {
    return (
      this.replica.counters.get(item.key)?.possibleSuccessorsOf(item) ?? this.siblings(item.key)
    )
  }

  /** Like `Replica.condensedSiblings`, after this change. */
  condensedSiblings(key: string): Item[] {
    return this.replica.counters.get(key)?.condense(this.counterEditsOf(key)) ?? this.siblings(key)
  }

  /** What this change does to a counter that has a summary. */
  counterEditsOf(key: string): SiblingEdits | undefined {
    return this.#counterEdits?.get(key)
  }

  #editCounter({ key }: Item): SiblingEdits | undefined {
    if (this.replica.counters.get(key) === undefined) return undefined
    let edits = this.counterEditsOf(key)
    if (edits === undefined)
      (this.#counterEdits ??= new Map()).set(key, (edits = new SiblingEdits()))
    return edits
  }

  /**
   * Whether a peer's item fits the memory limit. If not, the item is recorded as skipped. For the
   * callbacks, see `MemoryLimiter.admitOrSkipItem`.
   */
  hasMemoryForItem(
    item: Item,
    superseded: () => readonly Item[],
    maybeSuperseded = superseded,
  ): boolean {
    if (this.exceedsHardLimit(item)) return false
    const { memory } = this.replica
    if (!this.#isBatchAdmitted && !memory.admitOrSkipItem(this, item, superseded, maybeSuperseded))
      return false
    if (isDeleteOfCounter(item, superseded) || this.#mayOpenGap(item)) return true
    memory.skipItemForItsGap(item)
    return false
  }

  /**
   * Marks a dot of a peer's delete, or one that a delta supersedes, as seen if the context has room
   * for it. Returns whether it had.
   */
  markSeenIfRoom(dot: Dot): boolean {
    const hasRoom = this.#mayOpenGap(dot)
    if (hasRoom) this.markSeen(dot.actor, dot.counter)
    else this.replica.memory.itemsLeftOut++
    return hasRoom
  }

  /**
   * Whether the context has room for a peer's dot. A full replica cannot take dead dots, so its gaps
   * stay open, and each dot between two unseen ones adds another (R19 skip-when-full).
   */
  #mayOpenGap({ actor, counter }: Dot): boolean {
    const { memory, context, size } = this.replica
    if (!memory.isSkippingItems || counter === 1) return true
    if ([-1, 0, 1].some((step) => this.covers(actor, counter + step))) return true
    return context.gapRanges + this.#openedGaps++ - size < memory.spareGaps
  }

  /**
   * Whether a peer's item must be skipped because it exceeds a hard limit on map size or siblings.
   * Only named maps, which untrusted daemons may write, have such limits (N4 map-isolation).
   */
  exceedsHardLimit(item: Item): boolean {
    const { replica } = this
    if (!replica.memory.hasHardLimits) return false
    // Summed counter items slow no update, so only the size of the map limits them.
    const stored = replica.counters.get(item.key)?.listedCount ?? replica.siblingCount(item.key)
    const added = item.kind === KIND_COUNTER ? 0 : this.#addedByKey.get(item.key)?.length
    return replica.memory.exceedsHardLimit(this, item, stored + (added ?? 0))
  }

  /**
   * Checks the memory limit once for a batch of a peer's items, net of the items that they
   * supersede, then calls `addItems`. A check of each item alone could reject an item although a
   * later removal in the batch frees enough memory.
   */
  addItemsCheckingMemoryOnce(
    items: readonly Item[],
    superseded: () => readonly Item[],
    addItems: () => void,
  ): void {
    const unseen = items.filter(({ actor, counter }) => !this.covers(actor, counter))
    this.#isBatchAdmitted = this.replica.memory.fitsAll(this, unseen, superseded)
    addItems()
    this.#isBatchAdmitted = false
  }

  /** Marks dots as seen. This alone removes nothing (R3 removals-last). */
  markSeen(actor: ActorId, from: number, to = from): void {
    this.#seen.addRange(actor, from, to)
  }

  /** The actors for which this change has added dots to the causal context so far. */
  seenActors(): Iterable<ActorId> {
    return this.#seen.actors()
  }

  /**
   * The new causal context entry of each actor that this change affects. The result is cached, so
   * read it only after the last operation on the change.
   */
  get contextUpdates(): ReadonlyMap<ActorId, Intervals> {
    return (this.#contextUpdates ??= this.#isContextReset
      ? this.#collectStoredItemDots()
      : this.#computeContextUpdates())
  }

  #computeContextUpdates(): Map<ActorId, Intervals> {
    const { context } = this.replica
    const after = new Map(
      Array.from(this.#seen, ([actor, seen]) => [actor, intervals.union(context.get(actor), seen)]),
    )
    if (this.#dotsToForget === undefined) return after
    // Keep the dots of stored items: the causal context must contain them. `#dotsToForget` can hold
    // such a dot if a dot conflict has since stored an item under it (R14 dot-conflict).
    const storedDots = this.#dotsAfterChange(this.replica.heldOf(this.#dotsToForget))
    for (const [actor, dots] of this.#dotsToForget) {
      const removedDots = intervals.subtract(dots, intervalsOfActor(storedDots, actor))
      after.set(actor, intervals.subtract(after.get(actor) ?? context.get(actor), removedDots))
    }
    return after
  }

  /**
   * Deletes the dots of removed items from the causal context, so that peers send those items again
   * (E19 tentative-removal).
   */
  removeDotsFromContext(actor: ActorId, dots: Intervals): void {
    this.#dotsToForget ??= new Map()
    this.#dotsToForget.set(
      actor,
      intervals.union(intervalsOfActor(this.#dotsToForget, actor), dots),
    )
    this.#isCommitForced = true
    this.watermarks.markWriteOrderUnknown()
    this.replica.unfinishedPulls.clear()
  }

  /**
   * Resets the causal context to exactly the dots of the stored items, so that peers resend
   * everything else (L8 reader-divergence).
   */
  resetContextToStoredDots(): void {
    this.#isContextReset = this.#isCommitForced = true
    this.watermarks.markWriteOrderUnknown()
    this.replica.unfinishedPulls.clear()
  }

  get forgetsDots(): boolean {
    return this.#isContextReset || this.#dotsToForget !== undefined
  }

  /** The dots that this change removes the item of, or marks as seen without one. */
  findDeadDots(): DotsByActor {
    const added = groupRangesByActor(Array.from(this.added, dotToRange))
    const dead = groupRangesByActor(Array.from(this.removed, dotToRange))
    for (const [actor, seen] of this.#seen) {
      const withoutItem = intervals.subtract(seen, intervalsOfActor(added, actor))
      dead.set(actor, intervals.union(intervalsOfActor(dead, actor), withoutItem))
    }
    return dead
  }

  /**
   * The number of dots outside `except` that this change adds to the context without an item. Call
   * it before `apply`.
   */
  countNewDotsWithoutItem(except: DotsByActor): number {
    let count = 0
    for (const [actor, seen] of this.#seen) {
      const fresh = intervals.subtract(seen, intervalsOfActor(except, actor))
      const dots = intervals.subtract(fresh, this.replica.context.get(actor))
      if (dots.length === 0) continue
      count += intervals.count(dots)
      for (const counter of this.#addedByDot.get(actor)?.keys() ?? [])
        if (intervals.covers(dots, counter)) count--
    }
    return count
  }

  get isContextReset(): boolean {
    return this.#isContextReset
  }

  /**
   * The dots of the items stored after this change. An actor that is in the causal context but has
   * no items maps to the empty set.
   */
  #collectStoredItemDots(): Map<ActorId, Intervals> {
    const storedDots = this.#dotsAfterChange(this.replica.fromDot('', 0))
    for (const [actor] of this.replica.context)
      if (!storedDots.has(actor)) storedDots.set(actor, intervals.EMPTY)
    return storedDots
  }

  /** The dots of those `stored` items that remain, and of the added items. */
  #dotsAfterChange(stored: Iterable<Item>): Map<ActorId, Intervals> {
    const dots = new MutableDotSet()
    const add = ({ actor, counter }: Dot): void => dots.addRange(actor, counter, counter)
    for (const item of stored) if (!this.removed.has(item)) add(item)
    for (const item of this.added) add(item)
    return new Map(dots)
  }

  /** Those of `dots` that neither the replica nor this change has seen. */
  findUnseenDots(actor: ActorId, dots: Intervals): Intervals {
    const rest = intervals.subtract(dots, this.replica.context.get(actor))
    return this.#seen.countersNotInSet(actor, rest)
  }

  /**
   * Marks dots as seen, and records that their removal is known only from a peer's report
   * (R13 removal-guard).
   */
  markDeadSecondHand(actor: ActorId, dots: Intervals): void {
    const isNew = intervals.intersect(dots, this.replica.context.get(actor)).length === 0
    invariant(isNew, 'R3 removals-last', 'a dot that was seen is called second-hand')
    this.#seen.add(actor, dots)
    this.secondHandRemovals.add(actor, dots)
  }

  /**
   * Takes the dot of a peer's unseen item as dead, if what replaced the item has been here
   * (`unfinished-pulls.ts`). Returns whether it did.
   */
  takeIfReplaced(item: Item, sources?: readonly UnfinishedPull[]): boolean {
    if (!this.replica.unfinishedPulls.isReplaced(this, item, sources)) return false
    this.markDeadSecondHand(item.actor, [item.counter, item.counter])
    return true
  }

  /**
   * Adds an item whose dot has not been seen yet. Also marks the dot as seen, because the causal
   * context must contain the dot of every stored item.
   */
  add(item: Item): void {
    invariant(
      !this.covers(item.actor, item.counter),
      'R3 removals-last',
      'a dot that was seen is added',
    )
    this.#insert(item)
    this.markSeen(item.actor, item.counter)
  }

  #insert(item: Item): void {
    this.added.add(item)
    this.#writtenBytes += item.envelopeBytes
    this.#heapBytes += estimateCommitHeapBytes(item)
    this.#growthBytes += estimateItemBytes(item)
    this.subkeys.recordAddedItem(item)
    this.#editCounter(item)?.add(item)
    const byKey = this.#addedByKey.get(item.key)
    if (byKey === undefined) this.#addedByKey.set(item.key, [item])
    else byKey.push(item)
    let byDot = this.#addedByDot.get(item.actor)
    if (byDot === undefined) this.#addedByDot.set(item.actor, (byDot = new Map()))
    byDot.set(item.counter, item)
  }

  /** Removes a stored item. Its dot stays in the causal context, which marks the item as removed. */
  remove(item: Item): void {
    // A dot conflict can add an item again that this change has removed.
    if (this.removed.has(item) && !this.added.has(item)) return
    this.replica.unfinishedPulls.onRemoved(item)
    this.#heapBytes += estimateCommitHeapBytes(item)
    this.#growthBytes -= estimateItemBytes(item)
    this.subkeys.recordRemovedItem(item)
    this.#editCounter(item)?.remove(item)
    if (!this.added.delete(item)) {
      this.removed.add(item)
      return
    }
    const byKey = this.#addedByKey.get(item.key)!
    byKey.splice(
      byKey.findIndex((one) => isSameItem(one, item)),
      1,
    )
    this.#addedByDot.get(item.actor)!.delete(item.counter)
  }

  /** Undoes this change's removal of an item that the replica stores (L7 defer-early-removals). */
  undoRemoval(item: Item): void {
    invariant(
      this.removed.delete(item),
      'L7 defer-early-removals',
      'an item is restored that was not removed',
    )
    this.#growthBytes += estimateItemBytes(item)
    this.subkeys.recordAddedItem(item)
    this.#editCounter(item)?.add(item)
    this.#removedItemsToCache.delete(item)
  }

  /** Replaces a stored item with a different item that has the same dot (R14 dot-conflict). */
  resolveDotConflict(loser: Item, winner: Item): void {
    invariant(
      loser.actor === winner.actor && loser.counter === winner.counter,
      'R14 dot-conflict',
      'two dots',
    )
    this.#hasDotConflict = true
    this.remove(loser)
    this.#insert(winner)
  }

  /**
   * Removes a stored item when no superseding mutation is known. Such a removal may be caused by a
   * dot conflict, so the item is cached for later comparison (see `recently-removed-cache.ts`).
   */
  removeAndCacheItem(item: Item): void {
    this.remove(item)
    this.#removedItemsToCache.add(item)
  }

  /** Removes an expired item. Reads already hide it, so watchers are not notified. */
  purgeExpiredItem(item: Item): void {
    this.removeAndCacheItem(item)
    this.#purged.add(item)
  }

  /**
   * Stores the winner of a dot conflict between an item that this replica removed and a peer's item
   * (R14 dot-conflict). This can restore the removed item, which may never have been deleted: a
   * peer that has its dot under another key appears to have removed it.
   */
  insertDotConflictWinner(item: Item): void {
    invariant(
      this.findItemByDot(item.actor, item.counter) === undefined,
      'R14 dot-conflict',
      'two contents are held',
    )
    this.#insert(item)
    this.#dotConflictWinners.add(item)
  }

  /** What this change adds to the cache of removed items, and takes out of it. */
  get cacheUpdates(): { removed: Item[]; restored: Item[] } {
    return { removed: [...this.#removedItemsToCache], restored: [...this.#dotConflictWinners] }
  }

  /** Records in the removal log that the delete `mutation` removed `item`. */
  logRemoval(mutation: Dot, item: Item): void {
    this.#removals.push({
      actor: mutation.actor,
      counter: mutation.counter,
      removed: { actor: item.actor, counter: item.counter },
      key: item.key,
    })
  }

  /**
   * Records a peer's delete, which gives `key` its place in the order of watch notifications.
   * `logRemoval` misses the case where the peer overwrote v1 with v2, then deleted v2, and this
   * replica has only v1.
   */
  recordPeerDelete({ actor, counter }: Dot, key: string): void {
    this.#deletes.push({ actor, counter, key })
  }

  /** Applies this change to the replica. Call it only after the batch is in the store. */
  apply(): void {
    this.replica.beforeChange?.(this)
    this.watermarks.applyToReplica()
    this.tentative.applyToLog()
    this.replica.unfinishedPulls.onCommitted()
    const placed = new ItemSet()
    for (const item of this.removed) {
      const successor = this.findOverwritingItem(item)
      if (successor === undefined) this.replica.remove(item)
      else {
        this.replica.replace(item, successor)
        placed.add(successor)
      }
    }
    for (const item of this.added) if (!placed.has(item)) this.replica.insert(item)
    this.replica.settle()
    this.subkeys.updateIndexesAfterApply(this.#removals, this.wall)
    const { contextUpdates } = this
    if (this.#isContextReset) this.replica.context.clear()
    else if (this.forgetsDots) this.replica.context.remove(contextUpdates)
    this.replica.storedContext.onCommitted()
    for (const [actor, after] of contextUpdates) this.replica.context.grow(actor, after)
    for (const [actor, dots] of this.secondHandRemovals) this.replica.hearsay.add(actor, dots)
    this.replica.dropped.stored.onCommitted()
    for (const item of this.#removedItemsToCache) this.replica.dropped.add(item)
    for (const item of this.#dotConflictWinners) this.replica.dropped.delete(item)
    for (const removal of this.#removals) this.replica.removals.add(removal)
  }

  /**
   * Returns the added item that overwrites `removed`, if each is the only item of the key.
   * Such an overwrite can reuse the old item's slot in the key index.
   */
  findOverwritingItem(removed: Item): Item | undefined {
    // An overwrite inserts its new item early, before the change's other removals are applied.
    // After a dot conflict, one of those pending removals may have the new item's dot, and the dot
    // index cannot hold a dot twice. So take the slow path: remove everything first, then insert.
    if (this.#hasDotConflict) return undefined
    const added = this.#addedByKey.get(removed.key)
    return added?.length === 1 && this.replica.isAlone(removed) ? added[0] : undefined
  }

  /**
   * The internal keys with a no-op rewrite: their items got new dots, but their values are
   * unchanged. The result is cached, so read it only after the last operation on the change, and
   * before `apply`.
   */
  get noOpRewrittenKeys(): ReadonlySet<string> {
    return (this.#noOpRewrittenKeys ??= findKeysRewrittenWithSameValue(this))
  }

  /**
   * The puts and deletes of this commit, in write order. If an item was removed without a known
   * delete, as anti-entropy can do, that removal is not listed. The result is cached, so read it
   * only once this `Change` is complete, and before `apply`.
   */
  get mutations(): readonly KeyMutation[] {
    return (this.#mutations ??= sortInWriteOrder(
      [...this.added, ...this.#removals, ...this.#deletes],
      this.replica.context,
    ))
  }

  /**
   * The keys to report to watchers, in write order. Call this before `apply`.
   *
   * If an item was removed without a known delete, its place in that order is unknown, so its key
   * comes last. Watchers already know of expiries up to the time `expiriesNotifiedUntil`, so
   * removing an item that had expired by then is not reported.
   */
  keysChanged(expiriesNotifiedUntil = -Infinity): Set<string> {
    const gone = new Set<string>()
    for (const item of this.removed) {
      if (
        !this.#purged.has(item) &&
        this.subkeys.shouldNotifyOfRemoval(item, expiriesNotifiedUntil)
      )
        gone.add(item.key)
    }
    const keys = new Set<string>()
    for (const { key, ms } of this.mutations) {
      if (ms !== undefined || gone.has(key)) addOrMoveToEnd(keys, key)
    }
    for (const key of gone) keys.add(key)
    for (const name of this.noOpRewrittenKeys) keys.delete(name)
    return keys
  }
}
