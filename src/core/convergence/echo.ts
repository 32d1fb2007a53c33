/**
 * The echo algorithm (Chang, Segall): a question floods the links, and the answers fold back along a spanning tree.
 *
 * A daemon that gets a question for the first time is the child of the peer that sent it, its parent, and asks its other peers.
 * If it is asked again, it says at once that it is no child. When all its peers have reported, it reports to its parent.
 *
 * An `Echo` is one daemon's part in one such pass. It ends exactly once, also if peers fail. Its users bring the messages, and
 * remember which questions they have had: `fleet-converge.ts` and `expiry/gc/round.ts`.
 */
import type { Peer } from '../peers/peer.ts'

/** The random id of a question. */
export const ECHO_ID_BYTES = 8
/** Questions that each user remembers, also after their end. */
export const ECHOES_MAX = 64

export interface EchoSteps {
  /** Sends the question down to a peer. */
  ask(peer: Peer): void
  /** A peer that was asked will not report. */
  abandon?(peer: Peer, why: 'no-answer' | 'link-lost'): void
  /** Every peer has reported or was abandoned, and every report is folded. */
  finish(): void
}

/** Adds a report to the result. It may first pull from the child, and must call `done` by a deadline of its own. */
type Fold = (done: () => void) => void

export class Echo {
  readonly #reportsBy: number
  readonly #steps: EchoSteps
  /** Peers that were asked, and have not reported. */
  readonly #awaited = new Set<Peer>()
  #folding = 0
  #state: 'new' | 'running' | 'finished' = 'new'

  /** @param reportsBy monotonic time when silent peers are abandoned */
  constructor(reportsBy: number, steps: EchoSteps) {
    this.#reportsBy = reportsBy
    this.#steps = steps
  }

  get isFinished(): boolean {
    return this.#state === 'finished'
  }

  start(peers: Iterable<Peer>): void {
    for (const peer of peers) {
      this.#awaited.add(peer)
      this.#steps.ask(peer)
    }
    this.#state = 'running'
    this.#advance()
  }

  /** A report counts only once, and only from a peer that is awaited. Without `fold`, the peer is no child. */
  onReport(peer: Peer, fold: Fold = (done) => done()): void {
    if (!this.#awaited.delete(peer)) return
    this.#folding++
    fold(() => {
      this.#folding--
      this.#advance()
    })
  }

  linkLost(peer: Peer): void {
    if (this.#awaited.has(peer)) this.#abandon([peer], 'link-lost')
  }

  tick(mono: number): void {
    if (mono >= this.deadline()) this.#abandon([...this.#awaited], 'no-answer')
  }

  deadline(): number {
    return this.#awaited.size > 0 ? this.#reportsBy : Infinity
  }

  #abandon(peers: readonly Peer[], why: 'no-answer' | 'link-lost'): void {
    for (const peer of peers) {
      this.#awaited.delete(peer)
      this.#steps.abandon?.(peer, why)
    }
    this.#advance()
  }

  #advance(): void {
    if (this.#state !== 'running' || this.#awaited.size > 0 || this.#folding > 0) return
    this.#state = 'finished'
    this.#steps.finish()
  }
}
