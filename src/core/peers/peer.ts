/**
 * The state of one linked peer, including when to compare digests with it next.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { backoff } from '../backoff.ts'
import type { ProofOutcome } from '../answers.ts'
import type { Responder } from '../anti-entropy/responder.ts'
import type { Comparison, Digest } from '../anti-entropy/digest.ts'
import type { RepairResult } from '../anti-entropy/receipt.ts'
import type { Plan } from '../anti-entropy/session-host.ts'
import type { RepairSession } from '../anti-entropy/session.ts'
import { toBinary } from '../dots/bytes.ts'
import type { ActorId } from '../dots/bytes.ts'
import type { Context } from '../dots/context.ts'
import * as intervals from '../dots/intervals.ts'
import type { Intervals } from '../dots/intervals.ts'
import type { Now } from '../now.ts'
import type * as messages from '../wire/messages.ts'
import type { GapReport } from './gaps.ts'
import { Standstill } from './standstill.ts'

/** A pending request to verify that this replica has all changes of a peer. */
export interface ProofRequest {
  /** The deadline, in monotonic time. */
  by: number
  /**
   * Checks only for missing items, not for missed removals. This skips range reconciliation, which
   * is slow during writes.
   */
  itemsOnly: boolean
  done(outcome: ProofOutcome): void
}

/**
 * If two replicas differ for this long, range reconciliation runs even while writes continue. Also
 * the timeout for dots that a peer has reported but not delivered.
 */
export const PERSISTENT_MS = 2 * 60_000
/**
 * A pull that runs longer than this is a real transfer, so its progress extends the wait for the
 * peer's missing dots. A shorter pull may be a retry for dots that never arrive, and must not
 * extend the wait forever (R16 fault-containment).
 */
const LONG_PULL_MS = 2_000
/** The minimum interval between range reconciliations with one peer. */
const RANGES_EVERY_MS = 3_000
/**
 * The minimum interval between range reconciliations while the difference cannot be repaired, for
 * example because a mass removal is quarantined.
 */
const RANGES_EVERY_WHEN_HELD_BACK_MS = 60_000
/**
 * The delay until the next comparison if the digests differed, or the peer is not fully synced yet.
 * By then the changes in flight have arrived, or were lost and are old enough to be pulled. The
 * delay doubles while the difference persists, up to the regular interval, so continuous writes
 * cause no more comparisons than an idle map.
 */
const PROVISIONAL_RETRY_MS = 1_000

export interface Hello {
  name: string
  nonce: string
  /** The peer's version of hearsay; absent for 0.1.0. */
  release: string | undefined
}

/** Extracts the fields of a hello message that are retained, and bounds their length. */
export function sanitizeHello({ name, nonce, release }: messages.Hello): Hello {
  return {
    name: name.slice(0, 256),
    nonce: toBinary(nonce),
    release: release?.slice(0, 64),
  }
}

/** Monotonic milliseconds. */
export interface PeerTimes {
  linkedAt: number
  nextDigestAt: number
  helloBy: number
}

export class Peer {
  readonly id: string
  readonly answerer: Responder
  /** Whether this side opened the connection. */
  dialled = false
  /**
   * Whether the peer is a leaf (an edge daemon that replicates only some maps) with write access. A
   * leaf is untrusted, so its reports about other daemons are ignored (N4 map-isolation).
   */
  isLeaf = false
  hello: Hello | undefined
  /** Ids of the `greet` requests that wait for the hello. */
  greetRequests: number[] = []
  /**
   * The map identity (a random id that tells unrelated maps apart) in the last hello sent to the
   * peer. If the identity changes, the hello is sent again.
   */
  sentIdentity: string | undefined
  /** The deadline for the peer's hello, in monotonic time. */
  helloBy: number
  readonly #linkedAt: number
  /**
   * The daemons that this peer is linked to, each identified by the startup nonce from its hello.
   */
  neighbours: ReadonlySet<string> = new Set()
  /** From the hello: whether the peer keeps a member list. */
  hasMemberList = false
  /** From the hello: the minimum interval between digest exchanges while the replicas agree. */
  idleMs = 0
  /** From the hello: whether the peer preserves the order of writes. */
  isOrdered = false
  /**
   * From the hello: whether the peer can leave out of a pull the items that this replica has
   * skipped for lack of memory (R19 skip-when-full).
   */
  omitsSkipped = false
  readonly standstill = new Standstill()
  /** The highest data format that the peer offers; 0 before its hello. */
  formatMax = 0
  /** Whether the failure detector suspects the link. */
  isSuspect = false
  /** Set once the peer has announced that it is stopping. */
  stopping: 'draining' | 'drained' | undefined
  /** Whether the peer has announced that it is leaving the fleet permanently. */
  leaves = false
  session: RepairSession | undefined
  /** Ids of `repair` commands that wait for the running session, or for the next session. */
  waiting: number[] = []
  /**
   * Requests to verify that this replica has all of the peer's changes. Queued checks wait for the
   * next anti-entropy session. Running checks belong to the current session.
   */
  proofs: ProofRequest[] = []
  proving: ProofRequest[] = []
  /**
   * The monotonic start time of the latest session that verified that this replica had all of the
   * peer's changes.
   */
  provenAt: number | undefined
  /**
   * Whether the next pull also fetches dots that are so new that gossip may still deliver them.
   * True for the first pull on a link.
   */
  includeRecent = true
  /** Whether another session must start as soon as the running session ends. */
  askAgain = false
  /** Monotonic time of the next comparison. */
  nextDigestAt: number
  /**
   * Monotonic time of the oldest request since the peer's last message; absent if there is none.
   */
  unansweredSince: number | undefined
  failures = 0
  /** Whether a pull from this peer was postponed because of a pull from another peer. */
  postponed = false
  /**
   * Whether the only differences in the latest session were removals that are quarantined until a
   * mass removal is approved (R13 removal-guard). Range reconciliation would only find them again,
   * so it runs less often.
   */
  onlyHeldBack = false
  /**
   * Whether this replica is a read-only leaf that differs from the peer in a way that no session
   * can repair (L8 reader-divergence).
   */
  isDiverging = false
  lastDigest: { at: number; agreed: boolean } | undefined
  /**
   * As of the last digest comparison: `seen` is the number of dots in the peer's causal context,
   * and `behind` is how many fewer that was than this replica had.
   */
  dots: { seen: number; behind: number } | undefined
  lastReceipt: RepairResult | undefined
  /** The peer's wall clock minus the local wall clock, in milliseconds. */
  clockOffset: number | undefined
  /** Whether the peer has finished its initial sync, according to its latest digest. */
  complete = false
  /** How long ago the peer was last known to have all data, according to its latest digest. */
  age: Digest['age']
  /**
   * The gaps in the local causal context, and the dots that the peer offered, at the latest pull
   * that compared the whole context. Used to find dots that no peer has.
   */
  gapReport: GapReport | undefined
  /**
   * The latest request for the peer's watermarks (per-actor counters up to which writes were
   * applied in order). `askedAt` is monotonic. `isVerified`: the peer knew its watermarks to be
   * correct.
   */
  watermarks: { askedAt: number; isVerified: boolean } | undefined
  /**
   * The dots of the peer's last reported causal context that this replica lacked at that time;
   * absent before the first comparison.
   */
  #missing: ReadonlyMap<ActorId, Intervals> | undefined
  #missingAt = 0
  /**
   * The oldest set of dots that the peer reported and that has not fully arrived. Replication lag
   * is measured from its time, `at`.
   */
  #firstMissing: { missing: ReadonlyMap<ActorId, Intervals>; at: number } | undefined
  /**
   * Whether the peer's last report covered only part of its causal context. A session with several
   * pulls receives the parts one by one.
   */
  #sentPartialContext = false
  /**
   * Monotonic time when a digest comparison first showed that the causal contexts differ. Cleared
   * when the peer sends its context, or the contexts are equal again.
   */
  #unreportedSince: number | undefined
  /** Monotonic time of the latest progress of a long pull. */
  #deliveredAt = -Infinity
  #wasFullyPulled = false
  /**
   * The number of consecutive digest exchanges that showed a difference or a stale peer. The delay
   * until the next exchange doubles with each.
   */
  #backoffAttempts = 0
  /** The number of consecutive digest differences that changes in flight cannot explain. */
  #settledDiffers = 0
  #differsSince: number | undefined
  /** How many dots the peer was behind this replica when range reconciliation was last planned. */
  #behind = Infinity
  #rangesAt = -Infinity

  constructor(id: string, answerer: Responder, times: PeerTimes) {
    this.id = id
    this.answerer = answerer
    this.nextDigestAt = times.nextDigestAt
    this.helloBy = times.helloBy
    this.#linkedAt = times.linkedAt
  }

  /**
   * Records the peer's digest, and decides which phases the current session runs next.
   * @param bulkSyncDotsMin the lag, in dots, from which the peer may count as syncing in bulk
   */
  compared(theirs: Digest, comparison: Comparison, now: Now, fill: number): Plan {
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
      this.#missing = new Map()
      this.#sentPartialContext = false
      this.#unreportedSince = undefined
      this.#firstMissing = undefined
    } else if (this.standstill.phase === 'reached') return { pull: false, ranges: 'none' }
    else {
      this.#unreportedSince ??= now.mono
    }
    if (fingerprintsEqual) {
      this.#differsSince = undefined
      this.#settledDiffers = 0
    } else {
      this.#differsSince ??= now.mono
      // If the contexts are equal, no change in flight can explain a difference.
      this.#settledDiffers = contextsEqual || !settledEqual ? this.#settledDiffers + 1 : 0
    }
    const ranges = this.#planRangeReconciliation(contextsEqual, now)
    const isDeferred = ranges !== 'none' && this.#isBulkSyncing(comparison.behind, fill)
    if (isDeferred) this.#rangesAt = now.mono
    return { pull: !contextsEqual, ranges: isDeferred ? 'none' : ranges }
  }

  /**
   * Whether the peer is receiving a large backlog, so that range reconciliation should wait. True
   * if its lag is at least `bulkSyncDotsMin` dots, and has shrunk by at least that many since the
   * previous call, if any.
   */
  #isBulkSyncing(behind: number, fill: number): boolean {
    const before = this.#behind
    this.#behind = behind
    return behind >= fill && before - behind >= fill
  }

  #planRangeReconciliation(contextsEqual: boolean, now: Now): Plan['ranges'] {
    if (!contextsEqual && this.standstill.phase === 'due' && this.mayStartRangeStep(now.mono))
      return 'all'
    const isPersistent =
      this.#differsSince !== undefined && now.mono - this.#differsSince > PERSISTENT_MS
    if (this.#settledDiffers < 2 && !isPersistent) return 'none'
    if (!this.mayStartRangeStep(now.mono)) return 'none'
    return contextsEqual || isPersistent ? 'all' : 'settled'
  }

  /** Whether the two replicas differ in a way that no session can repair. */
  get #isUnrepairable(): boolean {
    return this.isDiverging || this.standstill.phase !== 'none'
  }

  /** Whether the minimum interval since the last range reconciliation has passed. */
  mayStartRangeStep(mono: number): boolean {
    const every =
      this.onlyHeldBack || this.#isUnrepairable ? RANGES_EVERY_WHEN_HELD_BACK_MS : RANGES_EVERY_MS
    return mono - this.#rangesAt >= every
  }

  /**
   * Records the start of range reconciliation. A session that is postponed before this point does
   * not count towards the rate limit.
   */
  onRangeStepStart(mono: number): void {
    this.#rangesAt = mono
  }

  /**
   * Records the dots that the peer has and this replica lacks. `isPart`: the peer has reported only
   * some of its causal context.
   */
  noteMissing(
    missing: ReadonlyMap<ActorId, Intervals>,
    context: Context,
    { mono, isPart = false }: { mono: number; isPart?: boolean },
  ): void {
    const first = this.#firstMissing
    if (first === undefined || countMissing(first.missing, context) === 0) {
      this.#firstMissing = { missing, at: mono }
    }
    this.#missing = missing
    this.#missingAt = mono
    this.#sentPartialContext = isPart
    this.#unreportedSince = undefined
  }

  /**
   * Assigns the queued catch-up checks to the new session. Returns whether the session has checks.
   */
  assignPendingProofs(): boolean {
    this.proving.push(...this.proofs.splice(0))
    return this.proving.length > 0
  }

  restartTimeouts(mono: number): void {
    if (this.session !== undefined) this.session.progressAt = mono
    this.answerer.restartTimeouts()
    if (this.unansweredSince !== undefined) this.unansweredSince = mono
  }

  /** How many of the peer's reported dots this replica still lacks; undefined before any report. */
  dotsBehind(context: Context): number | undefined {
    return this.#missing && countMissing(this.#missing, context)
  }

  /** Monotonic time since which this replica has lacked a dot that the peer reported, if any. */
  behindSince(context: Context): number | undefined {
    if ((this.dotsBehind(context) ?? 0) === 0) return undefined
    const first = this.#firstMissing
    const lasts = first !== undefined && countMissing(first.missing, context) > 0
    return lasts ? first.at : this.#missingAt
  }

  /**
   * Whether the peer has dots that are still in flight to this replica, or may have some because it
   * has not reported yet. The wait for a dot times out after `PERSISTENT_DIFFERENCE_MS`
   * (R16 fault-containment).
   */
  isAhead(context: Context, mono: number): boolean {
    const since = this.#aheadSince(context)
    return since !== undefined && mono - Math.max(since, this.#deliveredAt) <= PERSISTENT_MS
  }

  /**
   * Records that data has arrived from the peer. During a long pull, this restarts the timeout of
   * `shouldWaitForMissingDots`.
   */
  noteProgress(mono: number): void {
    if (mono - (this.session?.pull?.since ?? mono) > LONG_PULL_MS) this.#deliveredAt = mono
  }

  #aheadSince(context: Context): number | undefined {
    if (this.#missing === undefined) return this.#linkedAt
    const partialContextAt = this.#sentPartialContext ? this.#missingAt : undefined
    // The last case: the digests differed, but no pull has listed the missing dots yet. That can
    // last a while, because most pulls are postponed while another peer's pull runs.
    return this.behindSince(context) ?? partialContextAt ?? this.#unreportedSince
  }

  /**
   * Whether this replica has received all dots that the peer had at some comparison on this link.
   */
  wasFullyPulled(context: Context): boolean {
    return (this.#wasFullyPulled ||= !this.#sentPartialContext && this.dotsBehind(context) === 0)
  }

  /**
   * Whether the peer may have dots that this replica lacks. True if reported dots have not arrived,
   * or if the peer's causal context differs and has not been received in full.
   */
  hasMore(context: Context): boolean {
    const isUnreported = this.#sentPartialContext || this.#unreportedSince !== undefined
    return isUnreported || (this.dotsBehind(context) ?? 0) > 0
  }

  /** Resets the backoff between comparisons, however long the replicas have differed. */
  resetComparisonBackoff(): void {
    this.#backoffAttempts = 0
  }

  /** The delay until the next digest exchange. `intervalMs` is the regular interval. */
  nextComparisonDelay(interval: number): number {
    if (this.#isUnrepairable) return interval
    // Compare again soon: range reconciliation starts only after two consecutive comparisons show a
    // difference that changes in flight cannot explain.
    if (this.#settledDiffers > 0) return Math.min(PROVISIONAL_RETRY_MS, interval)
    if (this.#backoffAttempts === 0) return interval
    return backoff(PROVISIONAL_RETRY_MS, this.#backoffAttempts - 1, interval)
  }
}

function countMissing(missing: ReadonlyMap<ActorId, Intervals>, context: Context): number {
  let dots = 0
  for (const [actor, set] of missing) {
    dots += intervals.count(intervals.subtract(set, context.get(actor)))
  }
  return dots
}
