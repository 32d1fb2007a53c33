/**
 * Frees the space of deleted values in the *value file*, which holds the values evicted from memory (D3 space-returns).
 * Its pages belong to append-only *logs*. Commits compact only the logs that are mostly garbage, and a compacted log
 * keeps its pages until V8 has garbage-collected its object. So after deletes this class compacts the other logs too,
 * forces a garbage collection, and shrinks the file.
 *
 * Rules: docs/internals/store.md#the-disk
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Replica } from '../../core/map/replica.ts'
import type { ValueFile } from '../../store/value-file.ts'
import { GARBAGE_SHARE_MIN, QUIET_MS } from './store-account.ts'

const MiB = 1024 * 1024
/** One step shrinks the file by at most this much, which takes about 20 ms. */
const SHRINK_BYTES_MAX = 16 * MiB
/**
 * One round copies about this share of the file between two garbage collections. The file can grow by as much
 * meanwhile.
 */
const ROUND = { share: 1 / 8, bytesMin: 16 * MiB }
/** Each step blocks all clients, so it is followed by a pause of this many times its length. */
const PAUSE_FACTOR = 2

export interface UpkeepHost {
  replicas(): Iterable<Pick<Replica, 'diskBytes' | 'compactLog'>>
  /** Whether the stores and the file take more than twice the live data. */
  isAboveTarget(): boolean
  collectGarbage(): void
}

export class ValueFileUpkeep {
  readonly #file: ValueFile
  readonly #host: UpkeepHost
  /**
   * The peak starts at Infinity, so that the first poll schedules a run: the previous process may have ended right
   * after deletes.
   */
  #peakLiveBytes = Infinity
  /** The monotonic time at which space is reclaimed next. */
  #dueAt = Infinity
  #isRunning = false
  #isStopped = false

  constructor(file: ValueFile, host: UpkeepHost) {
    this.#file = file
    this.#host = host
  }

  /** After this call the upkeep moves no more values, even if a run is in progress. */
  stop(): void {
    this.#isStopped = true
  }

  /**
   * Call it each second.
   * @param liveBytes the live data of all maps
   * @param isCompacting a store is being compacted, which may free enough space
   * @param isTight the stores need every free page
   */
  poll(now: number, liveBytes: number, isCompacting: boolean, isTight: boolean): void {
    const hasShrunk = liveBytes < (1 - GARBAGE_SHARE_MIN) * this.#peakLiveBytes
    if (hasShrunk) this.#dueAt = now + QUIET_MS
    if (hasShrunk || liveBytes > this.#peakLiveBytes) this.#peakLiveBytes = liveBytes
    if (this.#isRunning) return
    const file = this.#file
    if (now >= this.#dueAt && !isCompacting) {
      this.#dueAt = Infinity
      this.#isRunning = true
      void this.#reclaim().finally(() => (this.#isRunning = false))
    }
    // A busy file soon reuses its free pages, so it is shrunk only if it has many. Moving pages earlier would only wear
    // the disk.
    else if (this.#holeBytes > (isTight ? file.usedBytes / 16 : file.usedBytes) + MiB)
      file.shrink(SHRINK_BYTES_MAX)
  }

  get #holeBytes(): number {
    return this.#file.sizeBytes - this.#file.usedBytes
  }

  async #reclaim(): Promise<void> {
    const file = this.#file
    let liveBytes = 0
    for (const { diskBytes } of this.#host.replicas()) liveBytes += diskBytes
    if (file.sizeBytes <= (1 + GARBAGE_SHARE_MIN) * liveBytes + MiB) return
    await this.#step(() => this.#host.collectGarbage())
    // Overwrites can produce garbage endlessly, so one run stops after it has copied the size of the live values.
    for (let left = this.#host.isAboveTarget() ? liveBytes : 0; left > 0;) {
      const copied = await this.#compactLogs(
        Math.max(Math.min(ROUND.share * file.usedBytes, file.roomBytes), ROUND.bytesMin),
      )
      if (copied === 0) break
      left -= copied
      await this.#step(() => this.#host.collectGarbage())
    }
    for (let before = Infinity; this.#holeBytes > MiB && file.sizeBytes < before;) {
      before = file.sizeBytes
      await this.#step(() => file.shrink(SHRINK_BYTES_MAX))
    }
  }

  /** Compacts logs until about `bytesMax` are copied or none has enough garbage. Returns the copied bytes. */
  async #compactLogs(bytesMax: number): Promise<number> {
    let copied = 0
    while (copied < bytesMax) {
      const bytes = (await this.#step(() => this.#compactOneLog())) ?? 0
      if (bytes === 0) break
      copied += bytes
    }
    return copied
  }

  #compactOneLog(): number {
    for (const replica of this.#host.replicas()) {
      const copied = replica.compactLog(GARBAGE_SHARE_MIN)
      if (copied > 0) return copied
    }
    return 0
  }

  /** Runs `work` and then pauses, so that clients are served and V8 can report the logs that it has collected. */
  async #step<T>(work: () => T): Promise<T | undefined> {
    if (this.#isStopped) return undefined
    const began = performance.now()
    const result = work()
    await sleep(PAUSE_FACTOR * (performance.now() - began), undefined, { ref: false })
    return result
  }
}
