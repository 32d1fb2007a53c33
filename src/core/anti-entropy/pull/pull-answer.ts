/**
 * The responder side of one pull: sends the dots that the initiator lacks, in chunks.
 *
 * The dots come from a snapshot of the responder's context, taken when the request arrives
 * (R2 context-before-items). Each chunk is built synchronously from the items stored at that
 * moment.
 *
 * A chunk lists ranges of dots. For every item in those ranges, it has the key and the dots of all
 * of that key's siblings. Every other dot in the ranges was removed or superseded. So an initiator
 * that rejects an item still knows that the dot is live, and keeps the dot out of its context.
 *
 * Two kinds of dots are left out:
 * - Dots whose items are removed during the session. The next pull reports them
 *   (`session-removal-tracker.ts`).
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
import type { ContextSnapshot } from '../../dots/context.ts'
import * as intervals from '../../dots/intervals.ts'
import type { Intervals } from '../../dots/intervals.ts'
import { compareDots, Item } from '../../map/item.ts'
import type { Dot } from '../../map/item.ts'
import type { Removal } from '../../map/removal-log.ts'
import { intervalsOfActor } from '../../dots/context.ts'
import type { ContextPart } from '../../dots/context.ts'
import type { Replica } from '../../map/replica.ts'
import { ActorTable, encodeContext, encodeRanges, groupRangesByActor } from '../../dots/codec.ts'
import type { DotRange } from '../../dots/codec.ts'
import type { Chunk, KeyState as WireKeyState, PullOpen } from '../../wire/messages.ts'
import { encodeKeyState, estimateKeyStateBytes, estimateSingleItemBytes } from '../key-state.ts'
import type { KeyStateParts, LoggedRemoval } from '../key-state.ts'
import { encodeSingleItemKeys } from './lone-items.ts'
import type { RemovedSince } from './removed-since.ts'
import type { RepairSizes } from '../sizes.ts'
import { ATOMIC, LARGE_CHUNK_FACTOR } from '../sizes.ts'

/** Upper bound of the encoded size of one logged removal. */
const LOGGED_BYTES = 18

export interface PullScope {
  /** The initiator's context for the actors that the pull covers. An absent actor has no dots. */
  theirs: ContextPart
  /** The hash buckets of actors that the pull covers; undefined if it covers all actors. */
  buckets: ReadonlySet<number> | undefined
  /** Dots whose items the initiator has skipped for lack of memory (R19 skip-when-full). */
  skipped?: ContextPart
}

export class PullResponder {
  readonly session: number
  readonly #replica: Replica
  readonly #scope: PullScope
  readonly #differing = new Map<ActorId, Intervals>()
  /**
   * The dots whose items this replica stores, but the initiator has skipped for lack of memory.
   * They are left out of the dot ranges, or the initiator would treat them as removed.
   */
  readonly #omitted: ContextPart
  #todo: DotRange[] = []
  readonly #removed: RemovedSince
  readonly #sizes: RepairSizes
  /** Chunks that were planned up front to form one consistent snapshot. The last is sent first. */
  #planned: ChunkBuilder[] = []

  constructor(
    replica: Replica,
    removed: RemovedSince,
    scope: PullScope,
    recent: ContextPart,
    sizes: RepairSizes,
  ) {
    this.session = removed.session
    this.#sizes = sizes
    this.#replica = replica
    this.#removed = removed
    this.#scope = scope
    this.#omitted = replica.heldDotsOf(scope.skipped ?? new Map())
    const ctx0 = replica.context.snapshot()
    for (const [actor, mine] of actorsInScope(ctx0, scope.buckets)) {
      const theirs = intervalsOfActor(scope.theirs, actor)
      if (intervals.equals(mine, theirs)) continue
      this.#differing.set(actor, mine)
    }
    for (const actor of scope.theirs.keys()) {
      if (ctx0.get(actor).length === 0) this.#differing.set(actor, intervals.EMPTY)
    }
    this.#todo = this.#rangesToSend(recent)
  }

  /** The ranges to send, in reverse order because they are popped from the end. */
  #rangesToSend(recent: ContextPart): DotRange[] {
    const ranges: DotRange[] = []
    for (const [actor, mine] of this.#differing) {
      const unseen = intervals.subtract(mine, intervalsOfActor(this.#scope.theirs, actor))
      const missing = intervals.subtract(unseen, intervalsOfActor(this.#omitted, actor))
      const due = intervals.subtract(missing, intervalsOfActor(recent, actor))
      for (const range of intervals.rangesOf(due)) ranges.push({ actor, ...range })
    }
    return ranges.reverse()
  }

  /**
   * Builds the pull's first message: the local context, for the actors in which the sides differ.
   */
  buildPullOpen(): PullOpen {
    return { session: this.session, context: encodeContext(this.#differing) }
  }

  /** The dots that this pull sends. Valid only before the first chunk. */
  get dots(): ContextPart {
    return groupRangesByActor(this.#todo)
  }

  /**
   * Whether the pull omits items that the initiator has no memory for, so that the initiator will
   * still lack some dots afterwards.
   */
  get isPartial(): boolean {
    return [...this.#omitted].some(
      ([actor, set]) =>
        intervals.subtract(set, intervalsOfActor(this.#scope.theirs, actor)).length > 0,
    )
  }

  /** The actors for which the initiator and the responder have seen different dots. */
  get differingActors(): Iterable<ActorId> {
    return this.#differing.keys()
  }

  /**
   * Plans all chunks at once, if the pull is small enough for the initiator to apply in one commit.
   * Returns whether it did.
   */
  tryPlanAtomicPull(): boolean {
    if (!this.#fitsAtomicLimits()) return false
    while (this.#todo.length > 0) this.#planned.push(this.#planChunk())
    this.#planned.reverse()
    return true
  }

  #fitsAtomicLimits(): boolean {
    const { atomic = ATOMIC } = this.#sizes
    let [count, bytes] = [0, 0]
    for (const item of this.#replica.heldOf(this.dots)) {
      bytes += item.envelopeBytes
      if (++count > atomic.items || bytes > atomic.bytes) return false
    }
    for (const { actor, from, to } of this.#todo) {
      count += this.#replica.removals.countInRange(actor, from, to)
    }
    return count <= atomic.items
  }

  /** Whether the pull covers all actors, so that the session needs no further pull. */
  get coversAllActors(): boolean {
    return this.#scope.buckets === undefined
  }

  get done(): boolean {
    return this.#todo.length === 0 && this.#planned.length === 0
  }

  nextChunk(isLarge = false): Chunk {
    const planned = this.#planned.pop()
    if (planned !== undefined) return planned.build(this.session)
    const { chunkBytes } = this.#sizes
    const chunk = this.#planChunk(isLarge ? LARGE_CHUNK_FACTOR * chunkBytes : chunkBytes).build(
      this.session,
    )
    return { ...chunk, ...this.#removed.takeChangedWatermarks(this.#replica.watermarks) }
  }

  #planChunk(chunkBytes = this.#sizes.chunkBytes): ChunkBuilder {
    const sizes = { ...this.#sizes, chunkBytes }
    const chunk = new ChunkBuilder(this.#replica, (item) => this.#isMissingAtInitiator(item), sizes)
    while (this.#todo.length > 0 && !chunk.full) {
      const range = this.#nextRange()
      const rest = range && chunk.addRange(range)
      if (rest !== undefined) {
        this.#todo.push(rest)
        break
      }
    }
    return chunk
  }

  /**
   * Pops the next range to send, minus the dots removed since the session began. Ranges are
   * filtered one at a time, because there can be very many, and more items may be removed between
   * any two chunks.
   */
  #nextRange(): DotRange | undefined {
    const { actor, from, to } = this.#todo.pop()!
    const [first, ...later] = intervals.rangesOf(this.#removed.dotsNotRemoved(actor, from, to))
    for (const range of later.reverse()) this.#todo.push({ actor, ...range })
    return first && { actor, ...first }
  }

  /**
   * Whether the initiator lacks this item and has memory for it. False if the pull does not cover
   * the item's actor, because the initiator's dots for that actor are then unknown.
   */
  #isMissingAtInitiator(item: Item): boolean {
    const { theirs, buckets } = this.#scope
    if (buckets !== undefined && !buckets.has(item.actor.charCodeAt(0))) return false
    if (intervals.covers(intervalsOfActor(this.#omitted, item.actor), item.counter)) return false
    return !intervals.covers(intervalsOfActor(theirs, item.actor), item.counter)
  }
}

function* actorsInScope(
  context: ContextSnapshot,
  buckets: ReadonlySet<number> | undefined,
): Generator<readonly [ActorId, Intervals]> {
  if (buckets === undefined) yield* context
  else for (const bucket of buckets) yield* context.bucket(bucket)
}

interface ChunkKey extends KeyStateParts {
  logged: LoggedRemoval[]
}

function toLoggedRemoval({ actor, counter, removed }: Removal): LoggedRemoval {
  return { mutation: { actor, counter }, removed }
}

class ChunkBuilder {
  readonly #replica: Replica
  readonly #lacks: (item: Item) => boolean
  readonly #sizes: RepairSizes
  readonly #table = new ActorTable()
  readonly #ranges: DotRange[] = []
  /**
   * The items of keys with a single value. This common case is encoded compactly, without `#keys`.
   */
  readonly #lone: Item[] = []
  readonly #keys = new Map<string, ChunkKey>()
  /** The dot of the first item or removal that was added to the chunk. */
  #first: Dot | undefined
  #bytes = 0

  constructor(replica: Replica, lacks: (item: Item) => boolean, sizes: RepairSizes) {
    this.#replica = replica
    this.#lacks = lacks
    this.#sizes = sizes
  }

  get full(): boolean {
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
    for (const named of this.#keys.values()) keys.push(encodeKeyState(named, this.#table))
    return {
      session,
      ranges: encodeRanges(this.#ranges, this.#table),
      keys,
      ...encodeSingleItemKeys(this.#lone, this.#table),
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
    for (let item = items.take(); item !== undefined; item = items.take()) {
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
   * Adds a key to the chunk, with at least `itemOrRemoval`. Returns false if it does not fit. The
   * size limit does not apply to the chunk's first dot, so that every chunk makes progress. After a
   * dot conflict, that dot can belong to several keys.
   */
  #addKey(key: string, cause: Item | Removal): boolean {
    const named = this.#keys.get(key) ?? this.#promoteToKeyState(key, cause)
    if (named !== undefined) return this.#addItemOrRemoval(named, cause)
    const isLone = cause instanceof Item && this.#replica.isAlone(cause)
    const parts = isLone ? cause : this.#buildKeyState(key, cause)
    const bytes =
      parts instanceof Item ? estimateSingleItemBytes(parts) : estimateKeyStateBytes(parts)
    this.#first ??= cause
    if (compareDots(cause, this.#first) !== 0 && this.#bytes + bytes > this.#sizes.chunkBytes) {
      return false
    }
    if (parts instanceof Item) this.#lone.push(parts)
    else this.#keys.set(key, parts)
    this.#bytes += bytes
    return true
  }

  /**
   * Moves a single-value key from the compact encoding to a full `KeyState`, because the chunk must
   * also carry a removal for that key.
   */
  #promoteToKeyState(key: string, cause: Item | Removal): ChunkKey | undefined {
    if (cause instanceof Item) return undefined
    const at = this.#lone.findIndex((item) => item.key === key)
    if (at < 0) return undefined
    const items = this.#lone.splice(at, 1)
    const named = { key, held: items, items, logged: [] }
    this.#keys.set(key, named)
    return named
  }

  /**
   * Adds a removal to a key that the chunk already has. For an item, only returns whether the entry
   * includes it; if not, the item is left to the next chunk.
   */
  #addItemOrRemoval(named: ChunkKey, cause: Item | Removal): boolean {
    if (cause instanceof Item) return named.items.includes(cause)
    named.logged.push(toLoggedRemoval(cause))
    this.#bytes += LOGGED_BYTES
    return true
  }

  #buildKeyState(key: string, cause: Item | Removal): ChunkKey {
    const held = this.#replica.siblings(key)
    if (!(cause instanceof Item)) {
      return { key, held, items: this.#takeItemsThatFit(held, 0), logged: [toLoggedRemoval(cause)] }
    }
    const others = held.filter((item) => item !== cause)
    const items = [cause, ...this.#takeItemsThatFit(others, cause.envelopeBytes)]
    return { key, held, items, logged: [] }
  }

  #takeItemsThatFit(items: readonly Item[], bytesBefore: number): Item[] {
    let bytes = bytesBefore
    return items.filter((item) => {
      if (!this.#lacks(item) || bytes + item.envelopeBytes > this.#sizes.chunkBytes) return false
      bytes += item.envelopeBytes
      return true
    })
  }
}
