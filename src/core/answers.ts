/**
 * The result types of client queries.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { Dot } from './map/item.ts'

/** The result of checking, by anti-entropy, that this replica has all changes of a peer. */
export type ProofOutcome =
  /** This replica has all of them. */
  | 'has-all'
  /** Some of the peer's dots are still missing. */
  | 'behind'
  /** The peer reports that it is holding back removals (R13 removal-guard). */
  | 'held-removals'
  /** A difference was found that one session could not repair. */
  | 'unsettled'
  | 'late'
  | 'link-lost'

/**
 * The sync state of one side relative to the other: a `ProofOutcome`, or a state that only a
 * convergence check reports.
 */
export type SyncState =
  | ProofOutcome
  /** The peer has not answered yet. */
  | 'no-answer'
  | 'not-asked'
  /** This side's store lost records, and has not recovered all of them yet (R8 loss-detection). */
  | 'loss'
  | 'store-failed'
  | 'busy'
  /** A read-only leaf has diverged from its member, and needs a resync (L8 reader-divergence). */
  | 'diverged'
  /** An unknown reason, sent by a newer release. */
  | 'other'

export interface Side {
  standing: SyncState
  /** The number of the other side's changes that this side lacks; absent while unknown. */
  lacking?: number
  /** How long the oldest of those changes has been missing, by this side's clock. */
  missingMs?: number
}

export interface PeerConvergence {
  peer: string
  name?: string
  /** The state of this replica relative to the peer. */
  here: Side
  /** The state of the peer relative to this replica. */
  there: Side
}

export interface Convergence {
  /**
   * Whether every change that this daemon or one of `peers` acknowledged before `asOf` has reached
   * all of them: each has the value or a later one, and none has a removed value.
   */
  converged: boolean
  /** This daemon's wall-clock time when the check began. */
  asOf: number
  durationMs: number
  peers: PeerConvergence[]
  /** A cause of `converged: false` that is not specific to one of `peers`. */
  reason?: 'linked-meanwhile' | 'loss' | 'store-failed' | 'busy'
}

export interface Laggard {
  peer: string
  /** Empty while unknown. */
  name: string
  why: SyncState | 'linked-meanwhile'
  lacking?: number
  missingMs?: number
}

export interface FleetConvergence {
  converged: boolean
  asOf: number
  durationMs: number
  /** The number of daemons that the result covers, including this one. */
  count: number
  /** The peer ids of those daemons. Truncated to fit one response if shorter than `count`. */
  members: string[]
  laggards: Laggard[]
}

/** The sync state of a read-only leaf relative to the member that it replicates from. */
export interface ReaderSyncState extends Side {
  peer: string
  /** Empty while unknown. */
  name: string
}

export interface ReaderConvergence {
  /**
   * Whether every reader that was linked when the check began has all changes that this member had
   * at that time.
   */
  converged: boolean
  readers: ReaderSyncState[]
}

export interface ResyncResult {
  /**
   * Only `resynced` has changed the replica. `no-member`: no member responded in time. `not-saved`:
   * a disk write failed.
   */
  outcome: 'resynced' | 'not-needed' | 'no-member' | 'member-incomplete' | 'not-saved' | 'busy'
  itemsDropped: number
  itemsReceived: number
  /** False if the pull is still running when the result is returned. */
  isComplete: boolean
  /** The file to which the daemon saved the items that the resync dropped. */
  file?: string
}

/** A write whose replication a client waits for. */
export interface Target {
  dots: readonly Dot[]
  /** The dots that the write removed. */
  gone: readonly Dot[]
}

export interface PeerFreshness {
  peer: string
  /**
   * Staleness bound: this replica has all changes that the peer had this long before the request.
   * Absent if anti-entropy has not yet confirmed such a bound on this link.
   */
  ageMs?: number
}

export interface DrainResult {
  /**
   * - `stored`: a running peer has all changes.
   * - `exchanged`: all peers are stopping too, and have all changes.
   * - `no-peer`, `timeout`: no peer has confirmed the changes.
   */
  outcome: 'stored' | 'exchanged' | 'no-peer' | 'timeout'
  /** The peers that have all changes; after a timeout, the peers that were still awaited. */
  peers: string[]
  /** An upper bound on the number of changes that only this replica has. */
  unconfirmed: number
}
