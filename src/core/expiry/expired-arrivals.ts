/**
 * Counts, per writer, the remote values that had already expired on arrival. No client ever sees
 * them, so nothing else reveals that a device loses data to a slow clock or a long outage.
 */
import { isTombstone } from '../data-types/counter/item-counts.ts'
import { isMetadata } from '../data-types/hooks/item-rules.ts'
import type { Change } from '../map/change.ts'
import { NEVER } from '../map/item.ts'
import type { Part } from '../life-cycle.ts'

/**
 * The limit of tracked writers; the least recent is evicted. The metric `itemsArrivedExpired` still
 * counts all arrivals.
 */
const WRITERS_MAX = 64

export interface ExpiredArrival {
  /**
   * The writer's peer hash as a binary string. It is the suffix of each of the writer's actor ids.
   */
  peerHash: string
  count: number
  /** The wall-clock time of the latest arrival. */
  at: number
}

export class ExpiredArrivals implements Part {
  readonly #self: string
  readonly #count: (name: string, by: number) => void
  readonly #wasComplete: () => boolean
  readonly #byWriter = new Map<string, ExpiredArrival>()

  constructor(
    peerHash: string,
    count: (name: string, by: number) => void,
    wasComplete: () => boolean,
  ) {
    this.#wasComplete = wasComplete
    this.#self = peerHash
    this.#count = count
  }

  /**
   * Counts a change's expired items. Call it after `Change.apply`, which indexes their deadlines.
   */
  onCommitted({ added, replica, wall }: Change): void {
    // Count nothing during the initial sync, which also copies items that expired at the peer.
    if (!this.#wasComplete()) return
    for (const item of added) {
      const deadline = item.expiry || (replica.generations.of(item)?.deadline ?? NEVER)
      if (deadline > wall || item.actor.endsWith(this.#self)) continue
      if (!isMetadata(item) && !isTombstone(item)) this.#add(item.actor, wall)
    }
  }

  /** The count for each writer, starting with the writer whose expired item arrived last. */
  all(): ExpiredArrival[] {
    return Array.from(this.#byWriter.values(), (one) => ({ ...one })).reverse()
  }

  #add(actor: string, at: number): void {
    const peerHash = actor.slice(-this.#self.length)
    const count = (this.#byWriter.get(peerHash)?.count ?? 0) + 1
    this.#byWriter.delete(peerHash)
    this.#byWriter.set(peerHash, { peerHash, count, at })
    if (this.#byWriter.size > WRITERS_MAX) this.#byWriter.delete(this.all().at(-1)!.peerHash)
    this.#count('itemsArrivedExpired', 1)
  }
}
