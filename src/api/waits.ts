/** Options and answers of `Daemon.waits`: what other daemons have, and what this one has of theirs. */
import type {
  Convergence,
  FleetConvergence,
  Laggard,
  PeerConvergence,
  Side,
} from '../core/answers.ts'
import type { PeerId } from '../net/transport.ts'

export type { DrainResult as Drained } from '../core/answers.ts'

export interface WaitOptions {
  /** How long to wait for other daemons, milliseconds. */
  timeoutMs: number
}

export interface Freshness {
  /** Changes that peers made in this time before the question may be missing, milliseconds. */
  ageMs: number
}

/** How much one side has of the other side's changes. */
export interface ConvergedSide extends Omit<Side, 'standing'> {
  /**
   * `has-all`; `behind`: changes are missing; `held-removals`: removals are held back; `unsettled`: one comparison could
   * not repair a difference; `late`, `no-answer`, `not-asked`, `link-lost`, `loss`, `store-failed`, `busy`; `other`: a
   * reason that this version does not know.
   */
  standing: string
}

export interface ConvergedPeer extends Omit<PeerConvergence, 'here' | 'there'> {
  /** What this daemon has of the peer's changes. */
  here: ConvergedSide
  /** What the peer has of this daemon's changes. */
  there: ConvergedSide
}

export interface Converged extends Omit<Convergence, 'peers' | 'reason'> {
  /** Every connected peer. */
  peers: ConvergedPeer[]
  /** Known daemons that are not connected: they are away, or connected to others. The answer does not cover them. */
  unlinked: PeerId[]
  reason?: 'alone' | NonNullable<Convergence['reason']>
}

/** A daemon because of which the answer for a whole fleet is no. */
export interface FleetLaggard extends Omit<Laggard, 'why'> {
  /** As `ConvergedSide.standing`, or `linked-meanwhile`. */
  why: string
}

/** As `Converged`, for all daemons that can be reached, also through others. */
export interface ConvergedFleet extends Omit<FleetConvergence, 'laggards'> {
  laggards: FleetLaggard[]
  /** Known to this daemon, but not reached. The answer does not cover them. */
  unreached: PeerId[]
  reason?: 'alone'
}
