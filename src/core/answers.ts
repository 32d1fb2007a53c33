/**
 * The result types of client queries.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { Dot } from './map/item.ts'

/** Whether this replica has everything that a peer has. */
export type ProofOutcome =
  /** Yes. */
  | 'has-all'
  /** Some of the peer's dots are still missing. */
  | 'behind'
  /** The peer says that it holds back removals (R13). */
  | 'held-removals'
  /** A difference was found that one session could not repair. */
  | 'unsettled'
  | 'late'
  | 'link-lost'

/** What one side has of the other: the values of `ProofOutcome`, and those that only a question can give. */
export type Standing =
  | ProofOutcome
  /** The peer has not answered yet. */
  | 'no-answer'
  | 'not-asked'
  /** Its store lost records, and they are not all back yet (R8). */
  | 'loss'
  | 'store-failed'
  | 'busy'
  /** A reader differs from its member in a way that only a resync ends (L8). */
  | 'diverged'
  /** A reason from a later version. */
  | 'other'

export interface Side {
  standing: Standing
  /** Changes of the other side that are missing; absent while unknown. */
  lacking?: number
  /** For how long the first of them has been missing, by the clock of the side that lacks it. */
  missingMs?: number
}

export interface PeerConvergence {
  peer: string
  name?: string
  /** What this replica has of the peer. */
  here: Side
  /** What the peer has of this replica. */
  there: Side
}

export interface Convergence {
  /**
   * Whether every change that this daemon or one of `peers` acknowledged before `asOf` has reached all of them: each has
   * the value or a later one, and none has a value that was removed.
   */
  converged: boolean
  /** Wall clock of this daemon when the question was asked. */
  asOf: number
  durationMs: number
  peers: PeerConvergence[]
  /** Why the answer is no although every peer says yes. */
  reason?: 'linked-meanwhile' | 'loss' | 'store-failed' | 'busy'
}

export interface Laggard {
  peer: string
  /** Empty while unknown. */
  name: string
  why: Standing | 'linked-meanwhile'
  lacking?: number
  missingMs?: number
}

export interface FleetConvergence {
  converged: boolean
  asOf: number
  durationMs: number
  /** Daemons that the answer covers, this one included. */
  count: number
  /** Their peer ids, as far as one answer can list them. All of them are listed if there are `count`. */
  members: string[]
  laggards: Laggard[]
}

/** What a reader has of its member. */
export interface ReaderStanding extends Side {
  peer: string
  /** Empty while unknown. */
  name: string
}

export interface ReaderConvergence {
  /** Whether each reader that was linked at the question has all that this member had then. */
  converged: boolean
  readers: ReaderStanding[]
}

export interface ResyncResult {
  /** Only `resynced` has changed anything. `no-member`: none answered in time. `not-saved`: the disk has failed. */
  outcome: 'resynced' | 'not-needed' | 'no-member' | 'member-incomplete' | 'not-saved' | 'busy'
  itemsDropped: number
  itemsReceived: number
  /** False if the pull goes on after the answer. */
  isComplete: boolean
  /** Where the shell has saved the dropped items. */
  file?: string
}

/** A write that somebody waits for. */
export interface Target {
  dots: readonly Dot[]
  /** What the write removed. */
  gone: readonly Dot[]
}

export interface PeerFreshness {
  peer: string
  /** This replica has everything that the peer had this long before the question. Absent if that was never shown on this link. */
  ageMs?: number
}

export interface DrainResult {
  /**
   * `stored`: a running peer has everything. `exchanged`: all peers are stopping too, and have everything.
   * `no-peer`, `timeout`: nobody has confirmed it.
   */
  outcome: 'stored' | 'exchanged' | 'no-peer' | 'timeout'
  /** Those that have everything; after a timeout, those that were waited for. */
  peers: string[]
  /** At most this many changes are only here. */
  unconfirmed: number
}
