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
import type { CausalContext } from '../dots/context.ts'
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
export interface SyncTime {
  wall: number
  mono?: number
}

interface SyncTarget {
  asOf: SyncTime
  missing: Map<ActorId, Intervals>
}

export class CompletenessTracker {
  /**
   * The replica has all writes that the fleet had at this wall-clock time. 0 until it has finished
   * its initial sync.
   */
  syncedAsOf: number
  /** Whether the daemon started a fleet of its own and has met no peer, so it lacks no writes. */
  #isAlone: boolean
  /** Whether all other members have left, so that there is no peer to sync with. */
  isLastMember = false
  /** Monotonic time at which this run last verified that the replica has all of a peer's data. */
  #confirmedAt: number | undefined
  #runningPull: (SyncTarget & { peer: string }) | undefined
  #finishedPull: SyncTarget | undefined
  #assumption: 'none' | 'waits' | 'holds' | 'withdrawn'

  /** Whether peer discovery has dialled each known peer address once. */
  #isDiscoveryDone: boolean
  /**
   * A fleet's first daemon normally assumes that it is up to date now. If it knows of other
   * members, or has lagged behind a peer, it may lack the latest writes. It then assumes only that
   * it was up to date at this earlier time.
   */
  #assumedAsOf: SyncTime | undefined

  constructor(
    options: Pick<EngineOptions, 'hasPeers' | 'first' | 'searches' | 'expectsFleet' | 'members'>,
    { completeAsOf, lossAt }: { completeAsOf: number; lossAt: number },
    isEmpty: boolean,
    { wall, mono }: Now,
  ) {
    const { hasPeers, first, searches, expectsFleet = false } = options
    const isNew = (completeAsOf === 0 || (isEmpty && !expectsFleet)) && lossAt === 0
    const startsFleet = !hasPeers || ((first || expectsFleet) && isNew)
    const assumesSynced = startsFleet && isNew
    this.syncedAsOf = assumesSynced ? 0 : completeAsOf
    const knowsMembers = options.members?.hasOthers === true
    this.#isAlone = startsFleet && !knowsMembers
    if (assumesSynced && knowsMembers && !expectsFleet) {
      // Other members may have writes that this replica lacks. So assume only that it was up to
      // date at its last recorded sync or, failing that, when it first saw any member.
      const firstSeen = Array.from(options.members?.entries() ?? [], (entry) => entry.firstSeen)
      this.#assumedAsOf = {
        wall: completeAsOf || Math.max(1, Math.floor(Math.min(wall, ...firstSeen))),
      }
    }
    this.#assumption = assumesSynced ? 'waits' : 'none'
    this.#isDiscoveryDone = !hasPeers || searches !== true
    if (startsFleet && !isNew) this.markFullySyncedAsOf({ wall, mono })
    if (this.mayAssumeFullySynced(() => false)) this.assumeFullySynced(wall, mono)
  }

  markDiscoveryDone(): void {
    this.#isDiscoveryDone = true
  }

  /**
   * Whether this replica may assume that it is fully synced, as the first daemon of a new fleet
   * must. If a peer has since shown data that this replica lacks, it must first catch up with some
   * peer, or be the last member.
   */
  mayAssumeFullySynced(isCaughtUpWithAnyPeer: () => boolean): boolean {
    if (!this.#isDiscoveryDone) return false
    return (
      this.#assumption === 'waits' ||
      (this.#assumption === 'withdrawn' && (this.isLastMember || isCaughtUpWithAnyPeer()))
    )
  }

  assumeFullySynced(wall: number, mono: number): void {
    this.markFullySyncedAsOf(this.#assumedAsOf ?? { wall, mono })
    this.#assumption = 'holds'
  }

  /** Stops assuming that this replica is fully synced, because a peer has changes that it lacks. */
  stopAssumingFullySynced(wall: number): void {
    if (this.#assumption === 'none') return
    this.#assumedAsOf ??= { wall }
    this.#assumption = 'withdrawn'
    this.syncedAsOf = 0
  }

  /**
   * Called once this replica has all changes of a fully synced peer. A replica that only assumed
   * that it was fully synced now knows so. Later writes by peers no longer return it to `syncing`.
   */
  onCaughtUpWithSyncedPeer(): void {
    if (this.#assumption === 'holds') this.#assumption = 'none'
  }

  /**
   * Returns to `syncing`. Called when a resync shrinks the causal context: earlier syncs then no
   * longer show that the replica has all data.
   */
  reset(): void {
    this.syncedAsOf = 0
    this.#confirmedAt = this.#runningPull = this.#finishedPull = undefined
  }

  state(mono: number, freshMs: number): Completeness {
    if (this.syncedAsOf === 0) return { state: 'syncing' }
    const fresh = this.#confirmedAt !== undefined && mono - this.#confirmedAt <= freshMs
    return this.isOnlyMember || fresh
      ? { state: 'complete' }
      : { state: 'complete-as-of', asOf: this.syncedAsOf }
  }

  /** Whether there is no other member that could confirm this replica. */
  get isOnlyMember(): boolean {
    return this.#isAlone || this.isLastMember
  }

  get hasFinishedInitialSync(): boolean {
    return this.syncedAsOf > 0
  }

  /**
   * Records that another member exists. Staying fully synced now takes regular syncs with a peer.
   */
  onPeerSeen(): void {
    this.#isAlone = false
    this.isLastMember = false
  }

  /**
   * Stops counting the last sync with a peer as recent, and caps its time at `wall`. Called after a
   * suspend, a clock step, or when a purge of expired items was undone.
   */
  markLastSyncOutdated(wall: number): void {
    this.#confirmedAt = undefined
    this.syncedAsOf = Math.min(this.syncedAsOf, wall)
    for (const pull of [this.#runningPull, this.#finishedPull]) {
      if (pull !== undefined) pull.asOf = { wall: Math.min(pull.asOf.wall, wall) }
    }
  }

  markFullySyncedAsOf({ wall, mono }: SyncTime): void {
    this.syncedAsOf = Math.max(this.syncedAsOf, wall)
    if (mono !== undefined) this.#confirmedAt = Math.max(this.#confirmedAt ?? mono, mono)
    this.#assumption = 'none'
  }

  /**
   * Called on a leaf when its upstream reports being out of date. The leaf is then out of date too.
   */
  onUpstreamOutOfDate(): void {
    this.#confirmedAt = undefined
  }

  /**
   * Records the start of a pull from `peer`. `missing`: the dots of the peer's context snapshot
   * that this replica lacks.
   */
  onPullStarted(peer: string, asOf: SyncTime, missing: Map<ActorId, Intervals>): void {
    this.#runningPull = { peer, asOf, missing }
  }

  /**
   * Records that a pull from a fully synced peer has ended. This replica is fully synced once it
   * has all the dots that `onPullStarted` recorded as missing.
   */
  onPullFinished(peer: string): void {
    if (this.#runningPull?.peer !== peer) return
    this.#finishedPull = this.#runningPull
    this.#runningPull = undefined
  }

  /**
   * Marks this replica as fully synced if `context` now covers the dots that it lacked when its
   * last finished pull began. Returns whether it did.
   */
  markSyncedIfCaughtUp(context: CausalContext): boolean {
    const target = this.#finishedPull
    if (target === undefined) return false
    for (const [actor, missing] of target.missing) {
      const left = intervals.subtract(missing, context.get(actor))
      if (left.length > 0) {
        target.missing.set(actor, left)
        return false
      }
      target.missing.delete(actor)
    }
    this.#finishedPull = undefined
    this.markFullySyncedAsOf(target.asOf)
    return true
  }
}
