/**
 * Tracks whether this replica is *complete*: whether a missing key is really absent, rather than
 * not yet synced.
 *
 * A replica is complete as of time T if its causal context covers the snapshot that a complete peer
 * took for a pull at T, or if the two contexts were equal at T. The latest such time is persisted.
 * After a restart, and during a partition, the replica is complete only as of that time.
 *
 * A leaf is never more complete than its member, and cannot confirm a member that has finished its
 * initial sync. Otherwise a partitioned hub and its leaf would confirm each other forever.
 *
 * In a new fleet no daemon is complete, so the founder *claims* completeness: it assumes it without
 * a peer's confirmation. The founder is the daemon that knows no peer, or is configured as the
 * first. After a disk replacement its claim would be wrong. So it first dials each known address
 * once, and withdraws the claim while a peer has changes that it lacks. The claim becomes final
 * when a complete peer confirms it.
 *
 * If all daemons of a new fleet have the same configuration, there is no founder. Each may then
 * make the claim once, after all have met (`daemon/members/formation.ts`).
 */
import type { ActorId } from '../dots/bytes.ts'
import type { Context } from '../dots/context.ts'
import * as intervals from '../dots/intervals.ts'
import type { Intervals } from '../dots/intervals.ts'
import type { Now } from '../now.ts'
import type { EngineOptions } from '../settings.ts'

/**
 * How far a read can be trusted. While `syncing`, a missing key may still arrive, so absent does
 * not mean deleted. With `complete-as-of`, the replica has everything that the fleet knew at
 * `asOf`, but may lack later changes.
 */
export type Completeness =
  { state: 'complete' } | { state: 'complete-as-of'; asOf: number } | { state: 'syncing' }

/**
 * The time as of which a peer has confirmed that this replica has all data. `mono` is set only if
 * the confirmation is recent.
 */
export interface Moment {
  wall: number
  mono?: number
}

interface Target {
  asOf: Moment
  missing: Map<ActorId, Intervals>
}

export class CompletenessTracker {
  /**
   * The time as of which the replica is complete, in wall-clock milliseconds; 0 if it never was.
   */
  asOf: number
  /** Whether the daemon is configured without peers. It is then complete until it sees a peer. */
  #alone: boolean
  /** Whether this is the only remaining member, so that no peer can confirm it. */
  isLast = false
  /** Monotonic time at which this run last verified that the replica has all of a peer's data. */
  #confirmedAt: number | undefined
  #offered: (Target & { peer: string }) | undefined
  #target: Target | undefined
  #claim: 'none' | 'waits' | 'holds' | 'withdrawn'

  /** Whether each known address has been dialled once. */
  #isSearched: boolean
  /**
   * The past time up to which a fleet's first daemon assumes that it has all data; undefined means
   * the present. Set if the daemon knows of other members or has lagged behind one, because it may
   * then lack the latest writes.
   */
  #claimsAsOf: Moment | undefined

  constructor(
    options: Pick<EngineOptions, 'hasPeers' | 'first' | 'searches' | 'expectsFleet' | 'members'>,
    { completeAsOf, lossAt }: { completeAsOf: number; lossAt: number },
    isEmpty: boolean,
    { wall, mono }: Now,
  ) {
    const { hasPeers, first, searches, expectsFleet = false } = options
    const isNew = (completeAsOf === 0 || (isEmpty && !expectsFleet)) && lossAt === 0
    const begins = !hasPeers || ((first || expectsFleet) && isNew)
    const claims = begins && isNew
    this.asOf = claims ? 0 : completeAsOf
    const knowsMembers = options.members?.hasOthers === true
    this.#alone = begins && !knowsMembers
    if (claims && knowsMembers && !expectsFleet) {
      // Without a stored confirmation, claim completeness only as of the time when the fleet's
      // oldest member was first seen.
      const firstSeen = Array.from(options.members?.entries() ?? [], (entry) => entry.firstSeen)
      this.#claimsAsOf = {
        wall: completeAsOf || Math.max(1, Math.floor(Math.min(wall, ...firstSeen))),
      }
    }
    this.#claim = claims ? 'waits' : 'none'
    this.#isSearched = !hasPeers || searches !== true
    if (begins && !isNew) this.markCompleteAsOf({ wall, mono })
    if (this.mayAssumeComplete(() => false)) this.assumeComplete(wall, mono)
  }

  markDiscoveryDone(): void {
    this.#isSearched = true
  }

  /**
   * Whether this replica may declare itself complete without a peer's confirmation. If it has had
   * to withdraw that claim, it must first catch up with some peer, or be the last member.
   */
  mayAssumeComplete(isCaughtUpWithAnyPeer: () => boolean): boolean {
    if (!this.#isSearched) return false
    return (
      this.#claim === 'waits' ||
      (this.#claim === 'withdrawn' && (this.isLast || isCaughtUpWithAnyPeer()))
    )
  }

  assumeComplete(wall: number, mono: number): void {
    this.markCompleteAsOf(this.#claimsAsOf ?? { wall, mono })
    this.#claim = 'holds'
  }

  /** Stops assuming that this replica is complete, because a peer has changes that it lacks. */
  stopAssumingComplete(wall: number): void {
    if (this.#claim === 'none') return
    this.#claimsAsOf ??= { wall }
    this.#claim = 'withdrawn'
    this.asOf = 0
  }

  /**
   * Called once this replica has all changes of a complete peer. Its completeness is then no longer
   * a mere assumption, so the peer's later writes do not revoke it.
   */
  finalizeAssumedCompleteness(): void {
    if (this.#claim === 'holds') this.#claim = 'none'
  }

  /** Resets the state after dots have left the causal context, which voids all confirmations. */
  reset(): void {
    this.asOf = 0
    this.#confirmedAt = this.#offered = this.#target = undefined
  }

  state(mono: number, freshMs: number): Completeness {
    if (this.asOf === 0) return { state: 'syncing' }
    const fresh = this.#confirmedAt !== undefined && mono - this.#confirmedAt <= freshMs
    return this.isOnlyMember || fresh
      ? { state: 'complete' }
      : { state: 'complete-as-of', asOf: this.asOf }
  }

  /** Whether there is no other member that could confirm this replica. */
  get isOnlyMember(): boolean {
    return this.#alone || this.isLast
  }

  get wasEverComplete(): boolean {
    return this.asOf > 0
  }

  onPeerSeen(): void {
    this.#alone = false
    this.isLast = false
  }

  /**
   * Called after a suspend, a clock step or a revocation of removals. The last confirmation no
   * longer counts as recent, and its time must not lie in the future.
   */
  invalidateConfirmation(wall: number): void {
    this.#confirmedAt = undefined
    this.asOf = Math.min(this.asOf, wall)
    for (const one of [this.#offered, this.#target]) {
      if (one !== undefined) one.asOf = { wall: Math.min(one.asOf.wall, wall) }
    }
  }

  markCompleteAsOf({ wall, mono }: Moment): void {
    this.asOf = Math.max(this.asOf, wall)
    if (mono !== undefined) this.#confirmedAt = Math.max(this.#confirmedAt ?? mono, mono)
    this.#claim = 'none'
  }

  /** Expires a leaf's last confirmation of completeness, because its member is itself stale. */
  markStale(): void {
    this.#confirmedAt = undefined
  }

  /**
   * Records the start of a pull from `peer`. `missing`: the dots of the peer's context snapshot
   * that this replica lacks.
   */
  onPullStarted(peer: string, asOf: Moment, missing: Map<ActorId, Intervals>): void {
    this.#offered = { peer, asOf, missing }
  }

  /**
   * Records that the pull from a complete peer has ended. This replica becomes complete once it has
   * all the dots that `onPullStarted` recorded as missing.
   */
  accept(peer: string): void {
    if (this.#offered?.peer !== peer) return
    this.#target = this.#offered
    this.#offered = undefined
  }

  /**
   * Marks the replica as complete if it now has all dots that were missing at the last pull from a
   * complete peer. Returns whether it did.
   */
  check(context: Context): boolean {
    const target = this.#target
    if (target === undefined) return false
    for (const [actor, missing] of target.missing) {
      const left = intervals.subtract(missing, context.get(actor))
      if (left.length > 0) {
        target.missing.set(actor, left)
        return false
      }
      target.missing.delete(actor)
    }
    this.#target = undefined
    this.markCompleteAsOf(target.asOf)
    return true
  }
}
