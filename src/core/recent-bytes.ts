/**
 * An exponentially decaying sum of bytes, which approximates the last second. A flow control window
 * of this size holds one second of the link's throughput.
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
