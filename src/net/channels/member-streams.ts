/**
 * The stream on which two members keep the channels of all named maps. It exists beside their link, on the same connection, and ends
 * with it. The leader opens it once it has a named map or a leaf, so a fleet without any opens nothing.
 */
import type { Connection, Stream } from '@libp2p/interface'
import type { Log } from '../../log.ts'
import { timeoutSignal } from '../deadlines.ts'
import type { LeafObserver } from '../leaf-observer.ts'
import { createTransportCounters } from '../transport.ts'
import type { PeerId, TransportCounters } from '../transport.ts'
import type { Libp2pTransportTuning } from '../tuning.ts'
import { ChannelLink } from './channel-link.ts'
import type { Channels } from './channels.ts'

export const CHANNELS_PROTOCOL = '/hearsay/channels/1'

/** The wait before a lost stream is opened again doubles so many times. */
const DOUBLINGS_MAX = 6

export interface MemberStreamsHost {
  self: PeerId
  channels: Channels
  options: { leaves?: { observer?: LeafObserver; hasLeaves?: () => boolean } }
  tuning: Libp2pTransportTuning
  counters: TransportCounters
  log: Log
}

/** A member whose link is up. */
interface Linked {
  connection: Connection
  link?: ChannelLink | undefined
  /** The stream is open, or is being opened, or the peer is of a release without named maps. */
  isAttempted: boolean
  failures: number
  timer?: NodeJS.Timeout
}

export class MemberStreams {
  readonly #host: MemberStreamsHost
  readonly #linked = new Map<PeerId, Linked>()

  constructor(host: MemberStreamsHost) {
    this.#host = host
  }

  linkUp(peer: PeerId, connection: Connection): void {
    this.#linked.set(peer, { connection, isAttempted: false, failures: 0 })
    this.#openStream(peer)
  }

  linkDown(peer: PeerId, reason: string, silentMs = 0): void {
    const linked = this.#linked.get(peer)
    this.#linked.delete(peer)
    clearTimeout(linked?.timer)
    linked?.link?.end(reason, silentMs)
  }

  openMissingStreams(): void {
    for (const peer of this.#linked.keys()) this.#openStream(peer)
  }

  onStreamOpened(stream: Stream, connection: Connection): void {
    const peer = connection.remotePeer.toString()
    const linked = this.#linked.get(peer)
    if (linked?.connection !== connection || this.#isInitiatorFor(peer)) {
      return stream.abort(new Error('not the stream that was waited for'))
    }
    linked.link?.end('the peer opened another stream')
    this.#attachStream(peer, linked, stream)
  }

  close(): void {
    for (const peer of this.#linked.keys()) this.linkDown(peer, 'closing')
  }

  #isInitiatorFor(peer: PeerId): boolean {
    return this.#host.self < peer
  }

  #openStream(peer: PeerId): void {
    const { channels, options, tuning } = this.#host
    const linked = this.#linked.get(peer)
    if (linked?.isAttempted !== false || !this.#isInitiatorFor(peer)) return
    if (!channels.hasNamedMaps && options.leaves?.hasLeaves?.() !== true) return
    linked.isAttempted = true
    const { signal, clear } = timeoutSignal(tuning.linkSetupMs)
    linked.connection
      .newStream(CHANNELS_PROTOCOL, { signal })
      .finally(clear)
      .then((stream) => {
        if (this.#linked.get(peer) === linked) this.#attachStream(peer, linked, stream)
        else stream.abort(new Error('the link is down'))
      })
      .catch((error: Error) => {
        if (error.name !== 'UnsupportedProtocolError') this.#reopenStreamLater(peer, linked)
      })
  }

  #reopenStreamLater(peer: PeerId, linked: Linked): void {
    if (this.#linked.get(peer) !== linked || !this.#isInitiatorFor(peer)) return
    const delayMs = this.#host.tuning.reopenMs * 2 ** Math.min(linked.failures++, DOUBLINGS_MAX)
    linked.timer = setTimeout(() => {
      linked.isAttempted = false
      this.#openStream(peer)
    }, delayMs)
  }

  #attachStream(peer: PeerId, linked: Linked, stream: Stream): void {
    const { channels, options, tuning, counters, log } = this.#host
    const { remoteAddr, direction } = linked.connection
    const reports = options.leaves?.observer?.onMemberConnected(peer, (bytes) =>
      link.sendLeafReport(bytes),
    )
    const link: ChannelLink = new ChannelLink(channels, {
      peer,
      address: String(remoteAddr),
      direction,
      stream,
      leads: this.#isInitiatorFor(peer),
      isPeerLeaf: false,
      tuning,
      // Each map counts its own messages.
      counters: createTransportCounters(),
      report: (bytes) => reports?.receive(bytes),
      down: (reason, isViolation) => {
        channels.remove(link)
        reports?.close()
        linked.link = undefined
        if (isViolation) {
          counters.protocolViolations++
          log.warn({ peer, reason }, 'bad frame')
        }
        this.#reopenStreamLater(peer, linked)
      },
    })
    linked.link = link
    channels.add(link)
  }
}
