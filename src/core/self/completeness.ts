/**
 * Tracks whether this replica is fully synced (`complete`), so that a missing key is really absent.
 *
 * A replica is fully synced as of time T if its causal context covers the context that a fully
 * synced peer had at T. The latest such time is persisted. After a restart, and during a partition,
 * the replica is synced only as of that time.
 *
 * A leaf is never more up to date than its upstream. Once a member has finished its initial sync,
 * it ignores leaves for this purpose. Otherwise a partitioned hub and its leaf would keep telling
 * each other that they are up to date.
 *
 * A new fleet has no fully synced peer, so its first daemon *assumes* that it is fully synced. That
 * is the daemon that knows no peer, or is configured as the first. After a disk replacement the
 * assumption would be wrong. So the daemon first dials each known address once, and withdraws the
 * assumption while a peer has changes that it lacks. The assumption becomes final once the daemon
 * has caught up with a fully synced peer.
 *
 * If all daemons of a new fleet have the same configuration, none is the first. Each may then make
 * the assumption once, after all have met (`daemon/members/formation.ts`).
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
 * A time at which this replica is known to have had all of the fleet's data. Without `mono`, that
 * time never counts as recent, so reads report `complete-as-of`.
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
   * The replica has all writes that the fleet had at this wall-clock time. 0 until it has finished
   * its initial sync.
   */
  asOf: number
  /** Whether the daemon started a fleet of its own and has met no peer, so it lacks no writes. */
  #alone: boolean
  /** Whether all other members have left, so that there is no peer to sync with. */
  isLast = false
  /** Monotonic time at which this run last verified that the replica has all of a peer's data. */
  #confirmedAt: number | undefined
  #offered: (Target & { peer: string }) | undefined
  #target: Target | undefined
  #claim: 'none' | 'waits' | 'holds' | 'withdrawn'

  /** Whether peer discovery has dialled each known peer address once. */
  #isSearched: boolean
  /**
   * A fleet's first daemon normally assumes that it is up to date now. If it knows of other
   * members, or has lagged behind a peer, it may lack the latest writes. It then assumes only that
   * it was up to date at this earlier time.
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
      // Other members may have writes that this replica lacks. So assume only that it was up to
      // date at its last recorded sync or, failing that, when it first saw any member.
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
   * Whether this replica may assume that it is fully synced, as the first daemon of a new fleet
   * must. If a peer has since shown data that this replica lacks, it must first catch up with some
   * peer, or be the last member.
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

  /** Stops assuming that this replica is fully synced, because a peer has changes that it lacks. */
  stopAssumingComplete(wall: number): void {
    if (this.#claim === 'none') return
    this.#claimsAsOf ??= { wall }
    this.#claim = 'withdrawn'
    this.asOf = 0
  }

  /**
   * Called once this replica has all changes of a fully synced peer. A replica that only assumed
   * that it was fully synced now knows so. Later writes by peers no longer return it to `syncing`.
   */
  finalizeAssumedCompleteness(): void {
    if (this.#claim === 'holds') this.#claim = 'none'
  }

  /**
   * Returns to `syncing`. Called when a resync shrinks the causal context: earlier syncs then no
   * longer show that the replica has all data.
   */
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

  /**
   * Records that another member exists. Staying fully synced now takes regular syncs with a peer.
   */
  onPeerSeen(): void {
    this.#alone = false
    this.isLast = false
  }

  /**
   * Stops counting the last sync with a peer as recent, and caps its time at `wall`. Called after a
   * suspend, a clock step, or when a purge of expired items was undone.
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

  /**
   * Called on a leaf when its upstream reports being out of date. The leaf is then out of date too.
   */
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
   * Records that a pull from a fully synced peer has ended. This replica is fully synced once it
   * has all the dots that `onPullStarted` recorded as missing.
   */
  accept(peer: string): void {
    if (this.#offered?.peer !== peer) return
    this.#target = this.#offered
    this.#offered = undefined
  }

  /**
   * Marks this replica as fully synced if `context` now covers the dots that it lacked when its
   * last finished pull began. Returns whether it did.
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
