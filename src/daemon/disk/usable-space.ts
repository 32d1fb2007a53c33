/**
 * Filters the measurements of the space that the stores have or could take (D1 disk-bound).
 *
 * A measurement adds the free space and the files, and a compaction changes both between the two
 * looks. So a single one can be too high, by tables that count twice. It can be too low for longer,
 * because the file system frees a deleted table with a delay.
 */

const DIP_MS = 3_000

export class UsableSpace {
  #previousBytes = Infinity
  /** For each of the recent measurements, the lower of it and its predecessor. */
  #confirmed: { bytes: number; at: number }[] = []

  /** The next measurement counts by itself, because it includes a store that the previous one lacked. */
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
