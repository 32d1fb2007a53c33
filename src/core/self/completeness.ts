/**
 * Tracks whether this replica is fully synced (`complete`), so that a missing key is really absent.
 *
 * Being fully synced passes from replica to replica. If a peer was fully synced at time T, and this
 * replica has all the dots that the peer had at T, then this replica is fully synced as of T. The
 * latest T is persisted. After a restart, and during a partition, the replica claims only that T.
 *
 * A leaf daemon is never more up to date than its upstream. So after its initial sync, a member
 * does not accept a leaf daemon as such a peer. Otherwise a partitioned hub and its leaf would keep
 * telling each other that they are up to date.
 *
 * A new fleet has no fully synced peer, so its first daemon *assumes* that it is fully synced. A
 * daemon counts as the first if it knows no peer, or is configured as the first. After a disk
 * replacement the assumption would be wrong, so:
 * - The daemon first dials each known address once.
 * - While any of a peer's changes are missing here, the assumption is withdrawn.
 * - The assumption becomes final when the daemon has caught up with a fully synced peer.
 *
 * A withdrawal is stored. A daemon that is configured as the first assumes again after a restart.
 * A *founder* has no such setting: it has created a named map, or began a roster alone. So its
 * withdrawn assumption is stored too. Otherwise a restart could leave no fully synced replica. So is
 * that of a daemon that has met a new member, whose clients would otherwise wait after a restart.
 *
 * With `bootstrapExpect`, no daemon is the first. Instead, every daemon makes the assumption when
 * the expected number of daemons have connected (`daemon/members/formation.ts`).
 */
import type { ActorId } from '../dots/bytes.ts'
import type { CausalContext } from '../dots/context.ts'
import * as intervals from '../dots/intervals.ts'
import type { Intervals } from '../dots/intervals.ts'
import type { Now } from '../base/now.ts'
import type { EngineOptions } from '../contract/settings.ts'
import type { ReplicaMeta } from '../map/records/record-layout.ts'

/**
 * How far a read can be trusted. While `syncing`, a missing key may still arrive, so absent does
 * not mean deleted. With `complete-as-of`, the replica has everything that the fleet knew at
 * `asOf`, but may lack later changes.
 */
export type Completeness =
  { state: 'complete' } | { state: 'complete-as-of'; asOf: number } | { state: 'syncing' }

/**
 * A time at which this replica had all of the fleet's writes. `mono` is omitted if the time may be
 * old. Such a sync justifies only `complete-as-of`, because `complete` needs a recent `mono`.
 */
export interface SyncTime {
  wall: number
  mono?: number
}

interface SyncTarget {
  asOf: SyncTime
  missing: Map<ActorId, Intervals>
}

/** What a reader stores as its sync time while it resyncs, so that a restart knows of its first sync. */
const RESYNCING = 1

export class CompletenessTracker {
  /**
   * The latest wall-clock time up to which this replica is known to have all of the fleet's writes.
   * 0 until the initial sync has finished.
   */
  syncedAsOf: number
  /** Whether the daemon started a fleet of its own and has met no peer, so it lacks no writes. */
  #isAlone: boolean
  /** Whether all other members have left, so that there is no peer to sync with. */
  isLastMember = false
  /** Monotonic time at which this run last verified that the replica has all of a peer's data. */
  #confirmedAt: number | undefined
  /** The same, or the start of this run. Unlike `#confirmedAt`, nothing revokes it. */
  #syncedNoLaterThan: number
  #runningPull: (SyncTarget & { peer: string }) | undefined
  #finishedPull: SyncTarget | undefined
  #assumption: 'none' | 'waits' | 'holds' | 'withdrawn'
  #isFounder: boolean
  /**
   * Whether clients have been served as by a synced replica. It outlasts a withdrawn assumption and
   * a resync, so that they never wait a second time.
   */
  hasBeenSynced: boolean
  #hasMetNewPeer = false

  /** Whether peer discovery has dialled each known peer address once. */
  #isDiscoveryDone: boolean
  /**
   * The sync time that `assumeFullySynced` records; undefined means now. Set if the daemon may lack
   * recent writes, because it knows of other members or was found to be behind a peer.
   */
  #assumedAsOf: SyncTime | undefined
  readonly #members: EngineOptions['members']
  readonly #storedAsOf: number
  readonly #isReader: boolean

  constructor(
    options: Pick<
      EngineOptions,
      | 'hasPeers'
      | 'first'
      | 'searches'
      | 'expectsFleet'
      | 'members'
      | 'census'
      | 'restoredAt'
      | 'hasRoster'
    >,
    { completeAsOf, lossAt, history }: ReplicaMeta,
    isEmpty: boolean,
    { wall, mono }: Now,
    isReader = false,
  ) {
    const { hasPeers, first, searches, expectsFleet = false } = options
    const isNew = (completeAsOf === 0 || (isEmpty && !expectsFleet)) && lossAt === 0
    const startsFleet = !hasPeers || ((first || expectsFleet) && isNew)
    const assumesSynced = startsFleet && isNew
    this.#isReader = isReader
    const isResyncing = isReader && completeAsOf === RESYNCING
    this.syncedAsOf = assumesSynced || isResyncing ? 0 : completeAsOf
    // A backup has no member list.
    const knowsMembers =
      options.members?.hasOthers === true ||
      options.census?.expectsMembers() === true ||
      (hasPeers && options.restoredAt !== undefined)
    this.#isAlone = startsFleet && !knowsMembers
    this.#members = options.members
    this.#syncedNoLaterThan = mono
    this.#storedAsOf = completeAsOf
    this.hasBeenSynced = completeAsOf > 0 || history?.founderAsOf !== undefined
    if (assumesSynced && knowsMembers && !expectsFleet) this.#assumeOnlyEarlierSync(wall)
    this.#assumption = assumesSynced ? 'waits' : 'none'
    this.#isFounder = !hasPeers && options.hasRoster === true
    if (isNew && history?.founderAsOf !== undefined) {
      this.#isFounder = true
      this.#assumedAsOf = { wall: history.founderAsOf }
      if (!assumesSynced) this.#assumption = 'withdrawn'
    }
    this.#isDiscoveryDone = !hasPeers || searches !== true
    if (startsFleet && !isNew) this.markFullySyncedAsOf({ wall, mono })
    if (this.mayAssumeFullySynced(() => false)) this.assumeFullySynced(wall, mono)
  }

  /**
   * This daemon will declare itself fully synced without asking a peer. Other members may have newer
   * writes, so reads must report an earlier time than now. Use the last recorded sync. If there is
   * none, use the time when the first member was seen: before that, it knew of no other writer.
   */
  #assumeOnlyEarlierSync(wall: number): void {
    const firstSeen = Array.from(this.#members?.entries() ?? [], (entry) => entry.firstSeen)
    this.#assumedAsOf ??= {
      wall: this.#storedAsOf || Math.max(1, Math.floor(Math.min(wall, ...firstSeen))),
    }
  }

  /** A peer that is lost before the assumption may have changes that were never compared. */
  onPeerLost(wall: number): void {
    if (this.#assumption === 'waits') this.#assumeOnlyEarlierSync(wall)
  }

  /** After a stall or a suspend, any peer may have been lost, and the event of that may still be queued. */
  onPaused(wall: number): void {
    if (!this.#isAlone) this.onPeerLost(wall)
  }

  markDiscoveryDone(): void {
    this.#isDiscoveryDone = true
  }

  /**
   * Whether the first daemon of a new fleet may now assume that it is fully synced (see the file
   * header). Peer discovery must have finished. If the assumption was withdrawn because a peer had
   * more changes, the replica must also have caught up with a peer, or be the last member.
   */
  mayAssumeFullySynced(hasCaughtUpAsFounder: () => boolean): boolean {
    if (!this.#isDiscoveryDone) return false
    return (
      this.#assumption === 'waits' ||
      (this.#assumption === 'withdrawn' && (this.isLastMember || hasCaughtUpAsFounder()))
    )
  }

  assumeFullySynced(wall: number, mono: number): void {
    this.markFullySyncedAsOf(this.#assumedAsOf ?? { wall, mono })
    this.#assumption = 'holds'
  }

  /**
   * Assumes that this replica is fully synced, because an operator has created its map here. If the
   * map existed before, an absent member may have writes of any age.
   */
  foundMap({ wall, mono }: Now, isRepeated: boolean): void {
    this.#isFounder = true
    if (isRepeated) this.#assumedAsOf = { wall: 1 }
    this.assumeFullySynced(wall, mono)
  }

  /** While a founder's assumption is withdrawn, the sync time that it will assume again. */
  get founderAsOf(): number | undefined {
    const isKept = (this.#isFounder || this.#hasMetNewPeer) && this.#assumption === 'withdrawn'
    return isKept ? this.#assumedAsOf?.wall : undefined
  }

  /**
   * A synced peer that has most of the map, and has not started from this replica, shows that the
   * assumption was a mistake, as after a disk replacement. The first sync is then still to come.
   */
  onPeerCompared(isSynced: boolean, hasMostOfMap: boolean): void {
    this.#hasMetNewPeer ||= !isSynced
    if (hasMostOfMap && !this.#hasMetNewPeer && this.#assumption !== 'none')
      this.hasBeenSynced = false
  }

  /**
   * Stops assuming that this replica is fully synced, because a peer has changes that it lacks. They
   * can be of any age, so it may later assume no more than it has until now.
   */
  stopAssumingFullySynced(wall: number): void {
    if (this.#assumption === 'none') return
    this.#assumedAsOf ??= { wall: this.syncedAsOf || wall }
    this.#assumption = 'withdrawn'
    this.syncedAsOf = 0
  }

  /**
   * Called when this replica has all changes of a fully synced peer. The first daemon of a new
   * fleet starts by merely assuming that it is fully synced. Now it has proof, so the assumption is
   * cleared and can no longer be withdrawn.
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

  /**
   * Whether there is no other member to sync with. Either this daemon has never met a member
   * (`#isAlone`), or all others have left (`isLastMember`).
   */
  get isOnlyMember(): boolean {
    return this.#isAlone || this.isLastMember
  }

  get asOfToStore(): number {
    return Math.floor(this.syncedAsOf) || (this.#isReader && this.hasBeenSynced ? RESYNCING : 0)
  }

  get hasFinishedInitialSync(): boolean {
    return this.syncedAsOf > 0
  }

  /**
   * Records that another member exists. From now on, this replica must sync with a peer regularly
   * to count as fully synced.
   */
  onPeerSeen(): void {
    this.#isAlone = false
    this.isLastMember = false
  }

  /**
   * Stops counting the last sync as recent, and lowers its time to at most `wall`. Called after a
   * suspend or a clock step, and when items that were purged too early must be pulled again.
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
    this.hasBeenSynced = true
    this.#assumption = 'none'
    if (mono === undefined) return
    this.#confirmedAt = Math.max(this.#confirmedAt ?? mono, mono)
    this.#syncedNoLaterThan = Math.max(this.#syncedNoLaterThan, mono)
  }

  /** The time since the last sync. The wall clock alone understates it if it has stood still or was set back. */
  ageMs({ wall, mono }: Now): number {
    return Math.ceil(Math.max(wall - this.syncedAsOf, mono - this.#syncedNoLaterThan))
  }

  /** Called on a leaf when its upstream reports being out of date. The leaf is then out of date too. */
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
   * Records that a pull from a fully synced peer has ended. Some dots may still be missing, because
   * a pull can leave the newest writes to gossip. `markSyncedIfCaughtUp` marks this replica as
   * fully synced once they have arrived.
   */
  onPullFinished(peer: string): void {
    if (this.#runningPull?.peer !== peer) return
    this.#finishedPull = this.#runningPull
    this.#runningPull = undefined
  }

  /**
   * Marks this replica as fully synced if `context` has all the dots that the last finished pull
   * was meant to fetch. Returns true if this call marked the replica.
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
