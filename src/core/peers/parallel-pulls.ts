/**
 * Which pulls may run side by side. A slow link must hold up no other peer, and no item should cross it twice (R17).
 *
 * As an asker, a replica begins a second pull only when the first has lasted for a moment. It asks for the opening alone. That
 * shows whether the two pulls overlap, and how long a round trip takes. As an answerer on a slow link, it sends the same dots to one
 * peer at a time, if the others can get them from that one.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { PullStep } from '../anti-entropy/pull/pull-step.ts'
import { overlap, YOUNG_MS } from '../anti-entropy/pull/transfer.ts'
import type { Transfer } from '../anti-entropy/pull/transfer.ts'
import type { Peer } from './peer.ts'

/** A slow link that carries a pull has a queue of about a second. So a quicker round trip went another way. */
const FAST_ROUND_TRIP_MS = 250

/** `probe`: ask for the opening alone, and then call `mayContinue`. */
export type PullStart = 'now' | 'probe' | 'later'

function othersOf(peer: Peer, peers: Iterable<Peer>): PullStep[] {
  return [...peers].flatMap((other) => (other === peer ? [] : (other.session?.pull ?? [])))
}

/** `isUrgent`: somebody waits for a proof, and getting a few dots twice costs less than waiting. */
export function pullStart(
  peer: Peer,
  peers: Iterable<Peer>,
  isUrgent: boolean,
  mono: number,
): PullStart {
  const others = othersOf(peer, peers)
  if (others.length === 0) return 'now'
  // An older release sends its chunks unasked.
  const mayProbe = peer.isOrdered
  if (isUrgent) return mayProbe && others.some((pull) => pull.isSlow(mono)) ? 'probe' : 'now'
  return mayProbe && others.every(({ since }) => mono - since >= YOUNG_MS) ? 'probe' : 'later'
}

/** After the opening of a probe. One fast pull may overtake slow ones. */
export function mayContinue(peer: Peer, peers: Iterable<Peer>, mono: number): boolean {
  const pull = peer.session?.pull
  if (pull === undefined) return false
  const same = othersOf(peer, peers).filter((other) => overlap(pull.missing, other.missing))
  if (same.length === 0) return true
  pull.overtakes = true
  const isFast = mono - pull.since < FAST_ROUND_TRIP_MS
  return isFast && same.every((other) => other.isSlow(mono) && !other.overtakes)
}

/** Whether an earlier transfer takes some of the same dots to a peer from which this one can get them. */
export function isSentToNeighbour(peer: Peer, peers: Iterable<Peer>, transfer: Transfer): boolean {
  return [...peers].some((other) => {
    const earlier = other === peer ? undefined : other.answerer.transfer
    if (earlier === undefined || other.hello === undefined) return false
    const isEarlier =
      earlier.since < transfer.since || (earlier.since === transfer.since && earlier.isInFlight)
    return (
      isEarlier && peer.neighbours.has(other.hello.nonce) && overlap(earlier.dots, transfer.dots)
    )
  })
}
