/**
 * The rate limit shared by all pulls that a daemon serves.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { CoreSettings } from '../../contract/settings.ts'

/** The longest delay that one message may cause, as a fraction of the session timeout. */
const DEBT_TIMEOUT_FRACTION = 1 / 3

/**
 * A token bucket of bytes. It holds at most one second's worth, and one message may overdraw it.
 *
 * The debt is capped, or a huge item could delay the next chunk until the pull times out. If that
 * item is malformed, it is never stored, so every retry would request it and time out again. The
 * items after it would never arrive (R16 fault-containment).
 */
export class TokenBucket {
  readonly #bytesPerSecond: number
  readonly #debtBytesMax: number
  #bytes: number
  #refilledAt: number

  constructor({ bytesPerSecond, sessionTimeout }: CoreSettings['repair'], mono: number) {
    this.#bytesPerSecond = bytesPerSecond
    this.#debtBytesMax = ((sessionTimeout * DEBT_TIMEOUT_FRACTION) / 1000) * bytesPerSecond
    this.#bytes = bytesPerSecond
    this.#refilledAt = mono
  }

  hasTokens(mono: number): boolean {
    const gained = ((mono - this.#refilledAt) / 1000) * this.#bytesPerSecond
    this.#bytes = Math.min(this.#bytes + gained, this.#bytesPerSecond)
    this.#refilledAt = mono
    return this.#bytes > 0
  }

  spend(bytes: number): void {
    this.#bytes = Math.max(this.#bytes - bytes, -this.#debtBytesMax)
  }

  /** Monotonic time from which the bucket has tokens. Not in the future if it has tokens now. */
  readyAt(): number {
    if (this.#bytes > 0) return this.#refilledAt
    return this.#refilledAt + Math.ceil((-this.#bytes / this.#bytesPerSecond) * 1000) + 1
  }
}
