/**
 * The answering side of one pull.
 *
 * `ctx0`, the answerer's context, is fixed when the request arrives, and never changes (R2). The dots that the asker lacks
 * of it are then sent in chunks. Each chunk is built in one synchronous step from the items that are held at that moment.
 * It says three things: which dots it covers (ranges); which of these are held (their keys are named, with the complete
 * list of the key's held dots); and so, which are dead (all others). A held dot is always named in the chunk whose range
 * has it. So if the asker could not accept the item, it knows that it must leave the dot out.
 *
 * Dots whose items are removed during the session are left out of the ranges. The next pull reports them
 * (`removed-since.ts`).
 *
 * Dots younger than the pull delay are left to gossip, unless the asker says that its link is new.
 *
 * A small pull for an asker that keeps order is *atomic* (O4): all its chunks are planned at the opening, so together they are this
 * replica at one moment. They are encoded when they are sent, and until then only refer to the items.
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
import { intervalsIn } from '../../dots/context.ts'
import type { ContextPart } from '../../dots/context.ts'
import type { Replica } from '../../map/replica.ts'
import { ActorTable, encodeContext, encodeRanges, gather } from '../../dots/codec.ts'
import type { DotRange } from '../../dots/codec.ts'
import type { Chunk, KeyState as WireKeyState, PullOpen } from '../../wire/messages.ts'
import { encodeKeyState, keyStateBytes, loneItemBytes } from '../key-state.ts'
import type { KeyStateParts, LoggedRemoval } from '../key-state.ts'
import { encodeLoneItems } from './lone-items.ts'
import type { RemovedSince } from './removed-since.ts'
import type { RepairSizes } from '../sizes.ts'
import { ATOMIC, LARGE_CHUNK_FACTOR } from '../sizes.ts'

/** How many bytes one more logged removal can add to a chunk. */
const LOGGED_BYTES = 18

export interface PullScope {
  /** The asker's intervals of the actors in scope. An actor that is missing has none. */
  theirs: ContextPart
  /** Buckets in scope; all if absent. */
  buckets: ReadonlySet<number> | undefined
  /** Dots for whose items the asker has no room (R19). */
  skipped?: ContextPart
}

export class PullAnswer {
  readonly session: number
  readonly #replica: Replica
  readonly #scope: PullScope
  readonly #differing = new Map<ActorId, Intervals>()
  /** The skipped dots that are still held. They are in no range, so that they do not look dead. */
  readonly #omitted: ContextPart
  #todo: DotRange[] = []
  readonly #removed: RemovedSince
  readonly #sizes: RepairSizes
  /** The planned chunks of an atomic pull, the last one first. */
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
      const theirs = intervalsIn(scope.theirs, actor)
      if (intervals.equals(mine, theirs)) continue
      this.#differing.set(actor, mine)
    }
    for (const actor of scope.theirs.keys()) {
      if (ctx0.get(actor).length === 0) this.#differing.set(actor, intervals.EMPTY)
    }
    this.#todo = this.#missing(recent)
  }

  /** The ranges to send. The last one comes first, because they are taken from the end. */
  #missing(recent: ContextPart): DotRange[] {
    const ranges: DotRange[] = []
    for (const [actor, mine] of this.#differing) {
      const unseen = intervals.subtract(mine, intervalsIn(this.#scope.theirs, actor))
      const missing = intervals.subtract(unseen, intervalsIn(this.#omitted, actor))
      const due = intervals.subtract(missing, intervalsIn(recent, actor))
      for (const range of intervals.rangesOf(due)) ranges.push({ actor, ...range })
    }
    return ranges.reverse()
  }

  opening(): PullOpen {
    return { session: this.session, context: encodeContext(this.#differing) }
  }

  /** The dots that this pull sends. Valid only before the first chunk. */
  get dots(): ContextPart {
    return gather(this.#todo)
  }

  /** Whether it omits items, so that the asker will not cover `ctx0`. */
  get isPartial(): boolean {
    return [...this.#omitted].some(
      ([actor, set]) => intervals.subtract(set, intervalsIn(this.#scope.theirs, actor)).length > 0,
    )
  }

  /** The actors in which the two contexts differ. */
  get differing(): Iterable<ActorId> {
    return this.#differing.keys()
  }

  /** Plans all chunks now if they are few enough, and returns whether it has. */
  makeAtomic(): boolean {
    if (!this.#isSmall()) return false
    while (this.#todo.length > 0) this.#planned.push(this.#plan())
    this.#planned.reverse()
    return true
  }

  #isSmall(): boolean {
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

  /** Whether it covers all actors, so that no other pull of the session has to cover the rest. */
  get isWhole(): boolean {
    return this.#scope.buckets === undefined
  }

  get done(): boolean {
    return this.#todo.length === 0 && this.#planned.length === 0
  }

  nextChunk(isLarge = false): Chunk {
    const planned = this.#planned.pop()
    if (planned !== undefined) return planned.build(this.session)
    const { chunkBytes } = this.#sizes
    const chunk = this.#plan(isLarge ? LARGE_CHUNK_FACTOR * chunkBytes : chunkBytes).build(
      this.session,
    )
    return { ...chunk, ...this.#removed.takeExposure(this.#replica.watermarks) }
  }

  #plan(chunkBytes = this.#sizes.chunkBytes): ChunkBuilder {
    const sizes = { ...this.#sizes, chunkBytes }
    const chunk = new ChunkBuilder(this.#replica, (item) => this.#lacks(item), sizes)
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
   * The next range to send, without the dots that were removed meanwhile. Only this range is filtered: there can be very many ranges, and removals at
   * each chunk.
   */
  #nextRange(): DotRange | undefined {
    const { actor, from, to } = this.#todo.pop()!
    const [first, ...later] = intervals.rangesOf(this.#removed.missingOf(actor, from, to))
    for (const range of later.reverse()) this.#todo.push({ actor, ...range })
    return first && { actor, ...first }
  }

  /** Whether the asker said that it lacks this item. It said nothing about actors out of scope, so these are not sent. */
  #lacks(item: Item): boolean {
    const { theirs, buckets } = this.#scope
    if (buckets !== undefined && !buckets.has(item.actor.charCodeAt(0))) return false
    if (intervals.covers(intervalsIn(this.#omitted, item.actor), item.counter)) return false
    return !intervals.covers(intervalsIn(theirs, item.actor), item.counter)
  }
}

function* actorsInScope(
  context: ContextSnapshot,
  buckets: ReadonlySet<number> | undefined,
): Generator<readonly [ActorId, Intervals]> {
  if (buckets === undefined) yield* context
  else for (const bucket of buckets) yield* context.bucket(bucket)
}

interface NamedKey extends KeyStateParts {
  logged: LoggedRemoval[]
}

function loggedOf({ actor, counter, removed }: Removal): LoggedRemoval {
  return { mutation: { actor, counter }, removed }
}

class ChunkBuilder {
  readonly #replica: Replica
  readonly #lacks: (item: Item) => boolean
  readonly #sizes: RepairSizes
  readonly #table = new ActorTable()
  readonly #ranges: DotRange[] = []
  /** Items whose keys need nothing else. These are nearly all that a pull brings, so they are not in the map. */
  readonly #lone: Item[] = []
  readonly #keys = new Map<string, NamedKey>()
  /** The dot for which the first key was named. */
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
    const stop = this.#nameKeysOf(range)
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
      ...encodeLoneItems(this.#lone, this.#table),
      actors: this.#table.actors,
    }
  }

  /** Names every key in the range. Returns the counter at which it had to stop, if it did. */
  #nameKeysOf({ actor, from, to }: DotRange): number | undefined {
    const removals = this.#replica.removals.inRange(actor, from, to)
    let removal = removals.next()
    const items = this.#replica.fromDot(actor, from)
    for (let item = items.take(); item !== undefined; item = items.take()) {
      if (item.actor !== actor || item.counter > to) break
      while (removal.done !== true && removal.value.counter < item.counter) {
        if (!this.#nameKey(removal.value.key, removal.value)) return removal.value.counter
        removal = removals.next()
      }
      if (!this.#nameKey(item.key, item)) return item.counter
    }
    while (removal.done !== true) {
      if (!this.#nameKey(removal.value.key, removal.value)) return removal.value.counter
      removal = removals.next()
    }
    return undefined
  }

  /**
   * Adds a key to the chunk, and returns false if it does not fit. The first key of a chunk always fits, with at least the item for which it is named. So does
   * every other key of the same dot (one with two contents may have several): if a chunk stopped where it began, it would
   * be sent again forever.
   */
  #nameKey(key: string, cause: Item | Removal): boolean {
    const named = this.#keys.get(key) ?? this.#promoteLoneItem(key, cause)
    if (named !== undefined) return this.#addCause(named, cause)
    const isLone = cause instanceof Item && this.#replica.isAlone(cause)
    const parts = isLone ? cause : this.#keyParts(key, cause)
    const bytes = parts instanceof Item ? loneItemBytes(parts) : keyStateBytes(parts)
    this.#first ??= cause
    if (compareDots(cause, this.#first) !== 0 && this.#bytes + bytes > this.#sizes.chunkBytes) {
      return false
    }
    if (parts instanceof Item) this.#lone.push(parts)
    else this.#keys.set(key, parts)
    this.#bytes += bytes
    return true
  }

  /** Turns a lone item into a full key state, when a removal of the same key must be named too. */
  #promoteLoneItem(key: string, cause: Item | Removal): NamedKey | undefined {
    if (cause instanceof Item) return undefined
    const at = this.#lone.findIndex((item) => item.key === key)
    if (at < 0) return undefined
    const items = this.#lone.splice(at, 1)
    const named = { key, held: items, items, logged: [] }
    this.#keys.set(key, named)
    return named
  }

  #addCause(named: NamedKey, cause: Item | Removal): boolean {
    if (cause instanceof Item) return named.items.includes(cause)
    named.logged.push(loggedOf(cause))
    this.#bytes += LOGGED_BYTES
    return true
  }

  #keyParts(key: string, cause: Item | Removal): NamedKey {
    const held = this.#replica.siblings(key)
    if (!(cause instanceof Item)) {
      return { key, held, items: this.#takeFitting(held, 0), logged: [loggedOf(cause)] }
    }
    const others = held.filter((item) => item !== cause)
    const items = [cause, ...this.#takeFitting(others, cause.envelopeBytes)]
    return { key, held, items, logged: [] }
  }

  #takeFitting(items: readonly Item[], bytesBefore: number): Item[] {
    let bytes = bytesBefore
    return items.filter((item) => {
      if (!this.#lacks(item) || bytes + item.envelopeBytes > this.#sizes.chunkBytes) return false
      bytes += item.envelopeBytes
      return true
    })
  }
}
