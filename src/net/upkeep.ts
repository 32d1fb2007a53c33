/** Periodic maintenance of a running transport. */
import { peerIdFromString } from '@libp2p/peer-id'
import { LATE_MS } from './deadlines.ts'
import { sweepPeerStore } from './node.ts'
import type { Running, TransportHost } from './running.ts'
import { pruneSurplusLinks } from './surplus-links.ts'

export class TransportMaintenance {
  readonly #host: TransportHost
  readonly #running: Running
  readonly #timers: readonly NodeJS.Timeout[]
  /** Monotonic time of the last check of the gossip streams. */
  #watchedAt = performance.now()

  constructor(host: TransportHost, running: Running) {
    const { tuning } = host
    this.#host = host
    this.#running = running
    this.#timers = [
      setInterval(() => this.#reopenClosedGossipStreams(), tuning.watchdogIntervalMs),
      setInterval(() => void this.#expireStalePeers(), tuning.sweepIntervalMs),
      setInterval(() => running.exchangeSchedule.broadcastPeerList(), tuning.exchangeIntervalMs),
      setInterval(() => pruneSurplusLinks(host, running), tuning.surplusIntervalMs),
    ]
  }

  stop(): void {
    for (const timer of this.#timers) clearInterval(timer)
  }

  #reopenClosedGossipStreams(): void {
    const { tuning, counters, log } = this.#host
    const { node, links, gossip } = this.#running
    const now = performance.now()
    const isLate = now - this.#watchedAt > tuning.watchdogIntervalMs + LATE_MS
    this.#watchedAt = now
    // gossipsub opens its streams a moment after the link.
    const settled = now - tuning.watchdogIntervalMs
    const linked = new Map(
      [...links.entries()]
        .filter(([, { establishedAt: upAt }]) => upAt <= settled)
        .map(([peer]) => [peer, node.getConnections(peerIdFromString(peer))]),
    )
    const { reopened, peersToReconnect } = gossip.repairClosedStreams(linked, isLate)
    counters.gossipStreamsReopened += reopened
    for (const peer of peersToReconnect) {
      counters.gossipStreamsReopened++
      log.warn({ peer }, 'gossip stream stays closed; connecting again')
      links.disconnect(peer, 'its gossip stream stayed closed')
    }
  }

  async #expireStalePeers(): Promise<void> {
    const { node, book, links } = this.#running
    const { members } = this.#host.options
    book.expire(
      performance.now(),
      (peer) => links.isUp(peer) || members?.isReachable(peer) === true,
      (peer) => members?.isExpected?.(peer) === true,
    )
    try {
      await sweepPeerStore(node)
    } catch (error) {
      this.#host.log.debug({ err: error }, 'peer store not swept')
    }
  }
}
