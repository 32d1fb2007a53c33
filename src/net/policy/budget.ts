/**
 * Limits the traffic of a daemon that hears from no peer: one leaky bucket for its failed dials and its *probes* (bare
 * TCP connects), at all addresses.
 *
 * Probes take at most three quarters of its rate (`paths.ts`). Dials get the rest, and wait while it is over its limit.
 */
import type { BackoffTuning } from './targets.ts'

/** A SYN has this size with IPv6, and less with IPv4. */
const SYN_BYTES = 94
/** The bucket drains this many SYNs in each `dialBackoffMinMs`. With its default of 500 ms that is four a second. */
const SYNS_PER_BACKOFF_MIN = 2
const BURST_SYNS = 20
/**
 * The first failed handshakes are not charged, so that the budget does not delay the link with a peer that restarts
 * behind a reverse proxy.
 */
const FREE_HANDSHAKE_BYTES = 200_000
/** The budget delays a dial by at most this time, even after parallel dials to many addresses have exceeded it. */
const PAUSE_MS_MAX = 60_000

export class Budget {
  readonly #msPerSyn: number
  readonly #backoffMaxMs: number
  /** The time at which the bucket will be empty, if nothing more is spent. */
  #drainedAt = -Infinity
  /**
   * The latest time until which the last failed dial may delay the next. It is -Infinity if the bucket has been empty
   * since.
   */
  #pauseEndsBy = -Infinity
  #freeBytes = FREE_HANDSHAKE_BYTES

  constructor({ dialBackoffMinMs, dialBackoffMaxMs }: BackoffTuning) {
    this.#msPerSyn = dialBackoffMinMs / SYNS_PER_BACKOFF_MIN
    this.#backoffMaxMs = dialBackoffMaxMs
  }

  /** When the next dial may begin. */
  get dialDueAt(): number {
    const dueAt = this.#drainedAt - BURST_SYNS * this.#msPerSyn
    return Math.min(dueAt, this.#pauseEndsBy)
  }

  /** Whether the bucket has not been empty since a dial failed. */
  isDrainingFailedDials(now: number): boolean {
    return this.#drainedAt > now && this.#pauseEndsBy > -Infinity
  }

  /** Whether failed handshakes have used up the budget, as behind a captive portal that answers at every address. */
  isSpentOnHandshakes(now: number): boolean {
    return this.#freeBytes === 0 && now < this.dialDueAt
  }

  spend(syns: number, now: number): void {
    if (this.#drainedAt <= now) this.#pauseEndsBy = -Infinity
    const drainedAt = Math.max(this.#drainedAt, now) + syns * this.#msPerSyn
    this.#drainedAt = Math.min(drainedAt, now + PAUSE_MS_MAX)
  }

  spendOnDial(syns: number, handshakeBytes: number, now: number): void {
    const freeBytes = Math.min(this.#freeBytes, handshakeBytes)
    this.#freeBytes -= freeBytes
    const costSyns = syns + (handshakeBytes - freeBytes) / SYN_BYTES
    if (costSyns === 0) return
    this.spend(costSyns, now)
    // Only a dial can find out that handshakes work again, so after a failed handshake the pause is at most
    // `dialBackoffMaxMs`. After a failed connect it may be longer, because a probe notices when the address answers.
    this.#pauseEndsBy =
      now + Math.min(PAUSE_MS_MAX, handshakeBytes > 0 ? this.#backoffMaxMs : Infinity)
  }

  /**
   * Restores the whole budget. Call it when a message arrives from a peer, or when the machine is on another network.
   */
  reset(): void {
    this.#drainedAt = this.#pauseEndsBy = -Infinity
    this.#freeBytes = FREE_HANDSHAKE_BYTES
  }
}
