/**
 * Pub/Sub payloads that wait for the writes before them, in the order of each author
 * (O10 confirm-when-applied). A subscriber that gets a message then finds what its publisher wrote
 * first.
 *
 * Rules: docs/internals/order.md#the-rules
 */
import type { Dot } from '../../core/dots/dot.ts'

/** The size of all waiting payloads: what one daemon may send in a second. */
const BYTES_MAX = 8 * 1024 * 1024
/** What a payload takes besides its bytes. */
const OVERHEAD_BYTES = 512

export interface WriteOrder {
  /** The latest dot of this daemon. */
  lastDot(): Dot | undefined
  /** Whether readers see a write and all before it. */
  isApplied(dot: Dot): boolean
  /** Resolves with true when readers see the write, or when order is given up; with false if the author has fallen silent. */
  follow(author: string, dot: Dot): Promise<boolean>
}

export interface PendingPayload {
  /** The author's latest dot; absent if it has none. */
  dot: Dot | undefined
  bytes: number
  deliver(): void
  drop(): void
}

export class CausalDeliveryQueue {
  readonly #order: WriteOrder
  readonly #byAuthor = new Map<string, PendingPayload[]>()
  #bytes = 0

  constructor(order: WriteOrder) {
    this.#order = order
  }

  add(author: string, payload: PendingPayload): void {
    const waiting = this.#byAuthor.get(author)
    if (waiting === undefined && this.#isDeliverable(payload)) return payload.deliver()
    if (this.#bytes + estimatePayloadBytes(payload) > BYTES_MAX) return payload.drop()
    this.#bytes += estimatePayloadBytes(payload)
    if (waiting === undefined) void this.#drain(author, [payload])
    else waiting.push(payload)
  }

  #isDeliverable({ dot }: PendingPayload): boolean {
    return dot === undefined || this.#order.isApplied(dot)
  }

  async #drain(author: string, waiting: PendingPayload[]): Promise<void> {
    this.#byAuthor.set(author, waiting)
    let isAlive = true
    for (let payload = waiting.shift(); payload !== undefined; payload = waiting.shift()) {
      // The query fails if the daemon stops, or its store has failed.
      if (isAlive && !this.#isDeliverable(payload))
        isAlive = await this.#order.follow(author, payload.dot!).catch(() => false)
      this.#bytes -= estimatePayloadBytes(payload)
      if (isAlive) payload.deliver()
      else payload.drop()
    }
    this.#byAuthor.delete(author)
  }
}

function estimatePayloadBytes({ bytes }: PendingPayload): number {
  return bytes + OVERHEAD_BYTES
}
