/**
 * The overlay topology: chooses the peers with which a peer keeps links.
 *
 * In a fleet of up to `wanted` + 1 peers, all are linked with each other. In a larger fleet each peer keeps
 *
 * - *ring links*: all peers stand on a circle, ordered by the hash of their ids. Each is linked with the next two on either
 *   side. While these links exist, the mesh is connected, whatever the other links are: one can walk around the circle.
 *   There are two on each side, so that the circle stays closed when single peers disappear. Ring links are dialled before
 *   all others, and never pruned.
 * - *random links* with others, up to `wanted` in total. They keep the paths through the mesh short, and very probably keep
 *   it connected while the ring is still being found. They are random because every other rule (the nearest, the longest
 *   known, the first) would choose the same peers for many, and the fleet would form islands and hubs.
 *
 * A peer with `wanted` links dials only members that no path reaches (`search.ts`), and occasionally a random one
 * (*exploring*), so that halves that were apart for long get more than one link. A peer with more than `max` links
 * prunes random ones, a few at a time. Between `wanted` and `max` it does nothing, so that links do not come and go. It
 * does not prune peers that have few links themselves, that have not reported yet how many, or that connected only now: a
 * new peer must first learn from it which others there are. Nor does it prune the only path to a member.
 *
 * Everything here is a function of its arguments. The dial loop and the transport carry out the result.
 */
import { createHash } from 'node:crypto'
import type { PeerId } from '../transport.ts'

/** A peer links with this many ring neighbours on each side. */
const RING_LINKS_PER_SIDE = 2
/**
 * How many links are pruned at a time. The link counts that peers have reported may be outdated, and several peers may
 * prune their links with the same one.
 */
const PRUNED_AT_ONCE_MAX = 2
/** A peer with at most this share of the wanted links is not pruned. */
const UNPRUNED_LINK_SHARE = 2 / 3

const POSITION_BYTES = 6
const CIRCLE = 2 ** (8 * POSITION_BYTES)
/** This many ring positions are cached, which is more than an address book has peers. */
const POSITIONS_KEPT_MAX = 4096

const positions = new Map<PeerId, number>()

function ringPosition(peer: PeerId): number {
  let position = positions.get(peer)
  if (position === undefined) {
    const hash = createHash('sha256').update('hearsay ring\0').update(peer).digest()
    position = hash.readUIntBE(0, POSITION_BYTES)
    if (positions.size >= POSITIONS_KEPT_MAX) positions.clear()
    positions.set(peer, position)
  }
  return position
}

/** The peers next to `self` on the circle, on both sides. */
export function ringNeighbours(self: PeerId, peers: Iterable<PeerId>): Set<PeerId> {
  const from = ringPosition(self)
  const around = [...new Set(peers)]
    .filter((peer) => peer !== self)
    .map((peer) => ({ peer, distance: (ringPosition(peer) - from + CIRCLE) % CIRCLE }))
    .sort((a, b) => a.distance - b.distance)
    .map(({ peer }) => peer)
  return new Set([
    ...around.slice(0, RING_LINKS_PER_SIDE),
    ...around.slice(Math.max(0, around.length - RING_LINKS_PER_SIDE)),
  ])
}

export interface DialCandidates {
  self: PeerId
  /** Peers that are linked, or being dialled. */
  linked: ReadonlySet<PeerId>
  /** The other known peers that were not found dead recently. */
  likely: readonly PeerId[]
  /** Known peers that did not answer recently. */
  unlikely: readonly PeerId[]
}

/** The peers to dial, the most urgent first. Those on the ring are always dialled, the others only while links are missing. */
export function selectPeersToDial(
  candidates: DialCandidates,
  random: () => number,
): { hashRingPeers: PeerId[]; randomPeers: PeerId[] } {
  const { self, linked, likely, unlikely } = candidates
  const hashRingPeers = ringNeighbours(self, [...linked, ...likely])
  const randomPeers = likely.filter((peer) => !hashRingPeers.has(peer))
  return {
    hashRingPeers: likely.filter((peer) => hashRingPeers.has(peer)),
    randomPeers: [...shuffled(randomPeers, random), ...shuffled(unlikely, random)],
  }
}

export interface LinkView {
  peer: PeerId
  /** When the link came up, by the monotonic clock. */
  upAt: number
  /** How many links the peer has, by its last report; absent without a report. */
  links: number | undefined
  /** Whether the link is advertised to the fleet, which computes reachability from it. Such a link is pruned last. */
  isAdvertised?: boolean
}

export interface LinkBounds {
  wanted: number
  max: number
  /** A younger link is not pruned: in this time a new peer learns of others and dials them. */
  graceMs: number
}

/** Which links to prune now. None, unless there are more than `max`. */
export function selectLinksToPrune(
  self: PeerId,
  links: readonly LinkView[],
  bounds: LinkBounds,
  now: number,
  random: () => number,
  cutsOff: (peers: readonly PeerId[]) => boolean = () => false,
): PeerId[] {
  if (links.length <= bounds.max) return []
  const few = Math.ceil(bounds.wanted * UNPRUNED_LINK_SHARE)
  const ring = ringNeighbours(
    self,
    links.map(({ peer }) => peer),
  )
  const free = links
    .filter(({ peer, upAt }) => !ring.has(peer) && now - upAt >= bounds.graceMs)
    .filter((link) => link.links !== undefined && link.links > few)
  const advertisedLast = shuffled(free, random).sort(
    (a, b) => Number(a.isAdvertised === true) - Number(b.isAdvertised === true),
  )
  const pruned: PeerId[] = []
  for (const { peer } of advertisedLast) {
    if (!cutsOff([...pruned, peer])) pruned.push(peer)
    if (pruned.length === PRUNED_AT_ONCE_MAX) break
  }
  return pruned
}

export function shuffled<T>(all: readonly T[], random: () => number): T[] {
  const result = [...all]
  for (let last = result.length - 1; last > 0; last--) {
    const other = Math.floor(random() * (last + 1))
    ;[result[last], result[other]] = [result[other]!, result[last]!]
  }
  return result
}
