/**
 * Decides which pulls may run concurrently. A slow link must not block other peers, and no item
 * should cross it twice (R17 slow-link-isolation).
 *
 * An initiator starts a second pull only when the first has run for a while, and starts it as a
 * probe: it requests only the opening message. That shows whether the two pulls overlap, and
 * measures the round-trip time. A responder on a slow link sends the same dots to one peer at a
 * time, if the other peers can get them from that one.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { PullStep } from '../anti-entropy/pull/pull-step.ts'
import { haveCommonDots, YOUNG_MS } from '../anti-entropy/pull/transfer.ts'
import type { Transfer } from '../anti-entropy/pull/transfer.ts'
import type { Peer } from './peer.ts'

/**
 * A round trip below this limit cannot share a slow link with a running pull, because such a pull
 * keeps about a second of data queued.
 */
const FAST_ROUND_TRIP_MS = 250

/**
 * When a pull may start. `probe`: request only its opening message, and then let `mayContinuePull`
 * decide whether to fetch the data.
 */
export type PullStart = 'now' | 'probe' | 'later'

function otherPulls(peer: Peer, peers: Iterable<Peer>): PullStep[] {
  return [...peers].flatMap((other) => (other === peer ? [] : (other.session?.pull ?? [])))
}

/**
 * Decides when a pull from `peer` may start. `isUrgent`: a caller waits for this replica to catch
 * up with the peer, so receiving a few dots twice is better than a delay.
 */
export function decidePullStart(
  peer: Peer,
  peers: Iterable<Peer>,
  isUrgent: boolean,
  mono: number,
): PullStart {
  const others = otherPulls(peer, peers)
  if (others.length === 0) return 'now'
  // An older release cannot be probed: it sends its chunks without waiting for a request.
  const mayProbe = peer.isOrdered
  if (isUrgent) return mayProbe && others.some((pull) => pull.isSlow(mono)) ? 'probe' : 'now'
  return mayProbe && others.every(({ since }) => mono - since >= YOUNG_MS) ? 'probe' : 'later'
}

/**
 * Whether a pull may fetch its data after its opening message. A pull that wants the same dots as
 * running pulls must overtake them. That is allowed only if its round trip was fast, they are all
 * slow, and none of them is itself overtaking.
 */
export function mayContinuePull(peer: Peer, peers: Iterable<Peer>, mono: number): boolean {
  const pull = peer.session?.pull
  if (pull === undefined) return false
  const same = otherPulls(peer, peers).filter((other) =>
    haveCommonDots(pull.missing, other.missing),
  )
  if (same.length === 0) return true
  pull.overtakes = true
  const isFast = mono - pull.since < FAST_ROUND_TRIP_MS
  return isFast && same.every((other) => other.isSlow(mono) && !other.overtakes)
}

/**
 * Whether an earlier transfer is sending some of the same dots to a neighbour of `peer`, from which
 * `peer` can pull them.
 */
export function isBeingSentToNeighbour(
  peer: Peer,
  peers: Iterable<Peer>,
  transfer: Transfer,
): boolean {
  return [...peers].some((other) => {
    const earlier = other === peer ? undefined : other.answerer.transfer
    if (earlier === undefined || other.hello === undefined) return false
    const isEarlier =
      earlier.since < transfer.since || (earlier.since === transfer.since && earlier.isInFlight)
    return (
      isEarlier &&
      peer.neighbours.has(other.hello.nonce) &&
      haveCommonDots(earlier.dots, transfer.dots)
    )
  })
}
