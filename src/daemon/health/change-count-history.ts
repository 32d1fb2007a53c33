/** When this daemon had how many changes. That turns the number of changes that a peer has into its replication lag in time. */

/** Samples are thinned out until a lag is too short by at most this share. A year of writes then needs a few hundred. */
const ERROR_MAX = 0.1

export class ChangeCountHistory {
  /** Sorted: both `dots` and `mono` ascend. */
  #samples: { dots: number; mono: number }[] = []

  /** Monotonic time of the latest change. */
  get lastChangeAt(): number {
    return this.#samples.at(-1)?.mono ?? 0
  }

  recordSample(changeCount: number, mono: number): void {
    const before = this.#samples.at(-1)?.dots ?? -1
    if (changeCount === before) return
    // A store that was opened again may have less.
    if (changeCount < before) this.#samples = []
    this.#samples.push({ dots: changeCount, mono })
    let keptAt = 0
    this.#samples = this.#samples.filter((sample, i, all) => {
      const nextAt = all[i + 1]?.mono ?? Infinity
      if (i > 0 && nextAt - keptAt <= ERROR_MAX * (mono - keptAt)) return false
      keptAt = sample.mono
      return true
    })
  }

  /** A peer that has only `peerChangeCount` changes lacks one that has been here at least this long. */
  replicationLagMs(peerChangeCount: number, mono: number): number {
    return mono - (this.#samples.find((sample) => sample.dots > peerChangeCount)?.mono ?? mono)
  }
}
