/**
 * The result types of client queries.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { Dot } from '../items/item.ts'

/**
 * The result of a catch-up check, which verifies by anti-entropy that this replica has all changes
 * of a peer.
 */
export type CatchUpOutcome =
  /** This replica has all of the peer's changes. */
  | 'has-all'
  /** Some of the peer's dots are still missing. */
  | 'behind'
  /**
   * The mass-deletion guard is holding back removals that the peer has reported
   * (R13 removal-guard).
   */
  | 'held-removals'
  /** The replicas differ in a way that one anti-entropy session could not repair. */
  | 'unsettled'
  | 'late'
  | 'link-lost'

/**
 * Whether one replica has all changes of another (`has-all`), and if not, why. It extends the
 * results of a catch-up check with the failures that only a convergence check reports.
 */
export type SyncState =
  | CatchUpOutcome
  /** The peer has not responded yet. */
  | 'no-answer'
  | 'not-asked'
  /**
   * The replica's store lost records, and has not recovered all of them yet (R8 loss-detection).
   */
  | 'loss'
  | 'store-failed'
  | 'busy'
  /**
   * A read-only replica has diverged from its upstream, and needs a resync (L8 reader-divergence).
   */
  | 'diverged'
  /** An unknown reason, sent by a newer release. */
  | 'other'

/** Whether one replica has all changes of another, and how far it is behind. */
export interface SyncStatus {
  standing: SyncState
  /** How many changes of the other replica are missing; absent while unknown. */
  lacking?: number
  /** How long the oldest missing change has been missing, by the lagging replica's clock. */
  missingMs?: number
}

export interface PeerConvergence {
  peer: string
  name?: string
  /** Whether this replica has all changes of the peer. */
  here: SyncStatus
  /** Whether the peer has all changes of this replica. */
  there: SyncStatus
}

export interface ConvergenceResult {
  /**
   * Whether every change that this daemon or one of `peers` acknowledged before `asOf` has reached
   * all these daemons. Each has the written value or a later one, and none still has a removed
   * value.
   */
  converged: boolean
  /** This daemon's wall-clock time when the check began. */
  asOf: number
  durationMs: number
  peers: PeerConvergence[]
  /** A cause of `converged: false` at this daemon. `linked-meanwhile`: a peer linked mid-check. */
  reason?: 'linked-meanwhile' | 'loss' | 'store-failed' | 'busy'
}

/** The state of the replica that has served a session last. The strings are binary. */
export interface SessionPosition {
  /** The short id of the daemon, and the end of its nonce. */
  issuer: string
  run: string
  /** The size of its context. It orders the positions of one run. */
  dots: number
  /** The id of the state in its change log. */
  state: string
  /** A hash of its context and its items. */
  digest: string
  /** A hash of the daemons that it expected to write. */
  writers: string
  /** Its own latest mutation. */
  lastDot: Dot | undefined
}

/** Whether this replica includes the position of a session, and if not, what it waited for. */
export type SessionOutcome =
  | { isReached: true }
  | {
      isReached: false
      /** The peer id of the daemon that has issued the position, if it is known here. */
      issuer: string | undefined
      /** Whether a write of the issuer itself is missing. */
      lacksWrite: boolean
      /** The other writers with which this replica has not caught up. */
      unconfirmed: string[]
    }

/** A daemon that has made a fleet-wide convergence check fail. */
export interface Laggard {
  peer: string
  /** Empty while unknown. */
  name: string
  why: SyncState | 'linked-meanwhile'
  lacking?: number
  missingMs?: number
}

export interface FleetConvergenceResult {
  converged: boolean
  asOf: number
  durationMs: number
  /** The number of daemons that the result covers, including this one. */
  count: number
  /**
   * The peer ids of the covered daemons. The list is truncated to fit one response, so it may be
   * shorter than `count`.
   */
  members: string[]
  laggards: Laggard[]
}

/** How far a read-only leaf has caught up with this daemon. `peer` and `name` are the leaf's. */
export interface ReaderSyncState extends SyncStatus {
  peer: string
  /** Empty while unknown. */
  name: string
}

export interface ReaderConvergence {
  /**
   * True if every reader (read-only leaf) has all of this daemon's changes. Changes made after the
   * check began do not count, nor do readers that connected later.
   */
  converged: boolean
  readers: ReaderSyncState[]
}

export interface ResyncResult {
  /**
   * The replica is unchanged unless the outcome is `resynced`.
   * - `no-member`: the member that this leaf replicates from did not respond in time.
   * - `member-incomplete`: that member is not fully synced itself.
   * - `not-saved`: a disk write failed.
   * - `no-memory`: there is too little memory for one commit that drops the items.
   */
  outcome:
    | 'resynced'
    | 'not-needed'
    | 'no-member'
    | 'member-incomplete'
    | 'not-saved'
    | 'no-memory'
    | 'busy'
  itemsDropped: number
  itemsReceived: number
  /** False if the pull is still running when the result is returned. */
  isComplete: boolean
  /** The file to which the daemon saved the items that the resync dropped. */
  file?: string
}

/** A write whose replication a client waits for. */
export interface AwaitedWrite {
  dots: readonly Dot[]
  /** The dots of the items that the write removed. */
  gone: readonly Dot[]
}

export interface PeerFreshness {
  peer: string
  /**
   * Staleness bound: this replica has all changes that the peer had this long before the request.
   * Absent until anti-entropy has confirmed a bound with this peer.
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

/** A linked read-only leaf, as described by its hello and its latest digest. */
export interface ReaderState {
  peer: string
  /** Empty until the leaf's hello has arrived. */
  name: string
  release: string | undefined
  /** The wall-clock time of the latest digest. */
  comparedAt: number | undefined
  /** How many dots the leaf was behind at its latest digest. */
  dotsBehind: number | undefined
  isDiverged: boolean
}
