/**
 * Narrows a differing bucket of actors, so that a pull does not list all the actors of an old map.
 *
 * The responder splits a large bucket by the second byte of the actor ids, and sends a hash for each
 * sub-bucket. The initiator lists only the actors of the sub-buckets that differ. The responder
 * takes the others from its own context, and so has the whole bucket.
 */
import type { ActorId } from '../../dots/bytes.ts'
import type { CausalContext, CausalContextSnapshot } from '../../dots/context.ts'
import type { Intervals } from '../../dots/intervals.ts'

const HASH_BYTES = 8
/** An actor takes about three times the bytes of a hash, so this balances the two lists. */
const ACTOR_BYTES_PER_HASH_BYTE = 3
/** The index of a sub-bucket is one byte. */
const SUB_BUCKETS_MAX = 256

export function countSubBuckets(actorCount: number): number {
  return Math.min(SUB_BUCKETS_MAX, Math.ceil(Math.sqrt(ACTOR_BYTES_PER_HASH_BYTE * actorCount)))
}

export function subBucketOf(actor: ActorId, count: number): number {
  return actor.charCodeAt(1) % count
}

/** The concatenated hashes of the sub-buckets. Each is the XOR of the truncated hashes of its actors. */
export function hashSubBuckets(
  hasher: CausalContext,
  actors: Iterable<[ActorId, Intervals]>,
  count: number,
): Uint8Array<ArrayBuffer> {
  const hashes = new Uint8Array(count * HASH_BYTES)
  for (const [actor, dots] of actors) {
    const { hash } = hasher.encode(actor, dots)
    const start = subBucketOf(actor, count) * HASH_BYTES
    for (let at = 0; at < HASH_BYTES; at++) hashes[start + at]! ^= hash[at]!
  }
  return hashes
}

export function isValidSubBucketHashes({ length }: Uint8Array): boolean {
  return length % HASH_BYTES === 0 && length <= SUB_BUCKETS_MAX * HASH_BYTES
}

/** Compares a bucket of `context` with the responder's hashes. Returns the differing sub-buckets, and their actors. */
export function narrowBucket(
  hasher: CausalContext,
  context: CausalContextSnapshot,
  bucket: number,
  theirs: Uint8Array,
): { differing: Uint8Array<ArrayBuffer>; actors: [ActorId, Intervals][] } {
  const actors = [...context.bucket(bucket)]
  const count = theirs.length / HASH_BYTES
  if (count === 0) return { differing: new Uint8Array(0), actors }
  const differing = new Set<number>()
  hashSubBuckets(hasher, actors, count).forEach((byte, at) => {
    if (byte !== theirs[at]) differing.add(Math.floor(at / HASH_BYTES))
  })
  return {
    differing: Uint8Array.from(differing),
    actors: actors.filter(([actor]) => differing.has(subBucketOf(actor, count))),
  }
}
