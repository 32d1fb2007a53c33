/** The id of one mutation: the actor that made it, and its sequence number. */
import type { ActorId } from './bytes.ts'

export const ACTOR_BYTES = 16
/** The end of an actor id, which names its daemon. */
export const PEER_BYTES = 8

export interface Dot {
  actor: ActorId
  counter: number
}

export function isCounter(counter: number): boolean {
  return Number.isSafeInteger(counter) && counter > 0
}

/** A copy of an item's dot, which does not keep the item in memory. */
export function dotOf({ actor, counter }: Dot): Dot {
  return { actor, counter }
}

/** The hash of the peer id of an actor's daemon. */
export function peerOf(actor: ActorId): string {
  return actor.slice(-PEER_BYTES)
}
