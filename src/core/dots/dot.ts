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
