/** The bytes of about the last second, as a sum that decays exponentially. A window of this size is a second of the link. */
const DECAY_MS = 1_000

export class RecentBytes {
  #bytes = 0
  #at = 0

  /** Returns the sum at this monotonic time. */
  add(bytes: number, mono: number): number {
    this.#bytes = bytes + this.#bytes * Math.exp(Math.min(this.#at - mono, 0) / DECAY_MS)
    this.#at = mono
    return this.#bytes
  }
}
