/**
 * The anti-entropy schedule. This replica compares digests with each peer:
 * - at once on a new link. Both sides learn from one exchange, so only the lower peer id initiates;
 * - every `repair.interval`, with jitter;
 * - soon after a gap appears in the causal context;
 * - soon after a mismatch, so that `hearsay status` does not keep showing an outdated difference.
 */
import { backoffMs } from '../base/backoff.ts'
import type { EngineContext } from '../context/engine-context.ts'
import { comparisonIntervalMs } from '../contract/pacing.ts'
import type { RepairResult } from '../contract/repair-result.ts'
import { GapPullTimer } from '../peers/gaps.ts'
import type { Peer } from '../peers/peer.ts'

/** On a new link, how long this side waits for the other to initiate before it does so itself. */
const INITIATE_FALLBACK_MS = 1_000
const RETRY_BASE_MS = 500
const RETRY_MAX_MS = 30_000
/**
 * How many peers are compared per repair interval. A few suffice, because any peer that received a
 * change can reveal that this replica missed it. So in a healthy fleet, a daemon's traffic does not
 * grow with its number of links.
 */
const PEERS_PER_INTERVAL = 4

export class AntiEntropySchedule {
  readonly #engine: EngineContext
  readonly #gapTimer: GapPullTimer

  constructor(engine: EngineContext) {
    this.#engine = engine
    this.#gapTimer = new GapPullTimer(engine.replica.context, engine.settings.repair.gapDelay)
  }

  /** Monotonic time of the first digest exchange on a new link. */
  firstDigestExchangeAt(peerId: string): number {
    const initiatesFirst =
      this.#engine.policy.followsUpstream || this.#engine.options.peerId < peerId
    return this.#engine.now().mono + (initiatesFirst ? 0 : INITIATE_FALLBACK_MS)
  }

  /** Monotonic time of the next pull for dots that are missing in gaps of the causal context. */
  nextWakeupAt(): number {
    return this.#gapTimer.nextWakeupAt(this.#engine.now().mono)
  }

  /** Picks a peer from which to pull the dots that are missing in gaps, if such a pull is due. */
  pickPeerToFillGaps(): Peer | undefined {
    const { mono } = this.#engine.now()
    if (!this.#gapTimer.isRequestDue(mono)) return undefined
    const peer = this.#randomIdlePeer()
    this.#gapTimer.recordRequest(mono)
    // Pull even the newest dots instead of waiting for gossip: a later change of the same actor has
    // already arrived, so the missing change is overdue.
    if (peer !== undefined) peer.includeRecent = true
    return peer
  }

  /**
   * Pulls the missing predecessors of a write that is buffered for in-order delivery. Pulls from
   * `author` if linked, and otherwise from a random idle peer.
   */
  pullMissingWrites(author: string | undefined): void {
    const peer =
      (author === undefined ? undefined : this.#engine.peers.get(author)) ?? this.#randomIdlePeer()
    if (peer === undefined) return
    peer.includeRecent = true
    this.#compareDigestsSoon(peer)
  }

  /**
   * Schedules a digest exchange after gossip to a peer was dropped, so that the peer pulls what it
   * has missed.
   */
  onOutboundGossipDropped(peer: Peer): void {
    peer.responder.hasSkippedGossip = true
    peer.resetComparisonBackoff()
    this.#compareDigestsSoon(peer)
  }

  #randomIdlePeer(): Peer | undefined {
    const idle = [...this.#engine.peers.values()].filter(
      (peer) => peer.session === undefined && peer.hello !== undefined,
    )
    return idle[Math.floor(this.#engine.options.random.float() * idle.length)]
  }

  /** Schedules the next comparison after a session with the peer has ended. */
  onSessionEnded(peer: Peer, result: RepairResult): void {
    const { mono } = this.#engine.now()
    peer.nextDigestAt = mono + this.#delayAfterSessionMs(peer, result)
    if (result.outcome === 'equal' || result.outcome === 'repaired') peer.includeRecent = false
    if (!peer.shouldCompareAgain) return
    peer.shouldCompareAgain = false
    peer.includeRecent = true
    peer.nextDigestAt = mono
  }

  #delayAfterSessionMs(peer: Peer, result: RepairResult): number {
    const { settings, random } = this.#engine.options
    const { jitter } = settings.repair
    const interval = comparisonIntervalMs(this.#engine.options)
    if (result.outcome === 'busy' || result.outcome === 'failed') {
      const wait = backoffMs(RETRY_BASE_MS, peer.failureCount++, RETRY_MAX_MS)
      return wait * (0.5 + random.float())
    }
    peer.failureCount = 0
    // The interval grows with the number of peers. Count leaves separately, so that they do not
    // delay exchanges with members: only a member can confirm that this replica is up to date.
    const sameRolePeers = [...this.#engine.peers.values()].filter(
      ({ isLeaf }) => isLeaf === peer.isLeaf,
    )
    const stretch = Math.max(1, sameRolePeers.length / PEERS_PER_INTERVAL)
    return (
      peer.nextComparisonDelayMs(Math.max(interval * stretch, peer.requestedIntervalMs)) *
      (1 + jitter * (2 * random.float() - 1))
    )
  }

  /**
   * Retries one pull that was postponed because a pull from another peer was running. Call this
   * when that other pull ends, unless it completed and brought no changes: this replica is then
   * nearly up to date, and gossip will probably deliver the rest.
   */
  resumePostponedPull(): void {
    for (const peer of this.#engine.peers.values()) {
      if (!peer.isPullPostponed) continue
      peer.isPullPostponed = false
      return this.#compareDigestsSoon(peer)
    }
  }

  /**
   * Pulls an item that was too large to be gossiped inline. Compares digests with its author if
   * linked, and otherwise with every peer.
   */
  pullAnnouncedItem(author: string): void {
    const peer = this.#engine.peers.get(author)
    for (const one of peer === undefined ? this.#engine.peers.values() : [peer]) {
      one.includeRecent = true
      this.#compareDigestsSoon(one)
    }
  }

  /**
   * Makes peers pull a large item that this replica has just pulled from `source`, by sending them
   * a digest. Skips the peers that are linked to `source`, which learn of the item from there.
   */
  promptPeersToPullLargeItems(source: Peer): void {
    for (const peer of this.#engine.peers.values()) {
      const linked = peer.hello !== undefined && source.neighbourNonces.has(peer.hello.nonce)
      if (peer !== source && !linked) this.#compareDigestsSoon(peer)
    }
  }

  #compareDigestsSoon(peer: Peer): void {
    if (peer.session === undefined) {
      peer.nextDigestAt = Math.min(peer.nextDigestAt, this.#engine.now().mono)
    } else peer.shouldCompareAgain = true
  }
}
