/**
 * The time constant of the exponential decay. With 1,000 ms, `DecayingByteSum` approximates the
 * bytes of the last second. Flow control sizes its window from that sum.
 */
const DECAY_MS = 1_000

export class DecayingByteSum {
  #bytes = 0
  #at = 0

  /** Adds bytes at a monotonic time, and returns the new sum. */
  addAndGetSum(bytes: number, mono: number): number {
    this.#bytes = bytes + this.#bytes * Math.exp(Math.min(this.#at - mono, 0) / DECAY_MS)
    this.#at = mono
    return this.#bytes
  }
}
