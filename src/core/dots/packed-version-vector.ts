/**
 * A compact, immutable version vector, sorted by actor. It is for actors whose seen counters run
 * from 1 without a gap. Each takes 24 bytes: the id as four 32-bit words, and the highest counter
 * as a double. A million such actors must fit in memory, and a Map would take five times as much.
 */
import type { ActorId } from './bytes.ts'
import { ACTOR_BYTES } from './dot.ts'

export const BUCKETS = 256

/** Actors are partitioned into buckets, so that replicas can compare a large context in parts. */
export function bucketOf(actor: ActorId): number {
  return actor.charCodeAt(0)
}

const WORDS_PER_ID = ACTOR_BYTES / 4

export class PackedVersionVector {
  static readonly EMPTY = new PackedVersionVector(new Uint32Array(0), new Float64Array(0))

  readonly #ids: Uint32Array
  readonly #maxCounters: Float64Array
  /** The index of each bucket's first actor, plus a sentinel for the end of the last bucket. */
  readonly #bucketStarts = new Uint32Array(BUCKETS + 1)

  private constructor(ids: Uint32Array, maxCounters: Float64Array) {
    this.#ids = ids
    this.#maxCounters = maxCounters
    let bucket = 0
    for (let i = 0; i < maxCounters.length; i++) {
      const actorBucket = ids[i * WORDS_PER_ID]! >>> 24
      while (bucket < actorBucket) this.#bucketStarts[++bucket] = i
    }
    this.#bucketStarts.fill(maxCounters.length, bucket + 1)
  }

  get actorCount(): number {
    return this.#maxCounters.length
  }

  /** The index of a bucket's first actor. The bucket ends where `bucket + 1` begins. */
  bucketStartIndex(bucket: number): number {
    return this.#bucketStarts[bucket]!
  }

  actorAt(index: number): ActorId {
    const at = index * WORDS_PER_ID
    const a = this.#ids[at]!
    const b = this.#ids[at + 1]!
    const c = this.#ids[at + 2]!
    const d = this.#ids[at + 3]!
    return String.fromCharCode(
      a >>> 24,
      (a >>> 16) & 255,
      (a >>> 8) & 255,
      a & 255,
      b >>> 24,
      (b >>> 16) & 255,
      (b >>> 8) & 255,
      b & 255,
      c >>> 24,
      (c >>> 16) & 255,
      (c >>> 8) & 255,
      c & 255,
      d >>> 24,
      (d >>> 16) & 255,
      (d >>> 8) & 255,
      d & 255,
    )
  }

  maxCounterAt(index: number): number {
    return this.#maxCounters[index]!
  }

  /** The highest counter of an actor; 0 if the actor is not in this version vector. */
  maxCounterOf(actor: ActorId): number {
    const index = this.#binarySearch(actor)
    return index < 0 ? 0 : this.#maxCounters[index]!
  }

  /**
   * Returns a copy of this version vector with the given entries inserted or replaced. `updates`
   * must be sorted by actor.
   */
  withEntries(updates: readonly (readonly [ActorId, number])[]): PackedVersionVector {
    const positions = updates.map(([actor]) => this.#binarySearch(actor))
    const size = this.actorCount + positions.filter((position) => position < 0).length
    const ids = new Uint32Array(size * WORDS_PER_ID)
    const maxCounters = new Float64Array(size)
    let read = 0
    let written = 0
    const copyUpTo = (end: number): void => {
      ids.set(this.#ids.subarray(read * WORDS_PER_ID, end * WORDS_PER_ID), written * WORDS_PER_ID)
      maxCounters.set(this.#maxCounters.subarray(read, end), written)
      written += end - read
      read = end
    }
    updates.forEach(([actor, maxCounter], i) => {
      const position = positions[i]!
      copyUpTo(position < 0 ? ~position : position)
      for (let w = 0; w < WORDS_PER_ID; w++)
        ids[written * WORDS_PER_ID + w] = readActorIdUint32(actor, w)
      maxCounters[written++] = maxCounter
      if (position >= 0) read++
    })
    copyUpTo(this.actorCount)
    return new PackedVersionVector(ids, maxCounters)
  }

  /** Returns the actor's index, or the bitwise complement of its insertion point. */
  #binarySearch(actor: ActorId): number {
    const ids = this.#ids
    const a = readActorIdUint32(actor, 0)
    const b = readActorIdUint32(actor, 1)
    const c = readActorIdUint32(actor, 2)
    const d = readActorIdUint32(actor, 3)
    let low = this.#bucketStarts[a >>> 24]!
    let high = this.#bucketStarts[(a >>> 24) + 1]!
    while (low < high) {
      const middle = (low + high) >>> 1
      const at = middle * WORDS_PER_ID
      const order = ids[at]! - a || ids[at + 1]! - b || ids[at + 2]! - c || ids[at + 3]! - d
      if (order === 0) return middle
      if (order < 0) low = middle + 1
      else high = middle
    }
    return ~low
  }
}

/**
 * Reads one of the four 32-bit words of an actor id. Big-endian, so that ids sort by words as they
 * do by bytes.
 */
function readActorIdUint32(actor: ActorId, wordIndex: number): number {
  const at = wordIndex * 4
  return (
    ((actor.charCodeAt(at) << 24) |
      (actor.charCodeAt(at + 1) << 16) |
      (actor.charCodeAt(at + 2) << 8) |
      actor.charCodeAt(at + 3)) >>>
    0
  )
}
