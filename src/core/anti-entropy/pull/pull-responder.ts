/**
 * The responder side of one pull: sends the dots that the initiator lacks, in chunks.
 *
 * The dots come from a snapshot of the responder's context, taken when the first request arrives
 * (R2 context-before-items). Each chunk is built synchronously from the items stored at that
 * moment.
 *
 * A chunk lists ranges of dots, and carries the items that the responder stores in those ranges.
 * For each item's key, the chunk also lists the dots of all siblings. Any other dot in the ranges
 * counts as removed. If the initiator cannot decode an item, that list still shows that the item
 * exists, so the initiator leaves its dot out of the context instead of treating it as removed.
 *
 * Two kinds of dots are left out:
 * - Dots whose items are removed during the session. The next pull reports them
 *   (`repair-removal-tracker.ts`).
 * - Recent dots, which gossip may still deliver. Some pulls include them, such as the first on a
 *   link.
 *
 * If the initiator preserves write order, a small pull is *atomic* (O4 atomic-pull): all its chunks
 * are planned at the start, so together they are a consistent snapshot. Planned chunks only
 * reference their items until they are sent.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { ActorId } from '../../dots/bytes.ts'
import type { CausalContextSnapshot } from '../../dots/context.ts'
import * as intervals from '../../dots/intervals.ts'
import type { Intervals } from '../../dots/intervals.ts'
import { compareDots, Item } from '../../map/item.ts'
import type { Dot } from '../../map/item.ts'
import { includesItem, isSameItem } from '../../map/item-identity.ts'
import type { Removal } from '../../map/removal-log.ts'
import { intervalsOfActor } from '../../dots/context.ts'
import type { DotsByActor } from '../../dots/context.ts'
import type { Replica } from '../../map/replica.ts'
import { ActorTable, encodeRanges, groupRangesByActor } from '../../dots/codec.ts'
import type { DotRange } from '../../dots/codec.ts'
import type { Chunk, OrderAnswer, KeyState as WireKeyState } from '../../wire/messages.ts'
import { encodeKeyState, estimateKeyStateBytes, estimateSingleValueKeyBytes } from '../key-state.ts'
import type { KeyStateFields, LoggedRemoval } from '../key-state.ts'
import { packSingleValueKeys } from './single-value-keys.ts'
import type { RepairRemovalTracker } from './repair-removal-tracker.ts'
import type { RepairSizes } from '../../contract/repair-sizes.ts'
import { ATOMIC, LARGE_CHUNK_FACTOR } from '../../contract/repair-sizes.ts'

/** Upper bound of the encoded size of one logged removal. */
const LOGGED_REMOVAL_BYTES = 18

export interface PullScope {
  /** The initiator's context for the actors that the pull covers. An absent actor has no dots. */
  theirs: DotsByActor
  /** The hash buckets of actors that the pull covers; undefined if it covers all actors. */
  buckets: ReadonlySet<number> | undefined
  /** Dots whose items the initiator has skipped for lack of memory (R19 skip-when-full). */
  skipped?: DotsByActor
}

export class PullResponder {
  readonly session: number
  readonly #replica: Replica
  readonly #scope: PullScope
  /** The responder's dots, for each actor of which the two sides have seen different dots. */
  readonly differingContext: DotsByActor
  /**
   * The dots whose items this replica stores, but the initiator has skipped for lack of memory.
   * They are left out of the dot ranges, or the initiator would treat them as removed.
   */
  readonly #omittedDots: DotsByActor
  #pendingRanges: DotRange[] = []
  readonly #removalTracker: RepairRemovalTracker
  readonly #sizes: RepairSizes
  /** The chunks of an atomic pull, stored in reverse so that `pop` returns the next chunk. */
  #plannedChunks: ChunkBuilder[] = []

  constructor(
    replica: Replica,
    removalTracker: RepairRemovalTracker,
    scope: PullScope,
    recentDots: DotsByActor,
    sizes: RepairSizes,
  ) {
    this.session = removalTracker.session
    this.#sizes = sizes
    this.#replica = replica
    this.#removalTracker = removalTracker
    this.#scope = scope
    this.#omittedDots = replica.heldDotsOf(scope.skipped ?? new Map())
    const snapshot = removalTracker.contextOfParts ?? replica.context.snapshot()
    this.differingContext = findDifferingActors(snapshot, scope)
    this.#pendingRanges = this.#rangesToSend(recentDots)
  }

  /** The ranges to send, in reverse order because they are popped from the end. */
  #rangesToSend(recentDots: DotsByActor): DotRange[] {
    const ranges: DotRange[] = []
    for (const [actor, mine] of this.differingContext) {
      const unseen = intervals.subtract(mine, intervalsOfActor(this.#scope.theirs, actor))
      const missing = intervals.subtract(unseen, intervalsOfActor(this.#omittedDots, actor))
      const due = intervals.subtract(missing, intervalsOfActor(recentDots, actor))
      for (const range of intervals.rangesOf(due)) ranges.push({ actor, ...range })
    }
    return ranges.reverse()
  }

  /** The dots that this pull sends. Valid only before the first chunk. */
  get dotsToSend(): DotsByActor {
    return groupRangesByActor(this.#pendingRanges)
  }

  /**
   * Whether the pull omits items that the initiator has no memory for, so that the initiator will
   * still lack some dots afterwards.
   */
  get omitsSkippedItems(): boolean {
    return [...this.#omittedDots].some(
      ([actor, set]) =>
        intervals.subtract(set, intervalsOfActor(this.#scope.theirs, actor)).length > 0,
    )
  }

  /** Plans all chunks at once, if the pull is small enough for the initiator to apply in one commit. */
  tryPlanAtomicPull(): Pick<OrderAnswer, 'isAtomic' | 'atomicBytes'> {
    const atomicBytes = this.#bytesIfOneCommit()
    if (atomicBytes === undefined) return { isAtomic: false, atomicBytes: 0 }
    while (this.#pendingRanges.length > 0) this.#plannedChunks.push(this.#planChunk())
    this.#plannedChunks.reverse()
    return { isAtomic: true, atomicBytes }
  }

  /** The size of the items to send, or undefined if the pull does not fit in one commit. */
  #bytesIfOneCommit(): number | undefined {
    const { atomic = ATOMIC } = this.#sizes
    let [count, bytes] = [0, 0]
    for (const item of this.#replica.heldOf(this.dotsToSend)) {
      bytes += item.envelopeBytes
      if (++count > atomic.items || bytes > atomic.bytes) return undefined
    }
    for (const { actor, from, to } of this.#pendingRanges) {
      count += this.#replica.removals.countInRange(actor, from, to)
    }
    return count <= atomic.items ? bytes : undefined
  }

  /** Whether the pull covers all actors, so that the session needs no further pull. */
  get coversAllActors(): boolean {
    return this.#scope.buckets === undefined
  }

  get isDone(): boolean {
    return this.#pendingRanges.length === 0 && this.#plannedChunks.length === 0
  }

  nextChunk(isLarge = false): Chunk {
    const planned = this.#plannedChunks.pop()
    if (planned !== undefined) return planned.build(this.session)
    const { chunkBytes } = this.#sizes
    const chunk = this.#planChunk(isLarge ? LARGE_CHUNK_FACTOR * chunkBytes : chunkBytes).build(
      this.session,
    )
    return {
      ...chunk,
      ...this.#removalTracker.takeExposedWatermarkChanges(this.#replica.watermarks),
    }
  }

  #planChunk(chunkBytes = this.#sizes.chunkBytes): ChunkBuilder {
    const sizes = { ...this.#sizes, chunkBytes }
    const chunk = new ChunkBuilder(this.#replica, (item) => this.#isMissingAtInitiator(item), sizes)
    while (this.#pendingRanges.length > 0 && !chunk.isFull) {
      const range = this.#popNextRange()
      const rest = range && chunk.addRange(range)
      if (rest !== undefined) {
        this.#pendingRanges.push(rest)
        break
      }
    }
    return chunk
  }

  /**
   * Pops the next range of dots to send, skipping dots whose items were removed during this
   * session. The check happens this late because items can be removed between any two chunks, and
   * rechecking all pending ranges each time would be too slow.
   */
  #popNextRange(): DotRange | undefined {
    const { actor, from, to } = this.#pendingRanges.pop()!
    const [first, ...later] = intervals.rangesOf(
      this.#removalTracker.dotsNotRemoved(actor, from, to),
    )
    for (const range of later.reverse()) this.#pendingRanges.push({ actor, ...range })
    return first && { actor, ...first }
  }

  /**
   * Whether the pull request shows that the initiator needs this item. False if the request does
   * not cover the item's actor, or lists the item as skipped for lack of memory.
   */
  #isMissingAtInitiator(item: Item): boolean {
    const { theirs, buckets } = this.#scope
    if (buckets !== undefined && !buckets.has(item.actor.charCodeAt(0))) return false
    if (intervals.covers(intervalsOfActor(this.#omittedDots, item.actor), item.counter))
      return false
    return !intervals.covers(intervalsOfActor(theirs, item.actor), item.counter)
  }
}

/** The dots in `context` of those actors in `scope` for which the initiator has other dots. */
export function findDifferingActors(
  context: CausalContextSnapshot,
  { theirs, buckets }: PullScope,
): DotsByActor {
  const differing = new Map<ActorId, Intervals>()
  const inScope = buckets ? Array.from(buckets, (bucket) => context.bucket(bucket)) : [context]
  for (const actors of inScope) {
    for (const [actor, mine] of actors)
      if (!intervals.equals(mine, intervalsOfActor(theirs, actor))) differing.set(actor, mine)
  }
  for (const actor of theirs.keys())
    if (context.get(actor).length === 0) differing.set(actor, intervals.EMPTY)
  return differing
}

interface ChunkKey extends KeyStateFields {
  logged: LoggedRemoval[]
}

function toLoggedRemoval({ actor, counter, removed }: Removal): LoggedRemoval {
  return { mutation: { actor, counter }, removed }
}

class ChunkBuilder {
  readonly #replica: Replica
  readonly #isMissingAtInitiator: (item: Item) => boolean
  readonly #sizes: RepairSizes
  readonly #table = new ActorTable()
  readonly #ranges: DotRange[] = []
  /**
   * The items of keys with a single value. This common case is encoded compactly, without `#keys`.
   */
  readonly #singleValueItems: Item[] = []
  readonly #keys = new Map<string, ChunkKey>()
  /** The dot of the first item or removal that was added to the chunk. */
  #firstDot: Dot | undefined
  #bytes = 0

  constructor(replica: Replica, isMissingAtInitiator: (item: Item) => boolean, sizes: RepairSizes) {
    this.#replica = replica
    this.#isMissingAtInitiator = isMissingAtInitiator
    this.#sizes = sizes
  }

  get isFull(): boolean {
    const { chunkBytes, chunkRanges } = this.#sizes
    return this.#bytes >= chunkBytes || this.#ranges.length >= chunkRanges
  }

  /** Adds as much of a range as fits, and returns the rest. */
  addRange(range: DotRange): DotRange | undefined {
    const { actor, from, to } = range
    const stop = this.#addKeysInRange(range)
    if (stop === undefined) {
      this.#ranges.push(range)
      return undefined
    }
    if (stop > from) this.#ranges.push({ actor, from, to: stop - 1 })
    return { actor, from: stop, to }
  }

  build(session: number): Chunk {
    const keys: WireKeyState[] = []
    for (const entry of this.#keys.values()) keys.push(encodeKeyState(entry, this.#table))
    return {
      session,
      ranges: encodeRanges(this.#ranges, this.#table),
      keys,
      ...packSingleValueKeys(this.#singleValueItems, this.#table),
      actors: this.#table.actors,
    }
  }

  /**
   * Adds the key of every item and logged removal in the range. If the chunk fills up, returns the
   * first counter that did not fit.
   */
  #addKeysInRange({ actor, from, to }: DotRange): number | undefined {
    const removals = this.#replica.removals.inRange(actor, from, to)
    let removal = removals.next()
    const items = this.#replica.fromDot(actor, from)
    for (let item = items.nextItem(); item !== undefined; item = items.nextItem()) {
      if (item.actor !== actor || item.counter > to) break
      while (removal.done !== true && removal.value.counter < item.counter) {
        if (!this.#addKey(removal.value.key, removal.value)) return removal.value.counter
        removal = removals.next()
      }
      if (!this.#addKey(item.key, item)) return item.counter
    }
    while (removal.done !== true) {
      if (!this.#addKey(removal.value.key, removal.value)) return removal.value.counter
      removal = removals.next()
    }
    return undefined
  }

  /**
   * Adds an item or a removal to the chunk, along with the state of its key. Returns false if there
   * is no room.
   *
   * Whatever belongs to the chunk's first dot is added regardless of size, so that every chunk
   * makes progress. That can be several keys, if the dot was issued twice (R14 dot-conflict).
   */
  #addKey(key: string, itemOrRemoval: Item | Removal): boolean {
    const entry = this.#keys.get(key) ?? this.#convertSingleValueToKeyState(key, itemOrRemoval)
    if (entry !== undefined) return this.#addToExistingKey(entry, itemOrRemoval)
    const isSingleValue = itemOrRemoval instanceof Item && this.#replica.isAlone(itemOrRemoval)
    const content = isSingleValue ? itemOrRemoval : this.#buildKeyState(key, itemOrRemoval)
    const bytes =
      content instanceof Item
        ? estimateSingleValueKeyBytes(content)
        : estimateKeyStateBytes(content)
    this.#firstDot ??= itemOrRemoval
    if (
      compareDots(itemOrRemoval, this.#firstDot) !== 0 &&
      this.#bytes + bytes > this.#sizes.chunkBytes
    ) {
      return false
    }
    if (content instanceof Item) this.#singleValueItems.push(content)
    else this.#keys.set(key, content)
    this.#bytes += bytes
    return true
  }

  /**
   * Before a removal is added, moves its key from `#singleValueItems`, which cannot hold removals,
   * to `#keys`. Returns the new entry, or undefined if nothing moved.
   */
  #convertSingleValueToKeyState(key: string, itemOrRemoval: Item | Removal): ChunkKey | undefined {
    if (itemOrRemoval instanceof Item) return undefined
    const at = this.#singleValueItems.findIndex((item) => item.key === key)
    if (at < 0) return undefined
    const items = this.#singleValueItems.splice(at, 1)
    const entry = { key, held: items, items, logged: [] }
    this.#keys.set(key, entry)
    return entry
  }

  /**
   * Adds an item or a removal for a key that is already in the chunk. Returns whether the chunk now
   * has it. A removal is always added. An item never is: `entry` already has all of the key's
   * siblings that fit, and the others must wait for the next chunk.
   */
  #addToExistingKey(entry: ChunkKey, itemOrRemoval: Item | Removal): boolean {
    if (itemOrRemoval instanceof Item) return includesItem(entry.items, itemOrRemoval)
    entry.logged.push(toLoggedRemoval(itemOrRemoval))
    this.#bytes += LOGGED_REMOVAL_BYTES
    return true
  }

  #buildKeyState(key: string, itemOrRemoval: Item | Removal): ChunkKey {
    const held = this.#replica.siblings(key)
    if (!(itemOrRemoval instanceof Item)) {
      return {
        key,
        held,
        items: this.#takeItemsThatFit(held, 0),
        logged: [toLoggedRemoval(itemOrRemoval)],
      }
    }
    const others = held.filter((item) => !isSameItem(item, itemOrRemoval))
    const items = [itemOrRemoval, ...this.#takeItemsThatFit(others, itemOrRemoval.envelopeBytes)]
    return { key, held, items, logged: [] }
  }

  #takeItemsThatFit(items: readonly Item[], bytesBefore: number): Item[] {
    let bytes = bytesBefore
    return items.filter((item) => {
      if (!this.#isMissingAtInitiator(item) || bytes + item.envelopeBytes > this.#sizes.chunkBytes)
        return false
      bytes += item.envelopeBytes
      return true
    })
  }
}
