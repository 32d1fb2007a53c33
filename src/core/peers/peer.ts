/**
 * What the core knows about a linked peer, and when to compare with it again.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { ProofOutcome } from '../answers.ts'
import type { Answerer } from '../anti-entropy/answerer.ts'
import type { Comparison, Digest } from '../anti-entropy/digest.ts'
import type { Receipt } from '../anti-entropy/receipt.ts'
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

/** Someone waits for the answer whether this replica has everything that a peer has. */
export interface ProofRequest {
  /** Monotonic time when the wait ends. */
  by: number
  /** Removals need not be proved. That saves the range step, which takes long during writes. */
  itemsOnly: boolean
  done(outcome: ProofOutcome): void
}

/** If a difference lasts this long, it is searched for, whatever else is in progress. */
export const PERSISTENT_MS = 2 * 60_000
/** Shorter pulls may be retries of what never arrives, so they extend no wait (R16). */
const LONG_PULL_MS = 2_000
/** How often the range step with one peer may run. */
const RANGES_EVERY_MS = 3_000
/** How often the range step may run while it finds only removals that are held back already. */
const RANGES_EVERY_WHEN_HELD_BACK_MS = 60_000
/**
 * How soon the next comparison follows one that differed, or one with a peer that is not complete yet. By then the changes
 * in flight have arrived, or were lost and are no longer left to gossip. The time doubles while differences persist, up to
 * the usual interval. So continuous writes cost no more comparisons than silence.
 */
const PROVISIONAL_RETRY_MS = 1_000

export interface Hello {
  name: string
  nonce: string
  /** The version of hearsay that it runs; absent for 0.1.0. */
  release: string | undefined
}

/** What is kept from a greeting. */
export function helloOf({ name, nonce, release }: messages.Hello): Hello {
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
  readonly answerer: Answerer
  /** Whether this side dialled. */
  dialled = false
  /** It is a writing leaf, so it speaks only for itself, and is not trusted (N4). */
  isLeaf = false
  hello: Hello | undefined
  /** Ids of the `greet` requests that wait for the hello. */
  greetedFor: number[] = []
  /** The identity of this map that was last sent to the peer. */
  sentIdentity: string | undefined
  /** Monotonic time when it must have said hello. */
  helloBy: number
  readonly #linkedAt: number
  /** Nonces of the peers with which this peer says that it is linked. */
  neighbours: ReadonlySet<string> = new Set()
  /** By its hello: whether it keeps a member list, and the shortest time between two comparisons that find nothing. */
  hasMemberList = false
  idleMs = 0
  /** By its hello: whether it keeps the order of writes. */
  isOrdered = false
  /** By its hello: whether it omits the items that a pull names as skipped (R19). */
  omitsSkipped = false
  readonly standstill = new Standstill()
  /** The latest format that it offers; 0 before its hello. */
  formatMax = 0
  /** Whether the failure detector suspects the link. */
  isSuspect = false
  /** Absent unless it has said that it stops. */
  stopping: 'draining' | 'drained' | undefined
  /** It has said that it stops for good. */
  leaves = false
  session: RepairSession | undefined
  /** Ids of `repair` commands that wait for the running session, or for the next one. */
  waiting: number[] = []
  /** Proofs for the next session, and those for the running one. */
  proofs: ProofRequest[] = []
  proving: ProofRequest[] = []
  /** Monotonic time when the latest session began that showed that this replica had everything the peer had then. */
  provenAt: number | undefined
  /** The first pull on a link leaves nothing to gossip. */
  includeRecent = true
  /** During a session something was found that needs another one directly after it. */
  askAgain = false
  /** Monotonic time of the next comparison. */
  nextDigestAt: number
  /** Monotonic time when the peer was asked something, if it has sent nothing since. */
  unansweredSince: number | undefined
  failures = 0
  /** The peer had something for this replica during a pull from another peer. */
  postponed = false
  /** Its latest session brought only removals that were held back already (R13). Every range step will bring them again. */
  onlyHeldBack = false
  /** This replica is a reader, and differs from the peer in a way that no session repairs (L8). */
  isDiverging = false
  lastDigest: { at: number; agreed: boolean } | undefined
  /** How many dots it had at the last comparison, and by how many this was less than this replica had. */
  dots: { seen: number; behind: number } | undefined
  lastReceipt: Receipt | undefined
  clockOffset: number | undefined
  complete = false
  /** By its latest digest. */
  age: Digest['age']
  /** From the latest pull that covered all actors. */
  gapReport: GapReport | undefined
  /** When its latest watermarks were requested, in monotonic time, and whether they were verified. */
  watermarks: { askedAt: number; isVerified: boolean } | undefined
  /** What this replica lacked of the peer's context when the peer last sent it; absent before the first comparison. */
  #missing: ReadonlyMap<ActorId, Intervals> | undefined
  #missingAt = 0
  /** The oldest such report of which something is still missing. It dates the lag. */
  #firstMissing: { missing: ReadonlyMap<ActorId, Intervals>; at: number } | undefined
  /** The peer last sent only a part of its context. A session with several pulls gets one part after the other. */
  #sentPartialContext = false
  /** Monotonic time of the first comparison that showed different contexts, if the peer has not sent its context since. */
  #unreportedSince: number | undefined
  /** Monotonic time of the latest progress of a long pull. */
  #deliveredAt = -Infinity
  #hasGivenAll = false
  /** How many comparisons in a row are expected to change soon. */
  #provisional = 0
  #settledDiffers = 0
  #differsSince: number | undefined
  /** By how many dots it was behind this replica when the range step was last planned. */
  #behind = Infinity
  #rangesAt = -Infinity

  constructor(id: string, answerer: Answerer, times: PeerTimes) {
    this.id = id
    this.answerer = answerer
    this.nextDigestAt = times.nextDigestAt
    this.helloBy = times.helloBy
    this.#linkedAt = times.linkedAt
  }

  /** Notes the result of a comparison, and returns what must be done. `fill` is that of the sizes. */
  compared(theirs: Digest, comparison: Comparison, now: Now, fill: number): Plan {
    const { contextsEqual, fingerprintsEqual, settledEqual } = comparison
    const agreed = contextsEqual && fingerprintsEqual
    this.lastDigest = { at: now.wall, agreed }
    this.dots = { seen: theirs.dots, behind: comparison.behind }
    this.age = theirs.age
    const isCurrent = theirs.complete && (this.isLeaf || theirs.age?.isStale !== true)
    this.#provisional = agreed && isCurrent ? 0 : this.#provisional + 1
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
    const ranges = this.#planRanges(contextsEqual, now)
    const isDeferred = ranges !== 'none' && this.#isFilling(comparison.behind, fill)
    if (isDeferred) this.#rangesAt = now.mono
    return { pull: !contextsEqual, ranges: isDeferred ? 'none' : ranges }
  }

  /** Whether the peer is filling its map, so that the range step waits. It waits once, and once more for every `fill` dots that the peer lacked. */
  #isFilling(behind: number, fill: number): boolean {
    const before = this.#behind
    this.#behind = behind
    return behind >= fill && before - behind >= fill
  }

  #planRanges(contextsEqual: boolean, now: Now): Plan['ranges'] {
    if (!contextsEqual && this.standstill.phase === 'due' && this.maySearch(now.mono)) return 'all'
    const isPersistent =
      this.#differsSince !== undefined && now.mono - this.#differsSince > PERSISTENT_MS
    if (this.#settledDiffers < 2 && !isPersistent) return 'none'
    if (!this.maySearch(now.mono)) return 'none'
    return contextsEqual || isPersistent ? 'all' : 'settled'
  }

  /** Whether the two differ in a way that no session repairs. */
  get #differsForGood(): boolean {
    return this.isDiverging || this.standstill.phase !== 'none'
  }

  /** Whether the last range step was long enough ago. */
  maySearch(mono: number): boolean {
    const every =
      this.onlyHeldBack || this.#differsForGood ? RANGES_EVERY_WHEN_HELD_BACK_MS : RANGES_EVERY_MS
    return mono - this.#rangesAt >= every
  }

  /** The range step begins. A session that was postponed before it did not use up a turn. */
  rangesBegin(mono: number): void {
    this.#rangesAt = mono
  }

  /** Records what this replica lacks of the peer's context, or of its first parts. */
  noteMissing(
    missing: ReadonlyMap<ActorId, Intervals>,
    context: Context,
    { mono, isPart = false }: { mono: number; isPart?: boolean },
  ): void {
    const first = this.#firstMissing
    if (first === undefined || stillMissing(first.missing, context) === 0) {
      this.#firstMissing = { missing, at: mono }
    }
    this.#missing = missing
    this.#missingAt = mono
    this.#sentPartialContext = isPart
    this.#unreportedSince = undefined
  }

  /** Assigns the waiting proofs to the session that begins now. Returns whether there are any. */
  takeProofs(): boolean {
    this.proving.push(...this.proofs.splice(0))
    return this.proving.length > 0
  }

  /** Every timeout for this peer starts again now. */
  restartTimeouts(mono: number): void {
    if (this.session !== undefined) this.session.progressAt = mono
    this.answerer.restartTimeouts()
    if (this.unansweredSince !== undefined) this.unansweredSince = mono
  }

  /** Dots that the peer had when it last reported, and that have not arrived since in any way; undefined while unknown. */
  dotsBehind(context: Context): number | undefined {
    return this.#missing && stillMissing(this.#missing, context)
  }

  /** Monotonic time since which one of those dots is known to be missing; undefined if none is. */
  behindSince(context: Context): number | undefined {
    if ((this.dotsBehind(context) ?? 0) === 0) return undefined
    const first = this.#firstMissing
    const lasts = first !== undefined && stillMissing(first.missing, context) > 0
    return lasts ? first.at : this.#missingAt
  }

  /**
   * Whether the peer has dots that are still in flight to this replica, or may have some, because it has not reported yet. If a dot
   * does not arrive for long, it is no longer waited for (R16).
   */
  isAhead(context: Context, mono: number): boolean {
    const since = this.#aheadSince(context)
    return since !== undefined && mono - Math.max(since, this.#deliveredAt) <= PERSISTENT_MS
  }

  /** Something has arrived from the peer. If a long pull is under way, its dots are still in flight. */
  noteProgress(mono: number): void {
    if (mono - (this.session?.pull?.since ?? mono) > LONG_PULL_MS) this.#deliveredAt = mono
  }

  #aheadSince(context: Context): number | undefined {
    if (this.#missing === undefined) return this.#linkedAt
    const partialContextAt = this.#sentPartialContext ? this.#missingAt : undefined
    // Most pulls are postponed while another peer is pulled from. This peer reports what it has when its turn comes.
    return this.behindSince(context) ?? partialContextAt ?? this.#unreportedSince
  }

  /** Whether everything that the peer had at some comparison on this link has arrived. */
  hasGivenAll(context: Context): boolean {
    return (this.#hasGivenAll ||= !this.#sentPartialContext && this.dotsBehind(context) === 0)
  }

  /** Whether it reported something that has not arrived, or reported only a part, or has not reported yet. */
  hasMore(context: Context): boolean {
    const isUnreported = this.#sentPartialContext || this.#unreportedSince !== undefined
    return isUnreported || (this.dotsBehind(context) ?? 0) > 0
  }

  /** The next comparisons follow each other quickly again, however long the two have differed. */
  expectChange(): void {
    this.#provisional = 0
  }

  /** How long to wait for the next comparison if the usual time between two is `interval`. */
  nextIn(interval: number): number {
    if (this.#differsForGood) return interval
    // One difference that did not go away proves nothing yet. The second starts the range step.
    if (this.#settledDiffers > 0) return Math.min(PROVISIONAL_RETRY_MS, interval)
    if (this.#provisional === 0) return interval
    return Math.min(PROVISIONAL_RETRY_MS * 2 ** (this.#provisional - 1), interval)
  }
}

function stillMissing(missing: ReadonlyMap<ActorId, Intervals>, context: Context): number {
  let dots = 0
  for (const [actor, set] of missing) {
    dots += intervals.count(intervals.subtract(set, context.get(actor)))
  }
  return dots
}
