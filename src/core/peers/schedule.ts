/**
 * The anti-entropy schedule. This replica is compared with each of its peers at once on a new link (the peer with the lower id
 * asks, and the other one answers and also uses the digest that it received); every `repair.interval` with jitter; soon after a gap
 * shows; and soon after a comparison that differed, so that `status` is soon right again. One exchange serves both sides.
 */
import type { Context } from '../dots/context.ts'
import type { Receipt } from '../anti-entropy/receipt.ts'
import type { Now } from '../now.ts'
import type { EngineOptions } from '../settings.ts'
import { GapTracker } from './gaps.ts'
import type { Peer } from './peer.ts'
import { compareEveryMs } from '../pace.ts'

/** On a new link, the other side asks first. If it does not, this side asks after this time. */
const SECOND_ASK_MS = 1_000
const RETRY_BASE_MS = 500
const RETRY_MAX_MS = 30_000
/**
 * How many linked peers are compared within one repair interval. With more peers, each is compared less often. Any of them
 * can report a change that gossip lost. So the traffic of a daemon in a healthy fleet does not grow with the number of its
 * links.
 */
const PEERS_PER_INTERVAL = 4

export class Schedule {
  readonly #peers: ReadonlyMap<string, Peer>
  readonly #options: EngineOptions
  readonly #now: () => Now
  readonly #gaps: GapTracker

  constructor(
    peers: ReadonlyMap<string, Peer>,
    context: Context,
    options: EngineOptions,
    now: () => Now,
  ) {
    this.#peers = peers
    this.#options = options
    this.#now = now
    this.#gaps = new GapTracker(context, options.settings.repair.gapDelay)
  }

  /** Monotonic time of the first comparison on a new link. */
  firstAt(peer: string): number {
    const asksFirst = this.#options.role === 'reader' || this.#options.peerId < peer
    return this.#now().mono + (asksFirst ? 0 : SECOND_ASK_MS)
  }

  /** Monotonic time when the next gap is due. */
  deadline(): number {
    return this.#gaps.deadline(this.#now().mono)
  }

  /** A peer that must be asked at once for what is missing in a gap. */
  peerForGap(): Peer | undefined {
    const { mono } = this.#now()
    if (!this.#gaps.due(mono)) return undefined
    const peer = this.#randomIdlePeer()
    this.#gaps.asked(mono)
    // This replica already has a later change of the same actor. So the missing one is older than that, and must not be
    // left to gossip.
    if (peer !== undefined) peer.includeRecent = true
    return peer
  }

  /** A write waits for earlier ones. They are pulled from its author if that is given and linked, otherwise from any peer. */
  pullMissing(author: string | undefined): void {
    const peer =
      (author === undefined ? undefined : this.#peers.get(author)) ?? this.#randomIdlePeer()
    if (peer === undefined) return
    peer.includeRecent = true
    this.#compareSoon(peer)
  }

  /** Gossip for a peer was dropped. A digest makes it pull. */
  gossipSkipped(peer: Peer): void {
    peer.answerer.hasSkippedGossip = true
    peer.expectChange()
    this.#compareSoon(peer)
  }

  #randomIdlePeer(): Peer | undefined {
    const idle = [...this.#peers.values()].filter(
      (peer) => peer.session === undefined && peer.hello !== undefined,
    )
    return idle[Math.floor(this.#options.random.float() * idle.length)]
  }

  /** A session with the peer has ended. */
  ended(peer: Peer, receipt: Receipt): void {
    const { mono } = this.#now()
    peer.nextDigestAt = mono + this.#waitAfter(peer, receipt)
    if (receipt.outcome === 'equal' || receipt.outcome === 'repaired') peer.includeRecent = false
    if (!peer.askAgain) return
    peer.askAgain = false
    peer.includeRecent = true
    peer.nextDigestAt = mono
  }

  #waitAfter(peer: Peer, receipt: Receipt): number {
    const { settings, random } = this.#options
    const { jitter } = settings.repair
    const interval = compareEveryMs(this.#options)
    if (receipt.outcome === 'busy' || receipt.outcome === 'failed') {
      const wait = Math.min(RETRY_BASE_MS * 2 ** peer.failures++, RETRY_MAX_MS)
      return wait * (0.5 + random.float())
    }
    peer.failures = 0
    // Only members confirm a member's completeness, so leaves must not make their comparisons rare.
    const alike = [...this.#peers.values()].filter(({ isLeaf }) => isLeaf === peer.isLeaf)
    const stretch = Math.max(1, alike.length / PEERS_PER_INTERVAL)
    return (
      peer.nextIn(Math.max(interval * stretch, peer.idleMs)) *
      (1 + jitter * (2 * random.float() - 1))
    )
  }

  /**
   * A difference with another peer was found during a pull. If that pull brought something or was interrupted, there is
   * more to fetch, perhaps from the other peer. If it had nothing to bring, gossip will probably bring the difference, and
   * the others are compared at their usual time.
   */
  pullFromNext(): void {
    for (const peer of this.#peers.values()) {
      if (!peer.postponed) continue
      peer.postponed = false
      return this.#compareSoon(peer)
    }
  }

  /** An item was announced: it is pulled from the author if that is linked, otherwise from the next peer that has it. */
  pullAnnounced(author: string): void {
    const peer = this.#peers.get(author)
    for (const one of peer === undefined ? this.#peers.values() : [peer]) {
      one.includeRecent = true
      this.#compareSoon(one)
    }
  }

  /** The neighbours of the peer that sent a large item learn of it there. The others must learn of it from this daemon. */
  announceLargeItems(source: Peer): void {
    for (const peer of this.#peers.values()) {
      const linked = peer.hello !== undefined && source.neighbours.has(peer.hello.nonce)
      if (peer !== source && !linked) this.#compareSoon(peer)
    }
  }

  #compareSoon(peer: Peer): void {
    if (peer.session === undefined) {
      peer.nextDigestAt = Math.min(peer.nextDigestAt, this.#now().mono)
    } else peer.askAgain = true
  }
}
