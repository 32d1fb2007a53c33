/** What the engines of a member know of its connected leaves. */
import { leavesWithExpiredArrivals } from '../../api/map-health.ts'
import type { PeerId } from '../../net/transport.ts'
import type { HostedMap } from '../maps/hosted-map.ts'

/** Changes that are in flight for a shorter time are no backlog. */
const BACKLOG_AFTER_MS = 5_000

/** Summed over the maps of one leaf. */
export interface Replication {
  release?: string | undefined
  /** `at`: wall clock of the comparison that has measured it. */
  clock?: { offsetMs: number; at: number }
  backlog: { up: number; down: number }
  /** Whether each of its maps has been compared on this link. Until then `backlog` is too low. */
  isCompared: boolean
  arrivedExpired: number
}

export function replicationStatusByLeaf(maps: readonly HostedMap[]): Map<PeerId, Replication> {
  const all = new Map<PeerId, Replication>()
  const of = (leaf: PeerId): Replication => {
    const one = all.get(leaf) ?? {
      backlog: { up: 0, down: 0 },
      isCompared: true,
      arrivedExpired: 0,
    }
    all.set(leaf, one)
    return one
  }
  for (const map of maps) {
    const writers = map.peers().filter(({ role }) => role === 'writer')
    const states = writers.length > 0 ? map.driver.peers() : undefined
    for (const { peer, clockOffsetMs: offsetMs, lastDigest, ...lag } of writers) {
      const leaf = of(peer)
      leaf.release = states?.get(peer)?.hello?.release
      if (
        offsetMs !== undefined &&
        lastDigest !== undefined &&
        lastDigest.at > (leaf.clock?.at ?? 0)
      )
        leaf.clock = { offsetMs, at: lastDigest.at }
      leaf.isCompared &&= lastDigest !== undefined
      if ((lag.behindMs ?? 0) >= BACKLOG_AFTER_MS) leaf.backlog.up += lag.dotsBehind ?? 0
      if ((lag.aheadMs ?? 0) >= BACKLOG_AFTER_MS) leaf.backlog.down += lag.dotsAhead ?? 0
    }
    for (const { peer, release, dotsBehind } of map.driver.view.readers()) {
      const leaf = of(peer)
      leaf.release = release
      leaf.isCompared &&= dotsBehind !== undefined
      leaf.backlog.down += dotsBehind ?? 0
    }
    for (const { writer, count } of leavesWithExpiredArrivals(
      map.expiredWritesStatus(),
      Date.now(),
    ))
      of(writer).arrivedExpired += count
  }
  return all
}
