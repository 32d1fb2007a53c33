/** The interface through which an anti-entropy session reaches the rest of the engine. The rules are in docs/internals/protocol.md. */
import type { ActorId } from '../dots/bytes.ts'
import type { Intervals } from '../dots/intervals.ts'
import type { Change } from '../map/change.ts'
import type { Hash, Item } from '../items/item.ts'
import type { Replica } from '../map/replica.ts'
import type { DotRange } from '../dots/codec.ts'
import type { LinkBodies, LinkType } from '../wire/link.ts'
import type { CommitWork } from '../commits/work.ts'
import type { DigestComparison, Digest, LocalDigestFields } from './digest.ts'
import type { RepairResult } from '../contract/repair-result.ts'
import type { RepairSizes } from '../contract/repair-sizes.ts'
import type { StagingMemory } from './staging.ts'
import type { DotsByActor } from '../dots/context.ts'
import type { MutableDotSet } from '../dots/mutable-sets.ts'
import type { Dot } from '../dots/dot.ts'

/**
 * A peer's claim that these items of one key are gone. The peer names no delete or overwrite that
 * removed them, so it may simply have lost them.
 */
export interface UnprovenRemoval {
  /** The commit that would remove them. */
  change: Change
  items: readonly Item[]
  /** Whether the peer knows of the item's removal first-hand. */
  isFirstHand(item: Item): boolean
  /** Mutations that the peer may have applied, and of which not even the dot has arrived here. */
  possibleDeletes: number
}

/** The checks that an anti-entropy session applies to its peer's reports. */
export interface PeerReportChecks {
  judgeUnprovenRemovals(report: UnprovenRemoval): 'hold' | 'heard' | 'confirmed'
  /**
   * Checks a range of dots that the peer reports as removed. Returns the range, or undefined if it
   * ends implausibly far beyond `localMaxCounter` and must be ignored for now (R15 far-range).
   */
  filterImplausibleRange(range: DotRange, localMaxCounter: number): DotRange | undefined
  /** Reports a dot conflict: of two items with the same dot, `kept` stays and `lost` is dropped. */
  reportDotConflict(kept: Item, lost: Item | undefined): void
  /**
   * The keys to query this peer about, to confirm quarantined removals that other peers reported. A
   * peer is queried about each removal only once (R13 removal-guard).
   */
  takeKeysNeedingConfirmation(): Iterable<string>
  /** The number of items whose removal is quarantined, from all peers. */
  quarantinedItemCount(): number
}

/** The phases to run after a digest comparison. They depend on earlier sessions with this peer. */
export interface RepairPlan {
  pull: boolean
  /** Which items to reconcile. `settled`: only those without expiry and too old to be in flight. */
  ranges: 'none' | 'settled' | 'all'
  /**
   * True if one replica is full, and neither has changed. The session then skips the pull, even
   * if it needs the peer's write-order watermarks, which a pull would bring.
   */
  isFutile?: boolean
}

/**
 * Callbacks by which the sessions of a read-only leaf report divergence from its upstream. The
 * upstream never pulls from the leaf, so only the leaf can detect divergence
 * (L8 reader-divergence).
 */
export interface DivergenceListener {
  /** Called when a pull ends. `ahead`: the local dots that the upstream lacks. */
  recordDotsAhead(ahead: DotsByActor): void
  /**
   * Called when range reconciliation ends. `unmatched`: the dots of upstream items that are removed
   * or different here. `isExhaustive`: all items were compared.
   */
  recordUnmatchedDots(unmatched: readonly Dot[], isExhaustive: boolean): void
}

export interface RepairHost extends PeerReportChecks {
  replica: Replica
  sizes: RepairSizes
  hash: Hash
  /** The hash of this daemon's peer id, which is part of each of its actor ids. */
  peerHash: string
  staging: StagingMemory
  /**
   * The type ids of the keys in which key reconciliation has found that the peer has several types too. The
   * next pull takes their values at once, or a busy one would keep every pull from finishing (O13 type-change).
   */
  readonly concurrentTypes: Set<string>
  /** `order.wait` */
  orderWaitMs: number
  /** `expiry.skew` */
  skewMs: number
  /**
   * How long a pull may buffer its chunks in order to commit them together. If negative, each chunk
   * is committed on arrival.
   */
  bufferingBudgetMs: number
  /**
   * Receives the differences that a read-only leaf finds between itself and its upstream peer.
   * Defined only if this replica is such a leaf, and the peer reports itself as fully synced.
   */
  readonly divergenceListener: DivergenceListener | undefined
  localDigestFields(): LocalDigestFields
  mono(): number
  send<T extends LinkType>(type: T, body: LinkBodies[T]): number
  submit(work: CommitWork): void
  onDigestsCompared(theirs: Digest, comparison: DigestComparison): RepairPlan
  /**
   * Decides when a pull may start, given the pulls from other peers (`peers/parallel-pulls.ts`).
   * `isUrgent`: the pull is small, and a caller is waiting for this replica to catch up.
   */
  decidePullStart(isUrgent: boolean): 'now' | 'probe' | 'later'
  /**
   * Called when a `probe` pull, which first asks only for the missing dots, has its answer. Returns
   * whether to fetch their items: usually not if another pull is already fetching some of them.
   */
  mayResumePull(): boolean
  /**
   * Called when the peer's context has arrived in a pull. `missingDots`: its dots that this replica
   * lacks. Unless `coversAllActors`, the peer has sent only a part of its context.
   */
  onMissingDotsKnown(missingDots: Map<ActorId, Intervals>, coversAllActors: boolean): void
  /** `reported`: the dots that the pull has delivered, or reported as dead. */
  onPullCommitted(
    isPeerFullySynced: boolean,
    reported: MutableDotSet,
    dotsPeerLacks: DotsByActor,
  ): void
  /**
   * Called when the peer has reported its write-order watermarks. `actorsAhead`: the actors for
   * which the peer is ahead of this replica.
   */
  onPeerWatermarks(isVerified: boolean, actorsAhead: Iterable<ActorId>): void
  /** Whether this replica, if it does not know its write-order watermarks, may use this peer's. */
  mayRebuildWatermarks(): boolean
  /** Whether this replica, if it is out of order and equals the peer, may take the peer's. */
  mayAdoptWatermarks(): boolean
  /**
   * Called when this replica has rebuilt its lost watermarks from the peer's. A watermark is the
   * counter up to which a replica has applied one actor's writes in order.
   */
  onWatermarksRebuilt(): void
  /** Whether the minimum interval since the last range reconciliation with this peer has passed. */
  mayReconcileRanges(): boolean
  onRangeReconciliationStart(): void
  countRejectedItems(count: number): void
  onFinished(result: RepairResult): void
}
