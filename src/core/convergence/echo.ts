/**
 * The echo algorithm (Chang, Segall): a request floods the links, and the responses are aggregated
 * back along a spanning tree.
 *
 * A daemon that receives a request for the first time becomes a child of the sender, and forwards
 * the request to its other peers. To a duplicate it responds at once that it is not a child. When
 * all its peers have reported, it reports to its parent.
 *
 * An `EchoWave` is one daemon's state in one run of the algorithm. It finishes exactly once, even
 * if peers fail. Its callers, `fleet-convergence-check.ts` and `expiry/gc/round.ts`, send and
 * receive the messages, and detect duplicate requests.
 */
import type { Peer } from '../peers/peer.ts'

/** The length of a random request id. */
export const ECHO_ID_BYTES = 8
/**
 * The maximum number of echo waves, running or finished, that one protocol (the convergence check
 * or garbage collection) remembers.
 */
export const ECHOES_MAX = 64

export interface EchoCallbacks {
  /** Sends the request to a peer. */
  sendRequest(peer: Peer): void
  /** Called for a peer that has timed out or disconnected without reporting. */
  abandon?(peer: Peer, why: 'no-answer' | 'link-lost'): void
  /** Called when every peer has reported or was abandoned, and all reports are merged. */
  onFinished(): void
}

/**
 * Merges a child's report into the result. The callback may first pull from the child, and must
 * enforce its own deadline for calling `done`.
 */
type MergeReport = (done: () => void) => void

export class EchoWave {
  readonly #reportDeadlineAt: number
  readonly #callbacks: EchoCallbacks
  /** Peers that were asked, and have not reported. */
  readonly #awaitedPeers = new Set<Peer>()
  #pendingMergeCount = 0
  #state: 'new' | 'running' | 'finished' = 'new'

  /** @param reportDeadlineAt monotonic time when peers that have not reported are abandoned */
  constructor(reportDeadlineAt: number, callbacks: EchoCallbacks) {
    this.#reportDeadlineAt = reportDeadlineAt
    this.#callbacks = callbacks
  }

  get isFinished(): boolean {
    return this.#state === 'finished'
  }

  isAwaiting(peer: Peer): boolean {
    return this.#awaitedPeers.has(peer)
  }

  floodRequest(peers: Iterable<Peer>): void {
    for (const peer of peers) {
      this.#awaitedPeers.add(peer)
      this.#callbacks.sendRequest(peer)
    }
    this.#state = 'running'
    this.#finishIfAllResponded()
  }

  /**
   * Handles a peer's response to the flooded request. Ignores duplicate and unsolicited responses.
   *
   * If the peer is this daemon's child in the spanning tree, pass `merge` to add the child's report
   * to this daemon's result. The wave does not finish before `merge` calls `done`.
   */
  onPeerResponse(peer: Peer, merge: MergeReport = (done) => done()): void {
    if (!this.#awaitedPeers.delete(peer)) return
    this.#pendingMergeCount++
    merge(() => {
      this.#pendingMergeCount--
      this.#finishIfAllResponded()
    })
  }

  onLinkDown(peer: Peer): void {
    if (this.#awaitedPeers.has(peer)) this.#abandonPeers([peer], 'link-lost')
  }

  onTick(mono: number): void {
    if (mono >= this.nextWakeupAt()) this.#abandonPeers([...this.#awaitedPeers], 'no-answer')
  }

  nextWakeupAt(): number {
    return this.#awaitedPeers.size > 0 ? this.#reportDeadlineAt : Infinity
  }

  #abandonPeers(peers: readonly Peer[], why: 'no-answer' | 'link-lost'): void {
    for (const peer of peers) {
      this.#awaitedPeers.delete(peer)
      this.#callbacks.abandon?.(peer, why)
    }
    this.#finishIfAllResponded()
  }

  #finishIfAllResponded(): void {
    if (this.#state !== 'running' || this.#awaitedPeers.size > 0 || this.#pendingMergeCount > 0)
      return
    this.#state = 'finished'
    this.#callbacks.onFinished()
  }
}
