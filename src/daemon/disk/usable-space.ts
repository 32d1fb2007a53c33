/**
 * Smooths the measurements of the space that the stores occupy or could occupy (D1 disk-bound).
 *
 * A measurement adds the free space and the size of the files, which are read one after the other while a compaction
 * may change both. So a single measurement can be too high, because tables count twice. Several in a row can be too
 * low, because the file system frees a deleted table with a delay.
 */

export const DIP_MS = 3_000

export class UsableSpace {
  #previousBytes = Infinity
  /** For each of the recent measurements, the lower of it and its predecessor. */
  #confirmed: { bytes: number; at: number }[] = []

  /**
   * Accepts a rise in the next measurement without confirmation, because it includes a store that the previous one
   * lacked.
   */
  expectRise(): void {
    this.#previousBytes = Infinity
  }

  /**
   * Returns the estimate. A rise counts once two measurements in a row show it. A fall counts after
   * `DIP_MS`, or at once as far as it exceeds `dipBytesMax`.
   */
  update(measuredBytes: number, dipBytesMax: number, now: number): number {
    const bytes = Math.min(measuredBytes, this.#previousBytes)
    this.#previousBytes = measuredBytes
    this.#confirmed = this.#confirmed.filter((one) => one.bytes > bytes && now <= one.at + DIP_MS)
    this.#confirmed.push({ bytes, at: now })
    return Math.min(this.#confirmed[0]!.bytes, measuredBytes + dipBytesMax)
  }
}
