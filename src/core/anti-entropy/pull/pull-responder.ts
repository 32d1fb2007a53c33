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
 * Three kinds of dots are left out:
 * - Dots whose items an earlier key state has carried (`chunk-builder.ts`).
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
import type { CausalContextSnapshot, DotsByActor } from '../../dots/context.ts'
import * as intervals from '../../dots/intervals.ts'
import type { Intervals } from '../../dots/intervals.ts'
import type { Dot } from '../../items/item.ts'
import { MutableDotSet } from '../../dots/mutable-sets.ts'
import { intervalsOfActor } from '../../dots/context.ts'
import type { Replica } from '../../map/replica.ts'
import { dotToRange, groupRangesByActor } from '../../dots/codec.ts'
import type { DotRange } from '../../dots/codec.ts'
import type { Chunk, OrderAnswer } from '../../wire/messages.ts'
import { ChunkBuilder } from './chunk-builder.ts'
import type { ChunkSource } from './chunk-builder.ts'
import { encodeKeyContexts } from './key-contexts.ts'
import type { RepairRemovalTracker } from './repair-removal-tracker.ts'
import type { RepairSizes } from '../../contract/repair-sizes.ts'
import { ATOMIC, LARGE_CHUNK_FACTOR } from '../../contract/repair-sizes.ts'

export interface PullScope {
  /** The initiator's context for the actors that the pull covers. An absent actor has no dots. */
  theirs: Pick<DotsByActor, 'get' | 'keys'>
  /** If present, the two contexts are equal in all other buckets, and `theirs.keys` omits those. */
  unequalBuckets?: readonly number[]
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
  readonly #source: ChunkSource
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
    this.#source = {
      replica,
      sentAhead: new MutableDotSet(),
      isMissingAtInitiator: (dot) => this.#isMissingAtInitiator(dot),
    }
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
    const replica = this.#replica
    let [count, bytes] = [0, 0]
    for (const { actor, from, to } of this.#pendingRanges) {
      count += replica.countHeld(actor, from, to) + replica.removals.countInRange(actor, from, to)
      if (count > atomic.items) return undefined
    }
    for (const item of replica.heldOf(this.dotsToSend)) bytes += item.envelopeBytes
    return bytes <= atomic.bytes ? bytes : undefined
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
    const chunk = this.#planChunk(isLarge ? LARGE_CHUNK_FACTOR * chunkBytes : chunkBytes)
    const later = [...chunk.carried].filter(
      ({ actor, counter }) =>
        !intervals.covers(intervalsOfActor(this.differingContext, actor), counter),
    )
    const { changedActors } = this.#removalTracker
    const laterDots = groupRangesByActor(later.map(dotToRange))
    return {
      ...chunk.build(this.session),
      keyContexts:
        later.length > 0 ? encodeKeyContexts(this.#replica, laterDots, changedActors) : [],
      ...this.#removalTracker.takeExposedWatermarkChanges(this.#replica.watermarks),
    }
  }

  #planChunk(chunkBytes = this.#sizes.chunkBytes): ChunkBuilder {
    const sizes = { ...this.#sizes, chunkBytes }
    const chunk = new ChunkBuilder(this.#source, sizes)
    while (this.#pendingRanges.length > 0 && !chunk.isFull) {
      const range = this.#popNextRange()
      const rest = range && chunk.addRange(range)
      if (rest !== undefined) {
        this.#pendingRanges.push(rest)
        break
      }
    }
    chunk.close()
    return chunk
  }

  /**
   * Pops the next range of dots to send, skipping dots whose items were sent or removed during
   * this session. The check happens this late because items can be removed between any two chunks, and
   * rechecking all pending ranges each time would be too slow.
   */
  #popNextRange(): DotRange | undefined {
    const { actor, from, to } = this.#pendingRanges.pop()!
    const unremoved = this.#removalTracker.dotsNotRemoved(actor, from, to)
    const [first, ...later] = intervals.rangesOf(
      this.#source.sentAhead.countersNotInSet(actor, unremoved),
    )
    for (const range of later.reverse()) this.#pendingRanges.push({ actor, ...range })
    return first && { actor, ...first }
  }

  /**
   * Whether the pull request shows that the initiator needs this item. False if the request does
   * not cover the item's actor, or lists the item as skipped for lack of memory.
   */
  #isMissingAtInitiator(item: Dot): boolean {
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
  { theirs, buckets, unequalBuckets }: PullScope,
): DotsByActor {
  const differing = new Map<ActorId, Intervals>()
  const scanned = buckets ?? unequalBuckets
  const inScope = scanned ? Array.from(scanned, (bucket) => context.bucket(bucket)) : [context]
  for (const actors of inScope) {
    for (const [actor, mine] of actors)
      if (!intervals.equals(mine, intervalsOfActor(theirs, actor))) differing.set(actor, mine)
  }
  for (const actor of theirs.keys())
    if (context.get(actor).length === 0) differing.set(actor, intervals.EMPTY)
  return differing
}
