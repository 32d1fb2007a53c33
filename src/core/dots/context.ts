/**
 * The causal context: every dot that this replica has seen. It is a version vector with gaps:
 * intervals of counters for each actor. The context normally only grows, because a replica that
 * forgot a dot would mistake a removed item for a new one. Dots are forgotten on purpose, so that
 * peers resend their items, when a read-only leaf resyncs (L8 reader-divergence), and when items
 * were deleted as expired by a local clock that proves to be ahead (E19 tentative-removal).
 *
 * To save memory, the context has two tiers. The mutable tier, `open`, has the actors that changed
 * recently or have gaps. Actors without gaps move in batches to `packed`, a compact version vector
 * that is immutable and replaced as a whole. If an actor is in both tiers, `open` takes precedence.
 * A snapshot shares `packed` and copies `open`.
 *
 * Each actor has a keyed hash of its id and its canonical intervals. The hash of a context is their
 * sum, taken as four 32-bit words, each modulo 2^32. So the hash depends only on the set of dots,
 * not on their arrival order. It is updated incrementally: subtract the actor's old hash, add the
 * new one. Actors are partitioned into buckets by id, and each bucket has its own sum too.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { invariant } from '../base/invariant.ts'
import { fromBinaryString } from './bytes.ts'
import type { ActorId } from './bytes.ts'
import * as intervals from './intervals.ts'
import type { Intervals } from './intervals.ts'
import { ACTOR_BYTES } from './dot.ts'
import { bucketOf, BUCKETS, PackedVersionVector } from './packed-version-vector.ts'

export { bucketOf, BUCKETS } from './packed-version-vector.ts'

/**
 * Actors without gaps move in batches from the mutable tier (`open`) to the compact version vector
 * (`packed`). A batch moves once it has more actors than this, and also more than
 * `GAPLESS_ACTORS_SHARE` of the vector's size.
 */
const GAPLESS_ACTORS_MAX = 1024
/**
 * Adding actors without gaps to the packed version vector means rebuilding it. To keep the total
 * cost linear, they are collected until they exceed this fraction of the vector's size. An unpacked
 * actor takes about 150 bytes, so the overhead is at most 150 / 64 = 2.3 bytes per packed actor.
 */
const GAPLESS_ACTORS_SHARE = 1 / 64
/** Maximum number of actors with a pending hash update. Bounds memory during a long pull. */
const PENDING_HASHES_MAX = 4096
/**
 * The number of entries in the cache of encoded intervals. For each changed actor, a commit needs
 * the encodings of both the old and the new intervals. The previous commit has often just encoded
 * the old ones.
 */
const ENCODING_CACHE_SIZE = 16
/** A full replica can have 100,000 gaps, and the cache would keep many old versions of that set. */
const CACHED_ENCODING_BYTES_MAX = 4096

/** Memory of one actor in the compact version vector: its id and its highest counter. */
const PACKED_ACTOR_BYTES = 24
/** Memory of one actor's entry in a Map, without its intervals. */
export const ACTOR_ENTRY_BYTES = 134
/** Memory of one interval of counters. */
export const INTERVAL_BYTES = 16

const HASH_WORDS = 4
const BUCKET_HASH_BYTES = 8

interface EncodedActorDots {
  actor: ActorId
  set: Intervals
  maxCounter: number
  bytes: Uint8Array<ArrayBuffer>
  hash: Uint8Array
}

type ActorBucket = Map<ActorId, Intervals>

/** The read-only interface shared by a causal context and its snapshots. */
export abstract class CausalContextView implements Iterable<[ActorId, Intervals]> {
  /**
   * The mutable tier of the context: the seen counters of actors that changed recently or have
   * gaps. There is one Map for each bucket (first byte of the actor id).
   */
  protected open: (ActorBucket | undefined)[]
  /**
   * The immutable tier of the context: a plain version vector. An entry (actor, n) means that the
   * counters 1 to n were all seen.
   */
  protected packed: PackedVersionVector
  protected dotCount: number
  protected missingCount: number
  /** The number of actors in each bucket. */
  protected readonly actorCounts: Uint32Array

  constructor(from?: CausalContextView) {
    this.open =
      from === undefined
        ? Array.from({ length: BUCKETS }, () => undefined)
        : from.open.map((bucket) => bucket && new Map(bucket))
    this.packed = from === undefined ? PackedVersionVector.EMPTY : from.packed
    this.dotCount = from === undefined ? 0 : from.dotCount
    this.missingCount = from === undefined ? 0 : from.missingCount
    this.actorCounts = from === undefined ? new Uint32Array(BUCKETS) : from.actorCounts.slice()
  }

  /** The number of dots in the context. */
  get dots(): number {
    return this.dotCount
  }

  /** Total size of the gaps: unseen dots below the highest seen counter of their actor. */
  get gapCount(): number {
    return this.missingCount
  }

  /** The number of actors in the context. */
  get actors(): number {
    return this.actorCounts.reduce((sum, count) => sum + count, 0)
  }

  /** The number of actors in a bucket, that is, with this first byte in their id. */
  actorsIn(bucket: number): number {
    return this.actorCounts[bucket]!
  }

  covers(actor: ActorId, counter: number): boolean {
    const open = this.open[bucketOf(actor)]?.get(actor)
    if (open !== undefined) return intervals.covers(open, counter)
    return counter >= 1 && counter <= this.packed.maxCounterOf(actor)
  }

  /** The seen counters of an actor. Empty if the actor was never seen. */
  get(actor: ActorId): Intervals {
    const open = this.open[bucketOf(actor)]?.get(actor)
    if (open !== undefined) return open
    const head = this.packed.maxCounterOf(actor)
    return head === 0 ? intervals.EMPTY : [1, head]
  }

  /** Whether this context has every dot of another one. */
  includes(other: CausalContextView | DotsByActor): boolean {
    for (const [actor, seen] of other) {
      if (!intervals.includes(this.get(actor), seen)) return false
    }
    return true
  }

  /**
   * Yields each actor once, in bucket order and unordered within a bucket. The context must not
   * change during iteration.
   */
  *[Symbol.iterator](): Generator<[ActorId, Intervals], undefined> {
    for (let bucket = 0; bucket < BUCKETS; bucket++) {
      if (this.actorCounts[bucket]! > 0) yield* this.bucket(bucket)
    }
  }

  /** Yields each actor whose id begins with the byte `bucket`, with its seen counters. */
  *bucket(bucket: number): Generator<[ActorId, Intervals], undefined> {
    const open = this.open[bucket]
    const end = this.packed.bucketStartIndex(bucket + 1)
    for (let position = this.packed.bucketStartIndex(bucket); position < end; position++) {
      const actor = this.packed.actorAt(position)
      if (open?.has(actor) !== true) yield [actor, [1, this.packed.maxCounterAt(position)]]
    }
    if (open !== undefined) yield* open
  }
}

/** An immutable copy of a causal context. */
export class CausalContextSnapshot extends CausalContextView {}

export class CausalContext extends CausalContextView {
  readonly #hash: (bytes: Uint8Array) => Uint8Array
  /** The number of actors that have no gaps and wait to be moved to the compact version vector. */
  #gaplessActorCount = 0
  #openBytes = 0
  #gapRanges = 0
  /**
   * The context's hash is updated lazily. For each actor that has changed since the last update,
   * this Map has the old counters, whose hash must be subtracted.
   */
  readonly #lastHashedCounters = new Map<ActorId, Intervals>()
  /** A ring buffer that caches the latest results of `encode`: an actor's dots as bytes and hash. */
  readonly #encodingCache: EncodedActorDots[] = []
  #nextCacheSlot = 0
  readonly #bucketHashSums = new Int32Array(BUCKETS * HASH_WORDS)
  readonly #totalHashSum = new Int32Array(HASH_WORDS)

  /**
   * Creates an empty causal context.
   *
   * @param hash a keyed hash function with a 16-byte result. Replicas that compare their contexts
   * must use the same key.
   */
  constructor(hash: (bytes: Uint8Array) => Uint8Array) {
    super()
    this.#hash = hash
  }

  /** Approximate memory usage. */
  get bytes(): number {
    return PACKED_ACTOR_BYTES * this.packed.actorCount + this.#openBytes
  }

  /** The number of gaps, each of which is a range of unseen dots. */
  get gapRanges(): number {
    return this.#gapRanges
  }

  /** Marks dots of an actor as seen. */
  add(actor: ActorId, seen: Intervals): void {
    if (actor.length !== ACTOR_BYTES || seen.length === 0 || !intervals.isValid(seen)) {
      throw new TypeError(`not dots: ${seen.join()} of an actor of ${actor.length} bytes`)
    }
    this.grow(actor, intervals.union(this.get(actor), seen))
  }

  /** Replaces the seen counters of an actor with `superset`, which must include all current ones. */
  grow(actor: ActorId, superset: Intervals): void {
    const before = this.get(actor)
    const gained = intervals.count(superset) - intervals.count(before)
    invariant(gained >= 0, 'R4 seen-before-removed', 'a dot that was seen is forgotten')
    if (gained === 0) return
    this.#updateCounts(actor, before, superset, gained)
    this.#storeSeenCounters(actor, superset)
    if (!this.#lastHashedCounters.has(actor)) this.#lastHashedCounters.set(actor, before)
    if (this.#lastHashedCounters.size > PENDING_HASHES_MAX) this.#updateHashes()
  }

  /**
   * Removes all dots of the given actors. The version vector `packed` is immutable, so this stores
   * the other actors again. Their hashes are not recomputed, which would hide a flipped bit from
   * `isBucketIntact` (R15 far-range).
   */
  remove(actors: { has(actor: ActorId): boolean }): void {
    this.#updateHashes()
    const all = [...this]
    this.#clearDots()
    for (const [actor, seen] of all) {
      if (actors.has(actor)) {
        this.#addToHashSums(actor, seen, -1)
      } else {
        this.#updateCounts(actor, intervals.EMPTY, seen, intervals.count(seen))
        this.#storeSeenCounters(actor, seen)
      }
    }
  }

  /** Removes all dots, and resets the hashes. */
  clear(): void {
    this.#clearDots()
    this.#lastHashedCounters.clear()
    this.#bucketHashSums.fill(0)
    this.#totalHashSum.fill(0)
  }

  snapshot(): CausalContextSnapshot {
    return new CausalContextSnapshot(this)
  }

  /** The 16-byte hash of the context. Equal sets of dots have equal hashes. */
  hash(): Uint8Array<ArrayBuffer> {
    this.#updateHashes()
    return int32sToBigEndian(this.#totalHashSum)
  }

  /** The concatenated hashes of all buckets of actors. Each is truncated to its first 8 bytes. */
  bucketHashes(): Uint8Array<ArrayBuffer> {
    this.#updateHashes()
    const lanes = this.#bucketHashSums.filter((_, i) => i % HASH_WORDS < BUCKET_HASH_BYTES / 4)
    return int32sToBigEndian(lanes)
  }

  /**
   * Whether the actors of a bucket still have the hash that was summed up as their dots arrived. A
   * flipped bit in memory makes this false.
   */
  isBucketIntact(bucket: number): boolean {
    this.#updateHashes()
    const rest = this.#bucketHashSums.slice(bucket * HASH_WORDS, (bucket + 1) * HASH_WORDS)
    for (const [actor, set] of this.bucket(bucket)) {
      const { hash } = this.encode(actor, set)
      const lanes = new DataView(hash.buffer, hash.byteOffset, hash.byteLength)
      for (let i = 0; i < HASH_WORDS; i++) rest[i]! -= lanes.getInt32(i * 4)
    }
    return rest.every((lane) => lane === 0)
  }

  /**
   * Returns the canonical encoding of an actor's dots, and its keyed hash. The hash of the context
   * is the sum of these hashes.
   */
  encode(actor: ActorId, set: Intervals): EncodedActorDots {
    // A counter that has flipped in memory must miss the cache, or the sums would absorb it (R15 far-range).
    const maxCounter = intervals.maxCounter(set)
    for (const known of this.#encodingCache) {
      if (known.set === set && known.actor === actor && known.maxCounter === maxCounter)
        return known
    }
    const bytes = intervals.encodeIntervals(set)
    const hashed = new Uint8Array(ACTOR_BYTES + bytes.length)
    hashed.set(fromBinaryString(actor))
    hashed.set(bytes, ACTOR_BYTES)
    const encoded = { actor, set, maxCounter, bytes, hash: this.#hash(hashed) }
    if (bytes.length > CACHED_ENCODING_BYTES_MAX) return encoded
    this.#encodingCache[this.#nextCacheSlot] = encoded
    this.#nextCacheSlot = (this.#nextCacheSlot + 1) % ENCODING_CACHE_SIZE
    return encoded
  }

  #clearDots(): void {
    this.open.fill(undefined)
    this.packed = PackedVersionVector.EMPTY
    this.actorCounts.fill(0)
    this.dotCount = this.missingCount = 0
    this.#gaplessActorCount = this.#openBytes = this.#gapRanges = 0
  }

  #updateCounts(actor: ActorId, before: Intervals, after: Intervals, gained: number): void {
    if (before.length === 0) this.actorCounts[bucketOf(actor)]!++
    this.dotCount += gained
    this.#gapRanges += countGapRanges(after) - countGapRanges(before)
    this.missingCount += intervals.maxCounter(after) - intervals.maxCounter(before) - gained
  }

  #storeSeenCounters(actor: ActorId, counters: Intervals): void {
    const bucket = (this.open[bucketOf(actor)] ??= new Map())
    const before = bucket.get(actor)
    if (before !== undefined && hasNoGaps(before)) this.#gaplessActorCount--
    if (hasNoGaps(counters)) this.#gaplessActorCount++
    this.#openBytes +=
      estimateEntryMemoryBytes(counters) -
      (before === undefined ? 0 : estimateEntryMemoryBytes(before))
    bucket.set(actor, counters)
    if (
      this.#gaplessActorCount >
      Math.max(GAPLESS_ACTORS_MAX, this.packed.actorCount * GAPLESS_ACTORS_SHARE)
    )
      this.#packGaplessActors()
  }

  #packGaplessActors(): void {
    const gapless: [ActorId, number][] = []
    for (const bucket of this.open) {
      if (bucket === undefined) continue
      for (const [actor, set] of bucket) {
        if (!hasNoGaps(set)) continue
        gapless.push([actor, intervals.maxCounter(set)])
        bucket.delete(actor)
        this.#openBytes -= estimateEntryMemoryBytes(set)
      }
    }
    gapless.sort(([a], [b]) => (a < b ? -1 : 1))
    this.packed = this.packed.withEntries(gapless)
    this.#gaplessActorCount = 0
  }

  /** Brings the context's hash up to date with the actors that have changed. */
  #updateHashes(): void {
    for (const [actor, before] of this.#lastHashedCounters) {
      this.#addToHashSums(actor, before, -1)
      this.#addToHashSums(actor, this.get(actor), 1)
    }
    this.#lastHashedCounters.clear()
  }

  #addToHashSums(actor: ActorId, set: Intervals, sign: 1 | -1): void {
    if (set.length === 0) return
    const { hash } = this.encode(actor, set)
    const lanes = new DataView(hash.buffer, hash.byteOffset, hash.byteLength)
    const at = bucketOf(actor) * HASH_WORDS
    for (let i = 0; i < HASH_WORDS; i++) {
      this.#bucketHashSums[at + i]! += sign * lanes.getInt32(i * 4)
      this.#totalHashSum[i]! += sign * lanes.getInt32(i * 4)
    }
  }
}

function estimateEntryMemoryBytes(counters: Intervals): number {
  return ACTOR_ENTRY_BYTES + (INTERVAL_BYTES * counters.length) / 2
}

function countGapRanges(counters: Intervals): number {
  return counters.length / 2 - Number(counters[0] === 1)
}

function hasNoGaps(counters: Intervals): boolean {
  return counters.length === 2 && counters[0] === 1
}

/** Serializes 32-bit words as big-endian, the byte order in which they were read from hashes. */
function int32sToBigEndian(lanes: Int32Array): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(lanes.length * 4)
  const view = new DataView(bytes.buffer)
  lanes.forEach((lane, i) => view.setInt32(i * 4, lane))
  return bytes
}

/** A subset of a causal context as sent to peers: intervals by actor. */
export type DotsByActor = ReadonlyMap<ActorId, Intervals>

export function intervalsOfActor(dots: Pick<DotsByActor, 'get'>, actor: ActorId): Intervals {
  return dots.get(actor) ?? intervals.EMPTY
}

export function countDots(dots: DotsByActor): number {
  return [...dots.values()].reduce((sum, set) => sum + intervals.count(set), 0)
}
