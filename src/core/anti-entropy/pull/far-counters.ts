/**
 * Proves that a counter far beyond the initiator's is no flipped bit (R15 far-range). The responder
 * checks its context against its checksum, and sends the hash of the actor's dots with them. If the
 * check fails, it sends an empty proof.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { sameBytes } from '../../dots/bytes.ts'
import type { ActorId } from '../../dots/bytes.ts'
import { encodeContext } from '../../dots/codec.ts'
import { bucketOf, intervalsOfActor } from '../../dots/context.ts'
import type { CausalContext, DotsByActor } from '../../dots/context.ts'
import { PLAUSIBLE_JUMP_MAX } from '../../dots/dot.ts'
import { maxCounter } from '../../dots/intervals.ts'
import type { Intervals } from '../../dots/intervals.ts'
import type { ActorIntervals } from '../../wire/messages.ts'

const PROOF_BYTES = 8

function proofOf(context: CausalContext, actor: ActorId, dots: Intervals): Uint8Array<ArrayBuffer> {
  return Uint8Array.from(context.encode(actor, dots).hash.subarray(0, PROOF_BYTES))
}

/** Encodes `reported`, which are dots of the responder's `context` or of an earlier snapshot of it. */
export function encodeWithProofs(
  context: CausalContext,
  reported: DotsByActor,
  theirs: Pick<DotsByActor, 'get'>,
): ActorIntervals[] {
  const isIntactByBucket = new Map<number, boolean>()
  const entries = encodeContext(reported)
  let at = 0
  for (const [actor, dots] of reported) {
    const entry = entries[at++]!
    const counter = maxCounter(dots)
    if (counter <= maxCounter(intervalsOfActor(theirs, actor)) + PLAUSIBLE_JUMP_MAX) continue
    const bucket = bucketOf(actor)
    if (!isIntactByBucket.has(bucket)) isIntactByBucket.set(bucket, context.isBucketIntact(bucket))
    const isIntact = isIntactByBucket.get(bucket)! && counter <= maxCounter(context.get(actor))
    entry.proof = isIntact ? proofOf(context, actor, dots) : new Uint8Array(0)
  }
  return entries
}

export function isProven(
  context: CausalContext,
  actor: ActorId,
  dots: Intervals,
  { proof }: ActorIntervals,
): boolean {
  return proof !== undefined && sameBytes(proof, proofOf(context, actor, dots))
}
