/**
 * Resetting a counter leaves a tombstone, which is kept for at least seven days. If tombstones use
 * too much memory, this module deletes some early (K18 tombstone-limit).
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import type { EngineContext } from '../../context/engine-context.ts'
import { makeEvictTombstonesCommand } from '../../data-types/counter/tombstone-commands.ts'
import type { LocalWrites } from '../../writes/local-writes.ts'
import type { GcMembers } from './gc-members.ts'

/**
 * Counter tombstones may use this fraction of the map's capacity. Above that, a daemon evicts the
 * tombstones that cancel its own increments, and frees an extra `BATCH_FRACTION` of the capacity.
 * It need not ask its peers: each daemon writes only its own running total, so no peer's increment
 * can bring the cancelled total back.
 */
const TOMBSTONE_FRACTION_MAX = 0.1
const BATCH_FRACTION = 0.01
/** The minimum interval between warnings that tombstones were evicted. */
const LOG_EVERY_MS = 60 * 60_000

export class TombstoneEvictor {
  readonly #engine: EngineContext
  readonly #writes: LocalWrites
  readonly #members: GcMembers
  #isEvicting = false
  /**
   * The total size of the tombstones after the last eviction. The next eviction waits until the
   * total has grown by `BATCH_FRACTION` of the map's capacity.
   */
  #bytesAfterLastEviction = 0
  #loggedAt = { own: -Infinity, confirmed: -Infinity }

  constructor(engine: EngineContext, writes: LocalWrites, members: GcMembers) {
    this.#members = members
    this.#engine = engine
    this.#writes = writes
  }

  /**
   * If tombstones use too much memory, evicts those that cancel only this daemon's increments. The
   * counters stay reset: the same commit records the cancelled amounts in the items that hold those
   * increments (K18 tombstone-limit).
   */
  afterEvents(): void {
    const { tombstones, memory } = this.#engine.replica
    const [limit, step] = [
      TOMBSTONE_FRACTION_MAX * memory.residentCapacity,
      BATCH_FRACTION * memory.residentCapacity,
    ]
    this.#bytesAfterLastEviction = Math.min(this.#bytesAfterLastEviction, tombstones.bytes)
    if (
      this.#isEvicting ||
      tombstones.bytes <= Math.max(limit, this.#bytesAfterLastEviction + Math.max(0, step))
    )
      return
    this.#isEvicting = true
    this.evictTombstones(tombstones.bytes - limit + step, 'own', () => {
      this.#isEvicting = false
      this.#bytesAfterLastEviction = tombstones.bytes
    })
  }

  /** Deletes about `bytes` of tombstones. `done` receives the number deleted. */
  evictTombstones(bytes: number, whose: 'own' | 'confirmed', done: (count: number) => void): void {
    const { replica } = this.#engine
    // During the initial sync, the increments that a tombstone cancels may still arrive, and would
    // count again without it. So evict only if the sync could not finish for lack of memory. A peer
    // that stores those increments then restores the evicted tombstone (K19 keep-needed-tombstone).
    const lacksMemory = replica.memory.isSkippingItems && !replica.memory.isBoundByDisk
    const mayEvict = this.#engine.completeness.hasFinishedInitialSync || lacksMemory
    if (replica.tombstones.items === 0 || !mayEvict) return done(0)
    const command = makeEvictTombstonesCommand(bytes, whose, this.#members.createHasLeftTest())
    this.#writes.submitMaintenanceWrite(command, (count = 0) => {
      if (count > 0) this.#countAndLogEviction(count, whose)
      done(count)
    })
  }

  #countAndLogEviction(count: number, whose: 'own' | 'confirmed'): void {
    const { mono } = this.#engine.now()
    this.#engine.count('resetsForgotten', count)
    if (mono < this.#loggedAt[whose] + LOG_EVERY_MS) return
    this.#loggedAt[whose] = mono
    this.#engine.emit({
      type: 'log',
      level: 'warn',
      message:
        'tombstones of deleted counters were deleted early, to leave memory for keys: an earlier backup can bring their totals back',
      fields: { code: 'RESETS_FORGOTTEN', count, whose },
    })
  }
}
