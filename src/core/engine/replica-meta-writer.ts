/**
 * Writes a replica's metadata with each commit:
 * - the time of the latest commit;
 * - the time as of which the replica is fully synced;
 * - whether the store was found to have lost data that peers must send back;
 * - the map's identity;
 * - its history.
 */
import type { EngineContext } from '../context/engine-context.ts'
import type { Change } from '../map/change.ts'
import type { RawBatch } from '../map/records/raw-batch.ts'
import type { ReplicaHistory, ReplicaMeta } from '../map/records/record-layout.ts'
import { encodeBatch, addMapIdentityChange, mapStateIdAfterBatch } from '../map/records/records.ts'
import type { MapIdentity } from '../self/map-identity.ts'

/** How far the persisted time of the last full sync may lag behind the time in memory. */
const PERSIST_INTERVAL_MS = 60_000
/**
 * Replaces `PERSIST_INTERVAL_MS` for a map that is replicated to leaves (edge daemons). Persisting
 * costs an idle map an extra commit, and a daemon may serve a thousand such maps (N5 leaf-pacing).
 */
const PERSIST_INTERVAL_WITH_LEAVES_MS = 10 * 60_000

interface Dependencies {
  identity: MapIdentity | undefined
  history(): ReplicaHistory
  addGcLedger(change: Change, batch: RawBatch): void
}

export class ReplicaMetaWriter {
  readonly #engine: EngineContext
  readonly #deps: Dependencies
  readonly #meta: ReplicaMeta
  #isCommitRequested = false

  constructor(engine: EngineContext, meta: ReplicaMeta, deps: Dependencies) {
    this.#meta = meta
    this.#engine = engine
    this.#deps = deps
  }

  /** A copy of the replica's metadata in memory, which may be ahead of the store by a commit. */
  get currentMeta(): ReplicaMeta {
    return { ...this.#meta }
  }

  /** Encodes the batch of a commit: the change, and the replica's metadata after it. */
  buildCommitBatch(change: Change): RawBatch {
    const { options, replica, clock, completeness } = this.#engine
    const now = this.#engine.now()
    // At startup, `ClockMonitor` compares the clock with this time to detect that it was set back.
    // So only a trusted clock may lower the time, which corrects a value left by a fast clock.
    const latest = clock.state(now).doubt ? this.#meta.clock : 0
    this.#meta.clock = Math.max(latest, Math.floor(now.wall))
    this.#meta.completeAsOf = completeness.asOfToStore
    this.#meta.history = this.#deps.history()
    const batch = encodeBatch(change, this.#meta, options.hash, this.#isPulling)
    replica.changes.addEntryToBatch(batch, change, mapStateIdAfterBatch(batch))
    this.#addMapIdentityIfChanged(batch)
    this.#deps.addGcLedger(change, batch)
    return batch
  }

  get #isPulling(): boolean {
    for (const { session } of this.#engine.peers.values())
      if (session?.activePull?.expectsChunks === true) return true
    return false
  }

  #addMapIdentityIfChanged(batch: RawBatch): void {
    const { identity } = this.#deps
    const before = this.#meta.identity
    const after = identity === undefined ? before : identity.latestIdentity
    if (after === before) return
    addMapIdentityChange(batch, before, after)
    delete this.#meta.identity
    if (after !== undefined) this.#meta.identity = after
  }

  /**
   * Requests a commit if the persisted metadata is stale. Every commit stores the metadata, so only
   * an idle replica needs this.
   */
  afterEvents(): void {
    this.#clearDataLossIfRepaired()
    const { completeness, options, replica } = this.#engine
    if (replica.storedContext.isLagging && !this.#isCommitRequested && !this.#isPulling)
      this.requestCommit()
    const intervalMs =
      options.members?.hasLeaves === true ? PERSIST_INTERVAL_WITH_LEAVES_MS : PERSIST_INTERVAL_MS
    const lagMs = completeness.syncedAsOf - this.#meta.completeAsOf
    const isWithdrawn =
      completeness.syncedAsOf === 0 && this.#meta.completeAsOf > completeness.asOfToStore
    if (!isWithdrawn && lagMs < (this.#meta.completeAsOf === 0 ? 1 : intervalMs)) return
    this.#meta.completeAsOf = completeness.asOfToStore
    this.requestCommit()
  }

  #clearDataLossIfRepaired(): void {
    if (!this.#engine.loss.endRecoveryIfDone()) return
    const message = 'connected peers have sent back the lost records that they had'
    this.#engine.emit({ type: 'log', level: 'info', message, fields: {} })
    this.#meta.lossAt = 0
    this.requestCommit()
  }

  /** Queues a commit that stores only the metadata. */
  requestCommit(): void {
    this.#isCommitRequested = true
    this.#engine.submit({
      bytes: 0,
      needsSync: true,
      run: (change) => change.forceCommit(),
      done: () => void (this.#isCommitRequested = false),
    })
  }
}
