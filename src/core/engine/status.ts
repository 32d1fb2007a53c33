/**
 * Status snapshots for the engine's caller. They are copies, so no caller can see the engine's live
 * state.
 */
import type { LargeCounter } from '../data-types/counter/large-counters.ts'
import type { ActorId } from '../dots/bytes.ts'
import type { CausalContext } from '../dots/context.ts'
import type { GarbageState } from '../expiry/gc/collector.ts'
import type { Hello, Peer } from '../peers/peer.ts'
import type { Digest } from '../anti-entropy/digest.ts'
import type { RepairResult } from '../contract/repair-result.ts'
import type { ClockState } from '../self/clock.ts'
import type { Completeness } from '../self/completeness.ts'
import type { DetectedRollback } from '../self/rollback.ts'
import type { UnconfirmedReportCounts } from '../trust/peer-report-guard.ts'
import type { WriteOrderStatus } from '../order/write-order-monitor.ts'
import type { DivergenceState } from '../readers/divergence.ts'

export interface CoreStatus {
  /** The actor of this run; absent until its first write. */
  actor: ActorId | undefined
  completeness: Completeness
  clock: ClockState
  keys: number
  itemsExpired: number
  garbage: GarbageState
  tombstones: { items: number; bytes: number }
  largeCounters: LargeCounter[]
  digest: Digest
  context: {
    actors: number
    dots: number
    gaps: number
    /** Dots in gaps that no peer has. */
    dotsLost: number
    /**
     * Whether this replica is still waiting for changes from its peers. If a change never arrives,
     * the wait ends after two minutes.
     */
    catchingUp: boolean
  }
  /**
   * `waitingWrites`: received writes that cannot be applied until earlier writes arrive.
   * `waitingBytes`: the memory of those writes, plus pulled data that is buffered for an atomic
   * commit.
   */
  order: WriteOrderStatus & { waitingWrites: number; waitingBytes: number }
  /**
   * Wall-clock time when the store was found to have lost records; 0 if it has lost none, or has
   * recovered them.
   */
  lossAt: number
  rolledBack: DetectedRollback | undefined
  /** Present if this read-only replica has diverged from its upstream (L8 reader-divergence). */
  divergence?: DivergenceState
  doubts: UnconfirmedReportCounts
  counters: Record<string, number>
}

/** A linked peer. */
export interface PeerState {
  /** The peer's hello; absent until it has arrived. */
  hello: Hello | undefined
  complete: boolean
  repairing: boolean
  lastDigest: { at: number; agreed: boolean } | undefined
  /**
   * Dot counts at the last digest comparison. `seen` is the size of the peer's causal context.
   * `behind` is the size of the local context minus `seen`; negative if the peer was ahead.
   */
  dots: { seen: number; behind: number } | undefined
  /** Dots of the peer that are still missing here; absent while unknown. */
  dotsBehind: number | undefined
  clockOffsetMs: number | undefined
  /** How long a request to the peer has been unanswered; absent if none is pending. */
  unansweredMs: number | undefined
  lastReceipt: RepairResult | undefined
}

export function buildPeerState(peer: Peer, context: CausalContext, mono: number): PeerState {
  const { hello, complete, lastDigest, dots, unansweredSince, lastReceipt } = peer
  const waited = unansweredSince === undefined ? undefined : Math.round(mono - unansweredSince)
  return {
    hello: hello && { ...hello },
    complete,
    repairing: peer.session !== undefined,
    lastDigest: lastDigest && { ...lastDigest },
    dots: dots && { ...dots },
    dotsBehind: peer.dotsBehind(context),
    clockOffsetMs: peer.clockOffset,
    unansweredMs: waited && Math.max(0, waited),
    lastReceipt: lastReceipt && { ...lastReceipt },
  }
}
