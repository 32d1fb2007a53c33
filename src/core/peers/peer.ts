/**
 * The state of one linked peer, including when to compare digests with it next.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { backoffMs } from '../base/backoff.ts'
import type { CatchUpOutcome } from '../contract/query-results.ts'
import type { Responder } from '../anti-entropy/responder.ts'
import type { DigestComparison, Digest } from '../anti-entropy/digest.ts'
import type { RepairResult } from '../contract/repair-result.ts'
import type { RepairPlan } from '../anti-entropy/repair-host.ts'
import type { RepairSession } from '../anti-entropy/repair-session.ts'
import { toBinaryString } from '../dots/bytes.ts'
import type { ActorId } from '../dots/bytes.ts'
import type { CausalContext, DotsByActor } from '../dots/context.ts'
import * as intervals from '../dots/intervals.ts'
import type { Intervals } from '../dots/intervals.ts'
import type { Now } from '../base/now.ts'
import type * as messages from '../wire/messages.ts'
import { OutOfMemorySyncPause } from './full-replica-pause.ts'

/** The delay before a rejected peer is dialled again. */
export const REFUSED_RETRY_MS = 60_000

/** A peer that sends no hello within this time is disconnected. */
export const HELLO_TIMEOUT_MS = 15_000

/** A pending request to verify that this replica has all changes of a peer. */
export interface CatchUpCheck {
  /** The deadline, in monotonic time. */
  deadlineAt: number
  /**
   * Checks only for missing items, not for missed removals. This skips range reconciliation, which
   * is slow during writes.
   */
  itemsOnly: boolean
  done(outcome: CatchUpOutcome): void
}

/**
 * How long a difference between two replicas may be blamed on changes in flight. After this time:
 * - range reconciliation runs, even if recent writes could explain the difference;
 * - this replica stops waiting for dots that the peer has listed but not delivered.
 */
export const PERSISTENT_DIFFERENCE_MS = 2 * 60_000
/**
 * How long a pull must have run before its progress extends the wait for missing dots
 * (`shouldWaitForMissingDots`). Otherwise a pull that keeps failing and restarting could extend the
 * wait forever (R16 fault-containment).
 */
const LONG_PULL_MS = 2_000
/** The minimum interval between range reconciliations with one peer. */
const RECONCILE_INTERVAL_MS = 3_000
/**
 * The minimum interval between range reconciliations while the difference cannot be repaired, for
 * example because a mass removal is quarantined.
 */
const UNREPAIRABLE_INTERVAL_MS = 60_000
/** The same for a reader that has reported its divergence, which lasts until an operator acts. */
const DIVERGED_INTERVAL_MS = 60 * 60_000
/**
 * The delay until the next comparison if the digests differed, or the peer is not fully synced yet.
 * This gives gossip time to arrive. Under continuous writes the digests always differ, so the delay
 * doubles each time, up to the regular interval.
 */
const RECOMPARE_DELAY_MS = 1_000

export interface Hello {
  name: string
  nonce: string
  /** The peer's version of hearsay; an embedded engine may have none. */
  release: string | undefined
}

/** Extracts the fields of a hello message that are retained, and bounds their length. */
export function sanitizeHello({ name, nonce, release }: messages.Hello): Hello {
  return {
    name: name.slice(0, 256),
    nonce: toBinaryString(nonce),
    release: release?.slice(0, 64),
  }
}

/** The initial timestamps of a new `Peer`, in milliseconds on the monotonic clock. */
export interface PeerTimes {
  linkedAt: number
  nextDigestAt: number
  helloDeadlineAt: number
}

export class Peer {
  readonly id: string
  readonly responder: Responder
  /** Whether this side opened the connection. */
  dialled = false
  /**
   * Whether the peer is a leaf (an untrusted edge daemon), whose reports about other daemons are
   * ignored (N4 map-isolation). Only a leaf with write access to the map gets a `Peer`.
   */
  isLeaf = false
  hello: Hello | undefined
  /** Ids of the `greet` requests that wait for the hello. */
  helloWaiterIds: number[] = []
  /**
   * The map identity (a random id that tells unrelated maps apart) in the last hello sent to the
   * peer. If the identity changes, the hello is sent again.
   */
  sentMapIdentity: string | undefined
  /** The deadline for the peer's hello, in monotonic time. */
  helloDeadlineAt: number
  readonly #linkedAt: number
  /**
   * The daemons that this peer is linked to, each identified by the startup nonce from its hello.
   */
  neighbourNonces: Set<string> = new Set()
  /** The greatest nonce that the peer's list of neighbours speaks of (`gossip/neighbours.ts`). */
  neighboursThrough: string | undefined
  /** From the hello: whether the peer keeps a member list. */
  hasMemberList = false
  /** From the hello: the minimum interval between digest exchanges while the replicas agree. */
  requestedIntervalMs = 0
  readonly fullReplicaPause = new OutOfMemorySyncPause()
  /** Whether the failure detector suspects the link. */
  isSuspect = false
  /** Set once the peer has announced that it is stopping. */
  stopping: 'draining' | 'drained' | undefined
  /** Whether the peer has announced that it is leaving the fleet permanently. */
  isLeavingFleet = false
  session: RepairSession | undefined
  /** Ids of `repair` commands that wait for the running session, or for the next session. */
  repairCommandIds: number[] = []
  /**
   * Requests to verify that this replica has all of the peer's changes. Queued checks wait for the
   * next anti-entropy session. Running checks belong to the current session.
   */
  queuedChecks: CatchUpCheck[] = []
  runningChecks: CatchUpCheck[] = []
  /**
   * The start time of the latest session that verified that this replica had all of the peer's
   * changes.
   */
  caughtUpAt: Now | undefined
  /**
   * Whether the next pull also fetches dots that are so new that gossip may still deliver them.
   * True for the first pull on a link.
   */
  includeRecent = true
  /** Whether another session must start as soon as the running session ends. */
  shouldCompareAgain = false
  /** Monotonic time of the next comparison. */
  nextDigestAt: number
  /**
   * Monotonic time of this daemon's oldest unanswered request to the peer. Any message from the
   * peer clears it.
   */
  unansweredSince: number | undefined
  failureCount = 0
  /** Whether a pull from this peer was postponed because of a pull from another peer. */
  isPullPostponed = false
  /** See `RepairHost`. */
  readonly concurrentTypes = new Set<string>()
  /**
   * Whether the latest range reconciliation found removals but could apply none yet, for example
   * because they are quarantined (R13 removal-guard). Range reconciliation then runs less often.
   */
  foundOnlyDeferredRemovals = false
  /** Whether the latest range reconciliation compared all items, and found nothing to repair here. */
  foundNothingToRepair = false
  /**
   * Whether this replica is a read-only leaf that seems to have diverged from the peer. For
   * example, the leaf has writes that the peer has lost. Anti-entropy cannot repair that, because
   * no daemon pulls from a read-only leaf (L8 reader-divergence).
   */
  divergence: 'none' | 'suspected' | 'reported' = 'none'
  lastDigest: { at: number; agreed: boolean } | undefined
  /**
   * Dot counts at the last digest comparison. `seen` is the size of the peer's causal context.
   * `behind` is the peer's lag: the size of the local context minus `seen`.
   */
  dots: { seen: number; behind: number } | undefined
  lastReceipt: RepairResult | undefined
  /** The peer's wall clock minus the local wall clock, in milliseconds. */
  clockOffset: number | undefined
  /** Whether the peer has finished its initial sync, according to its latest digest. */
  complete = false
  /** How stale the peer's data was when the peer sent its latest digest, by its own account. */
  age: Digest['age']
  /**
   * The gaps in the local causal context that this peer cannot fill, as of the latest full pull. Used to
   * find dots that no peer has.
   */
  unfillableGaps: DotsByActor | undefined
  /**
   * The peer's latest report on its write-order watermarks (`map/watermarks/watermarks.ts`).
   * - `askedAt`: when the session that asked for the report began, in monotonic time.
   * - `isVerified`: whether the peer knows the watermarks of all its actors.
   */
  watermarks: { askedAt: number; isVerified: boolean } | undefined
  /**
   * The dots that this replica lacked when the peer last reported its causal context. Absent before
   * the first comparison.
   */
  #missingDots: ReadonlyMap<ActorId, Intervals> | undefined
  #missingReportedAt = 0
  /**
   * Used to measure replication lag. `missing`: dots that the peer had and this replica lacked at
   * time `at`. A newer list replaces this list only after all these dots have arrived.
   */
  #oldestMissing: { missing: ReadonlyMap<ActorId, Intervals>; at: number } | undefined
  /**
   * Whether the peer's last report covered only part of its causal context. A session with several
   * pulls receives the parts one by one.
   */
  #sentPartialContext = false
  /**
   * Monotonic time when a digest comparison first showed that the causal contexts differ. Cleared
   * when the peer sends its context, or the contexts are equal again.
   */
  #awaitingContextSince: number | undefined
  /** Monotonic time of the latest progress of a long pull. */
  #longPullProgressAt = -Infinity
  #hasDeliveredAllDots = false
  /**
   * The exponent of the backoff between digest exchanges (see `RECOMPARE_DELAY_MS`). Counts
   * consecutive exchanges in which the digests differed, or the peer called itself stale or not
   * fully synced.
   */
  #backoffAttempts = 0
  /** The number of consecutive digest differences that changes in flight cannot explain. */
  #unexplainedDiffCount = 0
  #differsSince: number | undefined
  /** The peer's lag at the last `#isPeerInBulkSync` call, to see how fast the lag shrinks. */
  #previousLagDots = Infinity
  #reconciledAt = -Infinity

  constructor(id: string, responder: Responder, times: PeerTimes) {
    this.id = id
    this.responder = responder
    this.nextDigestAt = times.nextDigestAt
    this.helloDeadlineAt = times.helloDeadlineAt
    this.#linkedAt = times.linkedAt
  }

  /**
   * Records the peer's digest, and decides which phases the current session runs next.
   * @param bulkSyncDotsMin range reconciliation is put off while the peer is busy fetching a
   * backlog of at least this many dots
   */
  planSessionFromDigest(
    theirs: Digest,
    comparison: DigestComparison,
    now: Now,
    bulkSyncDotsMin: number,
  ): RepairPlan {
    const { contextsEqual, fingerprintsEqual, settledEqual } = comparison
    const agreed = contextsEqual && fingerprintsEqual
    this.lastDigest = { at: now.wall, agreed }
    this.dots = { seen: theirs.dots, behind: comparison.behind }
    this.age = theirs.age
    const isCurrent = theirs.complete && (this.isLeaf || theirs.age?.isStale !== true)
    this.#backoffAttempts = agreed && isCurrent ? 0 : this.#backoffAttempts + 1
    this.complete = theirs.complete
    this.clockOffset = theirs.clock - now.wall
    if (contextsEqual) {
      this.#missingDots = new Map()
      this.#sentPartialContext = false
      this.#awaitingContextSince = undefined
      this.#oldestMissing = undefined
    } else if (this.fullReplicaPause.phase === 'reached') return { pull: false, ranges: 'none' }
    else {
      this.#awaitingContextSince ??= now.mono
    }
    if (fingerprintsEqual) {
      this.#differsSince = undefined
      this.#unexplainedDiffCount = 0
    } else {
      this.#differsSince ??= now.mono
      // Writes in flight cannot explain the difference if both replicas have seen the same dots, or
      // if they differ in items too old to be still in flight (`!settledEqual`).
      this.#unexplainedDiffCount =
        contextsEqual || !settledEqual ? this.#unexplainedDiffCount + 1 : 0
    }
    const ranges = this.#planRangeReconciliation(contextsEqual, now)
    const isDeferred =
      ranges !== 'none' && this.#isPeerInBulkSync(comparison.behind, bulkSyncDotsMin)
    if (isDeferred) this.#reconciledAt = now.mono
    return { pull: !contextsEqual, ranges: isDeferred ? 'none' : ranges }
  }

  /**
   * Whether the peer is receiving a large backlog, so that range reconciliation should wait. The
   * peer must be far behind, and catching up fast. `bulkSyncDotsMin` is the threshold both for the
   * lag and for the progress between two calls.
   */
  #isPeerInBulkSync(lagDots: number, bulkSyncDotsMin: number): boolean {
    const previousLagDots = this.#previousLagDots
    this.#previousLagDots = lagDots
    return lagDots >= bulkSyncDotsMin && previousLagDots - lagDots >= bulkSyncDotsMin
  }

  #planRangeReconciliation(contextsEqual: boolean, now: Now): RepairPlan['ranges'] {
    if (
      !contextsEqual &&
      this.fullReplicaPause.phase === 'due' &&
      this.mayReconcileRanges(now.mono)
    )
      return 'all'
    const isPersistent =
      this.#differsSince !== undefined && now.mono - this.#differsSince > PERSISTENT_DIFFERENCE_MS
    if (this.#unexplainedDiffCount < 2 && !isPersistent) return 'none'
    if (!this.mayReconcileRanges(now.mono)) return 'none'
    return contextsEqual || isPersistent ? 'all' : 'settled'
  }

  /**
   * Whether the two replicas differ in a way that no session of this replica can repair. What a
   * peer that lags lacks, it must pull itself, and a rate limit can make that take long.
   */
  get #isUnrepairable(): boolean {
    const isOnlyLagging = this.foundNothingToRepair && (this.dots?.behind ?? 0) > 0
    return isOnlyLagging || this.divergence !== 'none' || this.fullReplicaPause.phase !== 'none'
  }

  get #reconcileIntervalMs(): number {
    if (this.divergence === 'reported') return DIVERGED_INTERVAL_MS
    return this.foundOnlyDeferredRemovals || this.#isUnrepairable
      ? UNREPAIRABLE_INTERVAL_MS
      : RECONCILE_INTERVAL_MS
  }

  /** Whether the minimum interval since the last range reconciliation has passed, and any backoff. */
  mayReconcileRanges(mono: number): boolean {
    if (this.fullReplicaPause.isBackingOff) return false
    return mono - this.#reconciledAt >= this.#reconcileIntervalMs
  }

  /**
   * Starts the minimum interval that `mayReconcileRanges` enforces. Called when range
   * reconciliation really begins, so that a postponed session does not delay the next attempt.
   */
  recordReconciliationStart(mono: number): void {
    this.#reconciledAt = mono
  }

  /**
   * Records the dots that the peer has and this replica lacks. `isPart`: the peer has reported only
   * some of its causal context.
   */
  recordMissingDots(
    missing: ReadonlyMap<ActorId, Intervals>,
    localContext: CausalContext,
    { mono, isPart = false }: { mono: number; isPart?: boolean },
  ): void {
    const first = this.#oldestMissing
    if (first === undefined || countStillMissing(first.missing, localContext) === 0) {
      this.#oldestMissing = { missing, at: mono }
    }
    this.#missingDots = missing
    this.#missingReportedAt = mono
    this.#sentPartialContext = isPart
    this.#awaitingContextSince = undefined
  }

  /**
   * Assigns the queued catch-up checks to the new session. Returns whether the session has checks.
   */
  startQueuedCatchUpChecks(): boolean {
    this.runningChecks.push(...this.queuedChecks.splice(0))
    return this.runningChecks.length > 0
  }

  restartTimeouts(mono: number): void {
    if (this.session !== undefined) this.session.lastActivityAt = mono
    this.responder.restartTimeouts()
    if (this.unansweredSince !== undefined) this.unansweredSince = mono
  }

  /** How many of the peer's reported dots this replica still lacks; undefined before any report. */
  dotsBehind(localContext: CausalContext): number | undefined {
    return this.#missingDots && countStillMissing(this.#missingDots, localContext)
  }

  /**
   * When this replica fell behind the peer, in monotonic time: roughly when it learnt of the oldest
   * dot that is still missing. Undefined if no dot is known to be missing.
   */
  lagStartTime(localContext: CausalContext): number | undefined {
    if ((this.dotsBehind(localContext) ?? 0) === 0) return undefined
    const first = this.#oldestMissing
    const isStillMissing = first !== undefined && countStillMissing(first.missing, localContext) > 0
    return isStillMissing ? first.at : this.#missingReportedAt
  }

  /**
   * Whether this replica should still expect dots from the peer, and so does not count as caught
   * up. True while dots are known to be missing, or while the peer has yet to list its dots. Turns
   * false after waiting for `PERSISTENT_DIFFERENCE_MS` (R16 fault-containment).
   */
  shouldWaitForMissingDots(localContext: CausalContext, mono: number): boolean {
    const since = this.#waitingForDotsSince(localContext)
    return (
      since !== undefined &&
      mono - Math.max(since, this.#longPullProgressAt) <= PERSISTENT_DIFFERENCE_MS
    )
  }

  /**
   * Called when data arrives from the peer. If the pull has run for over `LONG_PULL_MS`, extends
   * the time for which this replica waits for missing dots. Shorter pulls are ignored: they may be
   * futile retries, which must not extend the wait forever.
   */
  recordPullProgress(mono: number): void {
    if (mono - (this.session?.activePull?.startedAt ?? mono) > LONG_PULL_MS)
      this.#longPullProgressAt = mono
  }

  #waitingForDotsSince(localContext: CausalContext): number | undefined {
    if (this.#missingDots === undefined) return this.#linkedAt
    const partialContextAt = this.#sentPartialContext ? this.#missingReportedAt : undefined
    // The wait began when dots were found missing. If no dot is known to be missing, this replica
    // may still be waiting for the peer's causal context: for the remaining parts, or for all of it
    // after a digest mismatch. That can take long, because another pull may have to finish first.
    return this.lagStartTime(localContext) ?? partialContextAt ?? this.#awaitingContextSince
  }

  /** Whether this replica has caught up with the peer at least once since the link opened. */
  hasLocalReplicaEverCaughtUp(localContext: CausalContext): boolean {
    return (this.#hasDeliveredAllDots ||=
      !this.#sentPartialContext && this.dotsBehind(localContext) === 0)
  }

  /**
   * Whether the peer may have dots that this replica lacks. True if the peer has listed dots that
   * have not arrived yet. Also true after a digest mismatch, until the peer has sent its whole
   * causal context.
   */
  mayHaveUnpulledDots(localContext: CausalContext): boolean {
    const isUnreported = this.#sentPartialContext || this.#awaitingContextSince !== undefined
    return isUnreported || (this.dotsBehind(localContext) ?? 0) > 0
  }

  /** Resets the delay between digest comparisons, which doubles after each mismatch. */
  resetComparisonBackoff(): void {
    this.#backoffAttempts = 0
  }

  /** The delay until the next digest exchange. `intervalMs` is the regular interval. */
  nextComparisonDelayMs(intervalMs: number): number {
    if (this.#isUnrepairable) return intervalMs
    // Compare again soon: range reconciliation starts only after two consecutive comparisons show a
    // difference that changes in flight cannot explain.
    if (this.#unexplainedDiffCount > 0) return Math.min(RECOMPARE_DELAY_MS, intervalMs)
    if (this.#backoffAttempts === 0) return intervalMs
    return backoffMs(RECOMPARE_DELAY_MS, this.#backoffAttempts - 1, intervalMs)
  }
}

function countStillMissing(
  missing: ReadonlyMap<ActorId, Intervals>,
  context: CausalContext,
): number {
  let dots = 0
  for (const [actor, set] of missing) {
    dots += intervals.countMissing(set, context.get(actor))
  }
  return dots
}
