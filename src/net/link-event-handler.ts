/** What the other parts do, and which handlers are called, when a connection or a link changes. */
import type { Connection, IdentifyResult } from '@libp2p/interface'
import { describeOutdated, UPGRADE_STEP } from '../api/releases.ts'
import { REFUSED_RETRY_MS } from '../core/peers/peer.ts'
import { isOutdatedLinkOffer } from './link/link.ts'
import { dialableAddressesOf } from './libp2p/identify.ts'
import type { LinksEvents } from './link/links.ts'
import type { TransportHost } from './running.ts'
import type { PeerId, TransportHandlers } from './transport.ts'

export class LinkEventHandler implements LinksEvents {
  readonly #host: TransportHost
  readonly #handlers: TransportHandlers

  constructor(host: TransportHost, handlers: TransportHandlers) {
    this.#host = host
    this.#handlers = handlers
  }

  onConnectionOpened(connection: Connection): void {
    const { gate } = this.#host
    if (gate.admitsConnection(connection))
      this.#host.running()?.links.onConnectionOpened(connection)
    else connection.abort(new Error('it is no longer admitted'))
  }

  onIdentified(answer: IdentifyResult): void {
    const running = this.#host.running()
    const { met, reported } = dialableAddressesOf(answer)
    running?.book.markSeen(answer.peerId.toString(), met, reported)
    // Only now can its address be advertised.
    running?.exchangeSchedule.broadcastPeerListSoon()
    if (isOutdatedLinkOffer(answer.protocols)) this.#refuseOutdated(answer.peerId.toString())
  }

  /** Such a peer opens no link, so the hello cannot refuse it, and only this side learns why. */
  #refuseOutdated(peer: PeerId): void {
    const reason = `UNKNOWN_VERSION: it ${describeOutdated()}. ${UPGRADE_STEP}`
    this.#host.log.warn({ peer, reason }, 'peer disconnected')
    this.#host.dialFailures.recordRefusal(peer, reason)
    this.#host.running()?.targets.pause(peer, REFUSED_RETRY_MS)
    this.#host.running()?.links.disconnect(peer, reason)
  }

  onLinkUp(peer: PeerId, connection: Connection): void {
    const running = this.#host.running()
    if (running === undefined) return
    running.book.markSeen(peer, [])
    this.#host.dialFailures.recordSuccess([], peer)
    running.dialler.onLinkUp()
    const address = String(connection.remoteAddr)
    this.#host.log.info({ peer, address }, 'peer connected')
    this.#host.guard('linkUp', () => this.#handlers.linkUp(peer, address))
    void running.exchangeSchedule.sendPeerListTo(peer)
    if (running.links.isUp(peer)) running.memberStreams.linkUp(peer, connection)
  }

  onLinkDown(peer: PeerId, reason: string, stable: boolean, silentMs: number): void {
    const running = this.#host.running()
    running?.memberStreams.linkDown(peer, reason, silentMs)
    running?.targets.linkDown(peer, stable)
    running?.bootstrap.linkDown(peer)
    running?.exchange.linkDown(peer)
    running?.exchangeSchedule.broadcastPeerListSoon()
    this.#host.log.info({ peer, reason }, 'peer disconnected')
    // A link may end during a call of `send` or `disconnect`. Handlers must not be called from there.
    queueMicrotask(() => {
      if (this.#host.running() === undefined) return
      this.#host.guard('linkDown', () => this.#handlers.linkDown(peer, reason, silentMs))
    })
  }

  onMessageReceived(peer: PeerId, bytes: Uint8Array): void {
    this.#host.guard('message', () => this.#handlers.message(peer, bytes))
  }

  progress(peer: PeerId): void {
    this.#host.guard('progress', () => this.#handlers.progress?.(peer))
  }

  gossipSkipped(peer: PeerId): void {
    this.#host.guard('gossipSkipped', () => this.#handlers.gossipSkipped?.(peer))
  }

  suspect(peer: PeerId, isSuspect: boolean): void {
    const message = isSuspect ? 'peer answers late; gossip goes around it' : 'peer answers again'
    this.#host.log.info({ peer }, message)
    this.#host.guard('suspect', () => this.#handlers.suspect?.(peer, isSuspect))
  }

  /** The closed connection may have carried the gossip streams. */
  onConnectionsChanged(peer: PeerId): void {
    if (this.#host.running()?.gossip.reopen(peer) === true) {
      this.#host.counters.gossipStreamsReopened++
    }
  }
}
