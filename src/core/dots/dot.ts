/** The id of one mutation: the actor that made it, and its sequence number. */
import type { ActorId } from './bytes.ts'

export const ACTOR_BYTES = 16
/** Length of the actor id's suffix that identifies its daemon. */
export const PEER_HASH_BYTES = 8

export interface Dot {
  actor: ActorId
  counter: number
}

export function isValidCounter(counter: number): boolean {
  return Number.isSafeInteger(counter) && counter > 0
}

/** Copies an item's dot, so that keeping the dot does not retain the item. */
export function copyDot({ actor, counter }: Dot): Dot {
  return { actor, counter }
}

/** The hash of the peer id of the daemon that ran this actor. */
export function peerHashOfActor(actor: ActorId): string {
  return actor.slice(-PEER_HASH_BYTES)
}

/**
 * A peer's range of removed dots is suspect if it ends more than this far above the highest counter
 * known for its actor. A real jump this large is rare: every item raises the known counter, so it
 * takes a million consecutive mutations that left no item. A flipped bit easily fakes such a jump.
 */
export const PLAUSIBLE_JUMP_MAX = 2 ** 20
