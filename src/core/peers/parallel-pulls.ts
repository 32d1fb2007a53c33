/**
 * Decides which pulls may run concurrently. A slow link must not block other peers, and no item
 * should cross a slow link twice (R17 slow-link-isolation).
 *
 * An initiator starts a second pull only after the first has run for a while. The second pull
 * starts as a probe: it requests only the list of missing dots, and no items yet. The response
 * shows whether the two pulls overlap, and measures the round-trip time.
 *
 * A responder with little bandwidth avoids sending the same dots to two peers at once. If the two
 * peers are connected to each other, the second can pull from the first instead.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { PullPhase } from '../anti-entropy/pull/pull-phase.ts'
import { haveCommonDots, SLOW_PULL_AGE_MIN_MS } from '../anti-entropy/pull/outgoing-transfer.ts'
import type { OutgoingTransfer } from '../anti-entropy/pull/outgoing-transfer.ts'
import type { Peer } from './peer.ts'

/**
 * A peer whose round trip is shorter than this does not share a bottleneck with a running pull.
 * That pull keeps about a second of data queued at its bottleneck, which would delay the response.
 */
const FAST_ROUND_TRIP_MS = 250

/**
 * The decision on starting a pull.
 * - `now`: start the pull.
 * - `probe`: ask only which dots are missing. The session calls `mayContinuePull` with the answer,
 *   to decide whether to fetch the items.
 * - `later`: postpone the pull.
 */
export type PullStart = 'now' | 'probe' | 'later'

function activePullsFromOtherPeers(peer: Peer, peers: Iterable<Peer>): PullPhase[] {
  return [...peers].flatMap((other) => (other === peer ? [] : (other.session?.activePull ?? [])))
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
  const others = activePullsFromOtherPeers(peer, peers)
  if (others.length === 0) return 'now'
  // A probe asks only which dots are missing, without fetching their items.
  if (isUrgent) return others.some((pull) => pull.isSlow(mono)) ? 'probe' : 'now'
  return others.every(({ startedAt: since }) => mono - since >= SLOW_PULL_AGE_MIN_MS)
    ? 'probe'
    : 'later'
}

/**
 * Whether a pull may fetch items, now that its missing dots are known. If other pulls are fetching
 * some of the same dots, all of these must hold:
 * - This pull's peer responded quickly.
 * - The other pulls are slow.
 * - None of the other pulls is itself a duplicate of a slower pull.
 */
export function mayContinuePull(peer: Peer, peers: Iterable<Peer>, mono: number): boolean {
  const pull = peer.session?.activePull
  if (pull === undefined) return false
  const overlapping = activePullsFromOtherPeers(peer, peers).filter((other) =>
    haveCommonDots(pull.missingDots, other.missingDots),
  )
  if (overlapping.length === 0) return true
  pull.duplicatesSlowerPull = true
  const isFast = mono - pull.startedAt < FAST_ROUND_TRIP_MS
  return isFast && overlapping.every((other) => other.isSlow(mono) && !other.duplicatesSlowerPull)
}

/**
 * Whether this daemon is already sending some of the dots of `transfer` to a neighbour of
 * `requester`. If so, `requester` can pull those dots from that neighbour instead.
 */
export function isNeighbourPullingSameDots(
  requester: Peer,
  peers: Iterable<Peer>,
  transfer: OutgoingTransfer,
): boolean {
  return [...peers].some((other) => {
    const earlier = other === requester ? undefined : other.responder.activeTransfer
    if (earlier === undefined || other.hello === undefined) return false
    const isEarlier =
      earlier.startedAt < transfer.startedAt ||
      (earlier.startedAt === transfer.startedAt && earlier.hasUnackedBytes)
    return (
      isEarlier &&
      requester.neighbourNonces.has(other.hello.nonce) &&
      haveCommonDots(earlier.dots, transfer.dots)
    )
  })
}
