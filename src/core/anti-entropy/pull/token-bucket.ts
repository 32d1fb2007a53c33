/**
 * The rate limit shared by all pulls that a daemon serves.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { CoreSettings } from '../../settings.ts'

/** The longest delay that one message may cause, as a fraction of the session timeout. */
const DEBT_PART = 1 / 3

/**
 * A token bucket of bytes. It holds at most one second's worth, and one message may overdraw it.
 * The debt is capped by `DEBT_TIMEOUT_FRACTION`, so that the waiting peer does not time out.
 * Otherwise one large item that the initiator cannot accept would block everything after it forever
 * (R16 fault-containment).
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

  hasTokens(mono: number): boolean {
    const gained = ((mono - this.#at) / 1000) * this.#perSecond
    this.#bytes = Math.min(this.#bytes + gained, this.#perSecond)
    this.#at = mono
    return this.#bytes > 0
  }

  spend(bytes: number): void {
    this.#bytes = Math.max(this.#bytes - bytes, -this.#debtMax)
  }

  /** Monotonic time from which the bucket has tokens. Not in the future unless it is empty. */
  readyAt(): number {
    if (this.#bytes > 0) return this.#at
    return this.#at + Math.ceil((-this.#bytes / this.#perSecond) * 1000) + 1
  }
}
