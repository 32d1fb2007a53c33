/**
 * Counts, per writer, the remote values that had already expired on arrival. No client ever sees
 * them, so nothing else reveals that a device loses data to a slow clock or a long outage.
 */
import type { EngineContext } from '../context/engine-context.ts'
import { isTombstone } from '../data-types/counter/item-state.ts'
import { isExpiryRecord } from '../data-types/hooks/item-rules.ts'
import type { Change } from '../map/change.ts'

/**
 * Values that arrive already expired are counted separately for at most this many writers. Beyond
 * that, the writer that was counted least recently is dropped. The total in the metric
 * `itemsArrivedExpired` is not affected.
 */
const TRACKED_WRITERS_MAX = 64

export interface ExpiredOnArrivalCount {
  /**
   * The writer's peer hash as a binary string. It is the suffix of each of the writer's actor ids.
   */
  peerHash: string
  count: number
  /** The wall-clock time of the latest arrival. */
  at: number
}

export class ExpiredOnArrivalStats {
  readonly #engine: EngineContext
  readonly #byWriter = new Map<string, ExpiredOnArrivalCount>()

  constructor(engine: EngineContext) {
    this.#engine = engine
  }

  /**
   * Counts a change's expired items. Call it after `Change.apply`, which indexes their deadlines.
   */
  onCommitted({ added, replica, wall }: Change): void {
    // Count nothing until the initial sync is complete. That sync also copies old items that
    // expired normally, and they do not indicate a problem with their writer.
    if (!this.#engine.completeness.hasFinishedInitialSync) return
    for (const item of added) {
      const deadline = item.expiry || replica.incarnations.deadlineOf(item)
      if (deadline > wall || item.actor.endsWith(this.#engine.peerHash)) continue
      if (!isExpiryRecord(item) && !isTombstone(item)) this.#countExpiredItem(item.actor, wall)
    }
  }

  /** Each writer's number of values that arrived already expired; most recent arrival first. */
  listByWriter(): ExpiredOnArrivalCount[] {
    return Array.from(this.#byWriter.values(), (one) => ({ ...one })).reverse()
  }

  #countExpiredItem(actor: string, at: number): void {
    const peerHash = actor.slice(-this.#engine.peerHash.length)
    const count = (this.#byWriter.get(peerHash)?.count ?? 0) + 1
    this.#byWriter.delete(peerHash)
    this.#byWriter.set(peerHash, { peerHash, count, at })
    if (this.#byWriter.size > TRACKED_WRITERS_MAX)
      this.#byWriter.delete(this.listByWriter().at(-1)!.peerHash)
    this.#engine.count('itemsArrivedExpired', 1)
  }
}
