/**
 * The rate limit of all pulls that a daemon answers.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { CoreSettings } from '../../settings.ts'

/** Share of the time in which a session must make progress. No message delays the next one for longer. */
const DEBT_PART = 1 / 3

/**
 * A token bucket of bytes per second. It holds at most one second's worth, and one message may overdraw it. Debt above `DEBT_PART`
 * is cancelled: a peer that waits for the next message takes a long silence for the end of the session. Otherwise an item
 * that takes longer to send, and that the asker cannot accept, would block everything after it forever (R16).
 */
export class TokenBucket {
  readonly #perSecond: number
  readonly #debtMax: number
  #bytes: number
  #at: number

  constructor({ bytesPerSecond, sessionTimeout }: CoreSettings['repair'], mono: number) {
    this.#perSecond = bytesPerSecond
    this.#debtMax = ((sessionTimeout * DEBT_PART) / 1000) * bytesPerSecond
    this.#bytes = bytesPerSecond
    this.#at = mono
  }

  has(mono: number): boolean {
    const gained = ((mono - this.#at) / 1000) * this.#perSecond
    this.#bytes = Math.min(this.#bytes + gained, this.#perSecond)
    this.#at = mono
    return this.#bytes > 0
  }

  spend(bytes: number): void {
    this.#bytes = Math.max(this.#bytes - bytes, -this.#debtMax)
  }

  /** Monotonic time when there is something to spend, or when there was at the last question. */
  readyAt(): number {
    if (this.#bytes > 0) return this.#at
    return this.#at + Math.ceil((-this.#bytes / this.#perSecond) * 1000) + 1
  }
}
