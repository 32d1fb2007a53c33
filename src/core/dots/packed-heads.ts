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

const WORDS = ACTOR_BYTES / 4

export class PackedHeads {
  static readonly EMPTY = new PackedHeads(new Uint32Array(0), new Float64Array(0))

  readonly #ids: Uint32Array
  readonly #heads: Float64Array
  /** The index of each bucket's first actor, plus a sentinel for the end of the last bucket. */
  readonly #starts = new Uint32Array(BUCKETS + 1)

  private constructor(ids: Uint32Array, heads: Float64Array) {
    this.#ids = ids
    this.#heads = heads
    let bucket = 0
    for (let i = 0; i < heads.length; i++) {
      const own = ids[i * WORDS]! >>> 24
      while (bucket < own) this.#starts[++bucket] = i
    }
    this.#starts.fill(heads.length, bucket + 1)
  }

  get size(): number {
    return this.#heads.length
  }

  /** The index of a bucket's first actor. The bucket ends where `bucket + 1` begins. */
  start(bucket: number): number {
    return this.#starts[bucket]!
  }

  actorAt(position: number): ActorId {
    const at = position * WORDS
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

  headAt(position: number): number {
    return this.#heads[position]!
  }

  /** The highest counter of an actor; 0 if the actor is not in this version vector. */
  headOf(actor: ActorId): number {
    const position = this.#binarySearch(actor)
    return position < 0 ? 0 : this.#heads[position]!
  }

  /**
   * Returns a copy of this version vector with the given entries inserted or replaced. `updates`
   * must be sorted by actor.
   */
  with(updates: readonly (readonly [ActorId, number])[]): PackedHeads {
    const positions = updates.map(([actor]) => this.#binarySearch(actor))
    const size = this.size + positions.filter((position) => position < 0).length
    const ids = new Uint32Array(size * WORDS)
    const heads = new Float64Array(size)
    let read = 0
    let written = 0
    const copyUpTo = (end: number): void => {
      ids.set(this.#ids.subarray(read * WORDS, end * WORDS), written * WORDS)
      heads.set(this.#heads.subarray(read, end), written)
      written += end - read
      read = end
    }
    updates.forEach(([actor, head], i) => {
      const position = positions[i]!
      copyUpTo(position < 0 ? ~position : position)
      for (let w = 0; w < WORDS; w++) ids[written * WORDS + w] = actorIdWord(actor, w)
      heads[written++] = head
      if (position >= 0) read++
    })
    copyUpTo(this.size)
    return new PackedHeads(ids, heads)
  }

  /** Returns the actor's index, or the bitwise complement of its insertion point. */
  #binarySearch(actor: ActorId): number {
    const ids = this.#ids
    const a = actorIdWord(actor, 0)
    const b = actorIdWord(actor, 1)
    const c = actorIdWord(actor, 2)
    const d = actorIdWord(actor, 3)
    let low = this.#starts[a >>> 24]!
    let high = this.#starts[(a >>> 24) + 1]!
    while (low < high) {
      const middle = (low + high) >>> 1
      const at = middle * WORDS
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
function actorIdWord(actor: ActorId, word: number): number {
  const at = word * 4
  return (
    ((actor.charCodeAt(at) << 24) |
      (actor.charCodeAt(at + 1) << 16) |
      (actor.charCodeAt(at + 2) << 8) |
      actor.charCodeAt(at + 3)) >>>
    0
  )
}
