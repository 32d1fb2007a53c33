/**
 * The engine's read-only interface, for use between events. All results are snapshots.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { makeDigest } from '../anti-entropy/digest.ts'
import type { Now } from '../base/now.ts'
import type { EngineContext } from '../context/engine-context.ts'
import type { ReaderState, SessionPosition } from '../contract/query-results.ts'
import { decodePosition, encodePosition, openPosition } from '../convergence/session-position.ts'
import { findLargeCounters } from '../data-types/counter/large-counters.ts'
import type { ActorId } from '../dots/bytes.ts'
import type { ExpiredOnArrivalCount } from '../expiry/expired-on-arrival-stats.ts'
import type { GarbageState } from '../expiry/gc/collector.ts'
import { findMissedKeys } from '../map/change-log/missed-changes.ts'
import type { MissedKeysPage, WatchPosition } from '../map/change-log/missed-changes.ts'
import type { ReplicaMeta } from '../map/records/record-layout.ts'
import { rangeBoundAtTime, compareBounds } from '../items/range-bound.ts'
import type { WriteOrderStatus } from '../order/write-order-monitor.ts'
import type { ClockState } from '../self/clock.ts'
import type { Completeness } from '../self/completeness.ts'
import type { UnconfirmedReportCounts } from '../trust/peer-report-guard.ts'
import type { QuarantinedKey } from '../trust/removal-guard.ts'
import type { EngineComponents } from './components.ts'
import { buildPeerState } from './status.ts'
import type { CoreStatus, PeerState } from './status.ts'

export class EngineView {
  readonly #components: EngineComponents
  readonly #engine: EngineContext

  constructor(components: EngineComponents, engine: EngineContext) {
    this.#components = components
    this.#engine = engine
  }

  status(now: Now): CoreStatus {
    const { replica, staging } = this.#engine
    const { links, holdBack } = this.#components
    const { context, memory } = replica
    const self = { writer: undefined, complete: false }
    const { divergence } = this
    return {
      actor: this.actor,
      completeness: this.completeness(now),
      clock: this.clock(now),
      keys: replica.keys,
      itemsExpired: this.itemsExpired(now.wall),
      tombstones: { ...this.#engine.replica.tombstones },
      largeCounters: findLargeCounters(replica.counters),
      garbage: this.garbage(now.wall),
      digest: makeDigest(replica, self, now.wall, now.wall),
      context: {
        actors: context.actors,
        dots: context.dots,
        gaps: context.gapCount,
        dotsLost: this.dotsLost,
        catchingUp: links.isCatchingUp(),
      },
      order: {
        ...this.order(now),
        waitingWrites: holdBack.waitingWriteCount,
        waitingBytes: staging.bytes,
      },
      lossAt: this.lossAt,
      rolledBack: this.rolledBack,
      ...(divergence && { divergence }),
      doubts: this.doubts(),
      counters: {
        ...this.counters(),
        writesRefusedForMemory: memory.writesRefused,
        itemsLeftOut: memory.itemsLeftOut,
      },
    }
  }

  /** The linked peers by their ids. */
  peers(now: Now): Map<string, PeerState> {
    const { replica } = this.#engine
    const { links } = this.#components
    return new Map(
      Array.from(links.peers, ([id, peer]) => [
        id,
        buildPeerState(peer, replica.context, now.mono),
      ]),
    )
  }

  /** The linked read-only replicas, which `peers` does not include. */
  readers(): ReaderState[] {
    return this.#components.links.readers.listSyncStates()
  }

  /** Present if this read-only replica has diverged from its upstream (L8 reader-divergence). */
  get divergence(): CoreStatus['divergence'] {
    return this.#components.reader?.divergence.describeIfDiverged()
  }

  /** At most this many changes of this daemon are on no other member. 0 if there is none to wait for. */
  get unconfirmedWrites(): number {
    return this.#engine.completeness.isOnlyMember ? 0 : this.#components.sessions.unconfirmed.count
  }

  /** The changes that this read-only replica has, and that its upstream keeps lacking. */
  get changesAhead(): number {
    return this.#components.reader?.divergence.changesAhead ?? 0
  }

  /** The number of missing dots that no peer has either. */
  get dotsLost(): number {
    return this.#components.links.dotsLost()
  }

  /** Present if the store was found to be reverted to an earlier state, such as a backup. */
  get rolledBack(): CoreStatus['rolledBack'] {
    return this.#components.sessions.rollback.detectedRollback
  }

  /** For each remote writer, how many of its values had already expired when they arrived. */
  expiredArrivals(): ExpiredOnArrivalCount[] {
    return this.#components.expiredArrivals.listByWriter()
  }

  get readerCount(): number {
    return this.#components.links.readers.linkCount
  }

  get actor(): ActorId | undefined {
    return this.#components.writes.writerState?.actor
  }

  /**
   * Whether this replica is fully synced. The result is computed for `now`, not for the time of the
   * latest event, because a partitioned replica may get no event for a long time.
   */
  completeness(now: Now): Completeness {
    return this.#components.links.completeness(now)
  }

  /** Whether a state of `syncing` is not the first sync. */
  get hasBeenSynced(): boolean {
    return this.#engine.completeness.hasBeenSynced
  }

  /**
   * The status of the guarantee that other daemons' writes are applied atomically and in order:
   * kept, catching up or off, and which members are the cause.
   */
  order(now: Now): WriteOrderStatus {
    return this.#components.order.status(now)
  }

  clock(now: Now): ClockState {
    const behindMs = Math.round((this.ttlStart(now) ?? now.wall) - now.wall)
    return { ...this.#engine.clock.state(now), ...(behindMs > 0 && { behindMs }) }
  }

  /**
   * Returns a warning if there is evidence that the local clock is wrong. It is meant for a client
   * that has just set a TTL.
   */
  clockObjection(now: Now): string | undefined {
    return this.#engine.clock.skewWarning(now)
  }

  /** Where a relative TTL begins. Undefined if no known clock is set. */
  ttlStart(now: Now): number | undefined {
    return this.#engine.fleetTime.ttlStart(now)
  }

  counters(): Record<string, number> {
    return this.#engine.counters()
  }

  /**
   * Counts what peers have reported but this replica has not accepted yet: keys in a mass removal
   * (R13 removal-guard), and actors with implausibly high counters (R15 far-range).
   */
  doubts(): UnconfirmedReportCounts {
    return this.#components.reportGuard.countUnconfirmedReports()
  }

  /** Up to `maxKeys` keys whose removal the mass-deletion guard is holding back, oldest first. */
  removalsHeld(maxKeys: number): QuarantinedKey[] {
    return this.#components.reportGuard
      .listQuarantinedKeys(maxKeys)
      .map((one) => ({ ...one, items: [...one.items] }))
  }

  /** Counts the stored items that have expired, plus expiry records whose values are all gone. */
  itemsExpired(wall: number): number {
    const { replica } = this.#engine
    const ofFormat1 = replica.sum(
      rangeBoundAtTime(1, 0),
      rangeBoundAtTime(1, Math.floor(wall) + 1),
    ).count
    return ofFormat1 + replica.incarnations.garbageSize(wall).items
  }

  /** What garbage collection has not deleted yet. */
  garbage(wall: number): GarbageState {
    return this.#components.collector.garbageState(wall)
  }

  /**
   * Wall-clock time when the store was found to have lost records; 0 if it has lost none, or has
   * recovered them.
   */
  get lossAt(): number {
    return this.#engine.loss.detectedAt
  }

  /** The replica's metadata as it is in memory. It may be one commit ahead of the store. */
  get meta(): ReplicaMeta {
    return this.#components.metaWriter.currentMeta
  }

  /** The error message of the commit that has failed; undefined while the store works. */
  get storeFailed(): string | undefined {
    return this.#engine.commits.storeFailure
  }

  /** Whether no commit is queued or in progress. */
  get idle(): boolean {
    return this.#engine.commits.isIdle
  }

  /**
   * Whether the peer's `hello` has been accepted, which verifies that both sides replicate the same
   * map. Until then the peer's gossip is ignored. Anti-entropy later fetches what was ignored.
   */
  isGreeted(peer: string): boolean {
    return this.#components.links.peers.get(peer)?.hello !== undefined
  }

  /** The members to which a payload is passed on, after it came from the peer `from`. */
  relayTargets(author: string, writes: Uint8Array | undefined, from: string): string[] {
    return this.#components.neighbours.relayTargets(author, writes, from)
  }

  /** Whether some neighbour may not receive the gossip of `author` directly. */
  needsForwarding(author: string): boolean {
    return this.#components.neighbours.needsForwarding(author)
  }

  /** The position of a session that this replica serves now, as bytes for a token. */
  sessionPosition(isOpen = false): Uint8Array {
    const { current } = this.#components.convergence.position
    return encodePosition(isOpen ? openPosition(current) : current, this.#engine.options)
  }

  /** Undefined if the bytes are damaged, or of another map. */
  decodeSessionPosition(bytes: Uint8Array): SessionPosition | undefined {
    return decodePosition(bytes, this.#engine.options)
  }

  /** Whether this replica is known to include a position, without a wait. */
  includesSessionPosition(position: SessionPosition): boolean {
    return this.#components.convergence.position.includes(position, true)
  }

  /** The position from which a watcher can resume. */
  get watchPosition(): WatchPosition {
    const { replica } = this.#engine
    const { purge, keyDeadlines } = this.#components
    const { wall } = this.#engine.now()
    const items = purge.expiryNotificationCursor
    const keys = rangeBoundAtTime(1, keyDeadlines.expiriesNotifiedUntil + 1)
    // Two cursors move towards the current time as they report expiries, one of items and one of
    // whole keys. Resume from the one that lags, which may repeat events but skips none. That is
    // the earlier cursor, or the later one if the clock was set back and they move backwards.
    const clockWentBack = Math.max(items.ms, keys.ms) > Math.floor(wall) + 1
    const expiredBefore = compareBounds(keys, items) < 0 === clockWentBack ? items : keys
    return { state: replica.changes.state, expiredBefore }
  }

  /**
   * The next batch of keys that have changed since a watcher's position. Undefined if the change
   * log does not reach back that far.
   */
  missedSince(position: WatchPosition): MissedKeysPage | undefined {
    return findMissedKeys(
      this.#engine.replica,
      this.#components.keyDeadlines,
      position,
      this.watchPosition,
    )
  }
}
