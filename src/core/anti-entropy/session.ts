/**
 * The initiator side of anti-entropy ("repair" in commands and settings): one session with one
 * peer. Its phases run in this order, and each of the last three only if needed:
 * - Digest exchange: shows whether the causal contexts or the stored items differ.
 * - Pull: fetches the dots that the local context lacks, with their items.
 * - Range reconciliation: compares fingerprints of item ranges, to find the keys that differ.
 * - Key reconciliation: fetches the peer's version of those keys, and merges it.
 *
 * Invariants:
 * - A dot interval enters the context only when each of its dots has been delivered or reported as
 *   removed, and in the same commit as its items (R3 whole-ranges). An interval alone removes
 *   nothing.
 * - If the responder stores an item that did not arrive, the item's dot stays out of the context.
 * - A sibling is removed only if the responder has seen its dot: the responder's context at the
 *   start of the pull covers the dot, or the responder lists it as removed
 *   (R4 seen-before-removed).
 * - An interrupted session keeps what it has committed. The next session requests the rest.
 *
 * A catch-up check is a session that verifies that this replica has everything that the responder
 * had when the session began. Equal digests show that at once. Otherwise the session pulls all
 * missing dots, even those that gossip may still deliver, and then reconciles all items. The pull
 * comes first, so that the removals found afterwards are final: a dot that is in the context
 * without its item never gets the item back.
 *
 * A pull alone can miss removals. A dot may enter the context without removing what it superseded:
 * as part of an interval, or because a later mutation supersedes it in turn.
 *
 * A replica that preserves write order pulls before every range reconciliation, and ignores what
 * the peer changed after that pull (O7 search-as-of-pull). While the replica has applied writes out
 * of order, it also pulls just to learn the peer's watermarks. If the peer's log cannot list the
 * superseded dots, range reconciliation finds them (O9 order-recovery).
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { Now } from '../now.ts'
import type { LinkBodies, LinkMessage } from '../wire/link.ts'
import { SessionChannel } from './session-channel.ts'
import { compareDigests, decodeDigest, encodeDigest, makeDigest } from './digest.ts'
import type { Digest } from './digest.ts'
import { PeerView } from './peer-view.ts'
import { PullStep } from './pull/pull-step.ts'
import { RangeStep } from './ranges/range-step.ts'
import { ResolveStep } from './ranges/resolve-step.ts'
import type { Plan, SessionHost } from './session-host.ts'
import { SessionProgress } from './session-progress.ts'
import type { Change } from '../map/change.ts'
import type { PullOrder } from './pull/pull-order.ts'

/**
 * A catch-up check may pull up to this many dots in parallel with another pull, because receiving
 * them twice costs less than waiting.
 */
const PROOF_PULL_DOTS_MAX = 4096

export interface SessionOptions {
  id: number
  /**
   * Whether the pull includes the dots that gossip may still deliver, as in the first session on a
   * link.
   */
  includeRecent: boolean
  /**
   * Whether an operator requested the session. Such a session compares the digests again after its
   * pull, and starts range reconciliation without the usual delay.
   */
  isManual: boolean
  /**
   * Whether to verify that this replica has all current changes of the peer, including removals.
   */
  prove: boolean
  /** Limits a catch-up check to missing items. It ignores missed removals, so a pull is enough. */
  itemsOnly?: boolean
  /** The size limit of items that gossip carries inline. */
  inlineBytes: number
}

export class RepairSession {
  readonly isManual: boolean
  readonly #options: SessionOptions
  readonly #channel: SessionChannel
  readonly #view: PeerView
  readonly #progress: SessionProgress
  /** A message that belongs to another phase is ignored. */
  #phase: 'digest' | 'pull' | 'ranges' | 'resolve' = 'digest'
  #digestsAsked = 0
  /**
   * The wall-clock time from which both sides decide which items to leave out of digests and range
   * reconciliation, as expired or too recent.
   */
  #scopeClock = 0
  #plan: Plan = { pull: false, ranges: 'none' }
  #pull: PullStep | undefined
  #ranges: RangeStep | undefined
  readonly #resolve: ResolveStep
  /** Whether this replica is known to have everything that the peer had when the session began. */
  proven = false
  /**
   * Present if range reconciliation over all items had no effect: no item changed, and the
   * mass-deletion guard blocked no removal. `isConclusive`: no difference was left unchecked.
   */
  emptySearch: { isConclusive: boolean } | undefined
  /**
   * Whether the data received in this session may be arbitrarily old, because the machine was
   * suspended or its clock was set.
   */
  isOutdated = false

  constructor(host: SessionHost, options: SessionOptions, now: Now) {
    this.isManual = options.isManual
    this.#options = options
    this.#channel = new SessionChannel(host, options.id, now)
    this.#view = new PeerView(host)
    this.#progress = new SessionProgress(this.#channel, this.#view, options.inlineBytes)
    this.#resolve = new ResolveStep(this.#channel, this.#view, this.#progress, () =>
      this.#onResolved(),
    )
  }

  get id(): number {
    return this.#channel.id
  }

  get startedAt(): number {
    return this.#channel.startedAt
  }

  /** Monotonic time of the session's latest message or commit. */
  get progressAt(): number {
    return this.#channel.progressAt
  }

  /** Restarts the session timeout. */
  set progressAt(mono: number) {
    this.#channel.progressAt = mono
  }

  get pull(): PullStep | undefined {
    return this.#pull?.isInProgress === true ? this.#pull : undefined
  }

  // This getter and the next three are documented in `SessionProgress`.

  get receivedChanges(): boolean {
    return this.#progress.receivedChanges
  }

  get receivedLargeItem(): boolean {
    return this.#progress.receivedLargeItem
  }

  get heldBack(): boolean {
    return this.#progress.hasHeldBackRemovals
  }

  get onlyHeldBack(): boolean {
    return this.#progress.foundOnlyHeldBackRemovals
  }

  /** Sends the local digest and requests the peer's. This starts a session. */
  ask(): void {
    const { host, now } = this.#channel
    this.#phase = 'digest'
    this.#digestsAsked++
    this.#scopeClock = now.wall
    const digest = makeDigest(host.replica, host.self(), now.wall, now.wall)
    this.#channel.sendRequest('digestAsk', encodeDigest(digest, this.id))
  }

  /**
   * Starts the session from the digest in the peer's own request, which saves a round trip. `clock`
   * is the peer's wall-clock time: both digests leave out the items that had expired by then.
   */
  startFromPeerDigest(theirs: Digest, mine: Digest, clock: number): void {
    this.#scopeClock = clock
    this.#compareDigestsAndProceed(theirs, mine)
  }

  handle(message: LinkMessage, bytes: number, now: Now): void {
    const channel = this.#channel
    channel.now = now
    channel.progressAt = now.mono
    channel.receipt.messageBytes += bytes
    if (message.type === 'sessionEnd') {
      const { code } = message.body
      channel.end(code === 'BUSY' ? 'busy' : 'failed', code)
    } else if (this.#phase === 'pull') this.#pull?.handle(message, bytes)
    else if (this.#phase === 'ranges') this.#ranges?.handle(message)
    else if (this.#phase === 'resolve') this.#resolve.handle(message)
    else if (message.type === 'digestAnswer') this.#onDigest(message.body)
  }

  /** Called when a fragment of a large message has arrived, so that a pull can check its limits. */
  progress(): void {
    this.#pull?.progress()
  }

  /** Frees the uncommitted chunks of an ended session. Returns how many ms they were buffered. */
  dropStaged(): number {
    return this.#pull?.dropStaged() ?? 0
  }

  /** Aborts a slow pull whose dots have all arrived from other sources. */
  endIfOvertaken(now: Now): void {
    const { pull } = this
    if (pull === undefined || pull.missing.size === 0 || !pull.isSlow(now.mono) || pull.isBehind)
      return
    this.#channel.now = now
    this.#channel.postpone('another pull has delivered its changes')
  }

  /** Aborts the session. Everything that was committed stays. */
  fail(reason: string, now: Now): void {
    this.#channel.now = now
    this.#channel.end('failed', reason)
  }

  #onDigest(wire: LinkBodies['digestAnswer']): void {
    const theirs = decodeDigest(wire)
    if (theirs === undefined) return this.#channel.abortAsMalformed('digest')
    const { host, now } = this.#channel
    this.#compareDigestsAndProceed(
      theirs,
      makeDigest(host.replica, host.self(), this.#scopeClock, now.wall),
    )
  }

  #compareDigestsAndProceed(theirs: Digest, mine: Digest): void {
    const { host, now } = this.#channel
    const { prove, itemsOnly = false } = this.#options
    const comparison = compareDigests(theirs, mine)
    const { contextsEqual, fingerprintsEqual } = comparison
    this.#view.clockAhead = theirs.clock - now.mono
    // A digest from before a suspend is stale, so it must not mark this replica as fully synced.
    const reported = this.isOutdated ? { ...theirs, complete: false } : theirs
    this.#plan = host.compared(reported, comparison)
    if (this.isManual && contextsEqual && !fingerprintsEqual) {
      this.#plan = { pull: false, ranges: 'all' }
    }
    if (this.isManual && !contextsEqual) this.#plan = { pull: true, ranges: this.#plan.ranges }
    // An unsolicited digest has an unknown age, so it cannot show that this replica is caught up.
    this.proven = this.#digestsAsked > 0 && contextsEqual && fingerprintsEqual
    if (prove)
      this.#plan = { pull: !contextsEqual, ranges: this.proven || itemsOnly ? 'none' : 'all' }
    // Snapshot the causal context only if range reconciliation follows: a snapshot forces the next
    // write to copy the context.
    if (contextsEqual && this.#plan.ranges !== 'none') {
      this.#view.equalContext = host.replica.context.snapshot()
    }
    if (this.#plan.isFutile === true) return this.#afterPull()
    if (!this.#plan.pull) return this.#needsWatermarks ? this.#startPull() : this.#afterPull()
    // A catch-up check may pull in parallel with other pulls if few dots are missing. A replica at
    // its memory limit may do so however many it lacks, because it must still fetch the TTL changes
    // among them (E11 collect-then-evict).
    const small =
      prove &&
      (theirs.dots - mine.dots <= PROOF_PULL_DOTS_MAX || host.replica.memory.isSkippingItems)
    const start = this.isManual ? 'now' : host.decidePullStart(small)
    if (start !== 'later') return this.#startPull(start === 'probe')
    this.#channel.end('postponed', 'another pull is in progress, or the store has failed')
  }

  get #needsWatermarks(): boolean {
    const { isOff, isKept } = this.#channel.host.replica.watermarks
    return !isOff && (!isKept || this.#plan.ranges !== 'none')
  }

  #startPull(isPaused = false): void {
    const { prove, includeRecent: isNew } = this.#options
    const fresh = isNew || prove || this.isManual || this.#needsWatermarks
    const done = (): void => this.#afterPull()
    this.#phase = 'pull'
    this.#pull = new PullStep(this.#channel, this.#view, this.#progress, { fresh, isPaused }, done)
    this.#pull.begin()
  }

  #afterPull(): void {
    if (this.#plan.pull && this.isManual && this.#digestsAsked === 1) return this.ask()
    if (this.#mayRecoverWatermarks && this.#channel.host.mayStartRangeStep()) {
      this.#plan = { ...this.#plan, ranges: 'all' }
    }
    const failsToProve = this.#options.prove && this.#pull?.isBehind === true
    if (this.#plan.ranges === 'none' || failsToProve) return this.#startResolve()
    // Use the earlier clock. Otherwise a peer's fast clock would exclude items from the comparison
    // that have not expired here.
    const clock = Math.min(this.#scopeClock, this.#channel.now.wall)
    const scope = { clock, isAll: this.#plan.ranges === 'all' }
    const done = (): void => this.#startResolve()
    this.#ranges = new RangeStep(this.#channel, this.#view, this.#progress, scope, done)
    this.#startRanges(this.#ranges)
  }

  get #mayRecoverWatermarks(): boolean {
    const { host } = this.#channel
    if (this.#pull?.needsProof !== true) return false
    return host.replica.watermarks.state.isVerified || host.mayVerify()
  }

  #startRanges(ranges: RangeStep): void {
    this.#phase = 'ranges'
    ranges.begin()
  }

  #startResolve(): void {
    this.#phase = 'resolve'
    this.#resolve.begin(this.#pull)
  }

  #recoverWatermarks(change: Change, order: PullOrder): void {
    const { host } = this.#channel
    if (change.watermarks.isVerified) order.advance(change)
    else if (host.mayVerify()) {
      order.verify(change, host.peerHash)
      host.onVerified()
    }
  }

  #onResolved(): void {
    const ranges = this.#ranges
    if (ranges?.shouldRepeat === true) return this.#startRanges(ranges)
    const {
      isUndecided,
      hasHeldBackRemovals: heldBack,
      hasSkipped,
      changedItemCount: changes,
    } = this.#progress
    if (ranges !== undefined && this.#plan.ranges === 'all' && changes === 0 && !heldBack)
      this.emptySearch = { isConclusive: ranges.isExhaustive && !isUndecided }
    const isProof = ranges?.isExhaustive === true && !isUndecided && !heldBack && !hasSkipped
    if (this.#options.prove && ranges !== undefined) this.proven = isProof
    const channel = this.#channel
    const order = isProof && this.#mayRecoverWatermarks ? this.#pull?.order : undefined
    if (order !== undefined) channel.commit(0, (change) => this.#recoverWatermarks(change, order))
    channel.whenCommitted(() => channel.end(changes > 0 ? 'repaired' : 'equal'))
  }
}
