/**
 * Prunes links when there are more than necessary; `neighbourhood.ts` says which.
 *
 * Neighbours relay nothing between two daemons that they know to be linked, and no anti-entropy brings a lost Pub/Sub message.
 * So a link is drained before it is closed: both ends leave it off their lists of neighbours while it still carries gossip.
 */
import { selectLinksToPrune } from './policy/neighbourhood.ts'
import type { Running, TransportHost } from './running.ts'
import type { PeerId } from './transport.ts'

/** The peers of pruned links are notified, so that they drain them too, and connect to others for a while. */
export function pruneSurplusLinks(host: TransportHost, running: Running): void {
  const { self, tuning, counters } = host
  const { members } = host.options
  const links = [...running.links.entries()]
  // Until those have ended, the member list has paths that will be gone.
  if (links.some(([, link]) => link.isDraining)) return
  const views = links.map(([peer, { establishedAt: upAt }]) => ({
    peer,
    upAt,
    links: running.exchange.linkCountOf(peer),
    isAdvertised: members?.isLinkAdvertised?.(peer) === true,
  }))
  const bounds = { wanted: tuning.linksWanted, max: tuning.linksMax, graceMs: tuning.linkGraceMs }
  const cutsOff = (peers: readonly PeerId[]): boolean => members?.isCutSet?.(peers) === true
  const pruned = selectLinksToPrune(self, views, bounds, performance.now(), Math.random, cutsOff)
  for (const peer of pruned) {
    counters.linksGivenUp++
    void running.exchangeSchedule.sendPeerListTo(peer, true)
    drainLink(host, peer)
  }
}

/** Both ends call this when one of them has decided to prune their link. */
export function drainLink(host: TransportHost, peer: PeerId): void {
  const running = host.running()
  if (running === undefined) return
  const { links, targets, handlers } = running
  targets.onLinkPruned(peer)
  host.dialFailures.recordSurplusLinkClosed(peer)
  const link = links.linkTo(peer)
  if (link === undefined || link.isDraining) return
  link.isDraining = true
  host.guard('suspect', () => handlers.suspect?.(peer, true))
  host.channels.onLinkDraining(peer)
  setTimeout(() => {
    if (links.linkTo(peer) === link) links.disconnect(peer, 'there are enough links')
  }, host.tuning.pruneDrainMs).unref()
}
