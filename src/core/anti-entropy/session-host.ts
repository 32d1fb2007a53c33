/** The interface through which an anti-entropy session reaches the rest of the engine. */
import type { ActorId } from '../dots/bytes.ts'
import type { Intervals } from '../dots/intervals.ts'
import type { Hash } from '../map/item.ts'
import type { Replica } from '../map/replica.ts'
import type { PeerReportChecks } from '../trust/trust.ts'
import type { LinkBodies, LinkType } from '../wire/link.ts'
import type { Work } from '../work.ts'
import type { Comparison, Digest, Self } from './digest.ts'
import type { RepairResult } from './receipt.ts'
import type { RepairSizes } from './sizes.ts'
import type { Staging } from '../order/staging.ts'
import type { ContextPart } from '../dots/context.ts'
import type { Dot } from '../dots/dot.ts'

/** The steps to run after a digest comparison. They depend on earlier sessions with this peer. */
export interface Plan {
  pull: boolean
  ranges: 'none' | 'settled' | 'all'
  /**
   * This replica has no memory for the peer's items, so do not pull, not even to learn the peer's
   * write-order watermarks.
   */
  isFutile?: boolean
}

/**
 * Callbacks by which the sessions of a read-only leaf report divergence from its member. The member
 * never pulls from the leaf, so only the leaf can detect it (L8 reader-divergence).
 */
export interface DivergenceListener {
  /** A pull has ended. `ahead` has the local dots that the member lacks. */
  recordDotsAhead(ahead: ContextPart): void
  /**
   * Called when a range comparison ends. `unmatched`: dots of the member's items that are removed
   * or different here. `isWhole`: whether it compared all items.
   */
  recordUnmatchedDots(unmatched: readonly Dot[], isWhole: boolean): void
}

export interface SessionHost extends PeerReportChecks {
  replica: Replica
  sizes: RepairSizes
  hash: Hash
  /** The hash of this daemon's peer id, which is part of each of its actor ids. */
  peerHash: string
  staging: Staging
  /** How long an atomic pull may buffer its chunks. If negative, each is committed on arrival. */
  stagingMs: number
  /**
   * Receives the differences that a read-only leaf finds against a complete peer. Undefined on
   * other replicas, and while the peer is incomplete.
   */
  readonly reader: DivergenceListener | undefined
  self(): Self
  mono(): number
  send<T extends LinkType>(type: T, body: LinkBodies[T]): number
  submit(work: Work): void
  compared(theirs: Digest, comparison: Comparison): Plan
  /**
   * Whether a pull may begin (`peers/parallel-pulls.ts`). `isUrgent`: the pull is small, and a
   * convergence proof is waiting for it.
   */
  decidePullStart(isUrgent: boolean): 'now' | 'probe' | 'later'
  /**
   * Whether a paused pull may fetch its data, now that `pullOpen` has shown which dots it covers.
   */
  mayContinue(): boolean
  /**
   * A pull has opened. `part` has the dots that this replica lacks, out of the responder's whole
   * context or out of some buckets.
   */
  onOpened(part: Map<ActorId, Intervals>, wholeContext: boolean): void
  /** Called when a pull is committed. `complete`: the responder reports that it has all data. */
  onPulled(complete: boolean): void
  /** The responder has sent its watermarks. `offered`: the actors in which it is ahead. */
  onWatermarks(isVerified: boolean, offered: Iterable<ActorId>): void
  /**
   * Whether unknown local watermarks may be rebuilt from this peer's, after comparing all items.
   */
  mayVerify(): boolean
  /** Called when the local watermarks have been rebuilt from this peer's. */
  onVerified(): void
  /** Whether a range comparison may start although the digest comparison did not call for one. */
  mayStartRangeStep(): boolean
  onRangeStepStart(): void
  itemsRefused(count: number): void
  onFinished(receipt: RepairResult): void
}
