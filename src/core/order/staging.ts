/** The memory of changes that have arrived and wait for their turn: writes in the hold-back queue, and chunks of atomic pulls. */
import type { MemoryBound } from '../map/memory-bound.ts'
import { ATOMIC } from '../anti-entropy/sizes.ts'
import type { RepairSizes } from '../anti-entropy/sizes.ts'

/** Limits of staging, as multiples of the largest atomic pull: for a daemon with little memory, and for any daemon. */
const SHARE_MIN = 1 / 8
const SHARE_MAX = 2

export class Staging {
  readonly #memory: MemoryBound
  readonly #pullBytesMax: number
  /** The estimated memory of all that is staged. */
  bytes = 0

  constructor(memory: MemoryBound, { atomic = ATOMIC }: RepairSizes) {
    this.#pullBytesMax = atomic.bytes
    this.#memory = memory
  }

  /** Staging may take as much memory as a log beside the map, so a small daemon stages less. */
  get bytesMax(): number {
    const least = Math.max(this.#memory.logBytes, SHARE_MIN * this.#pullBytesMax)
    return Math.min(least, SHARE_MAX * this.#pullBytesMax, this.#memory.bufferBytes)
  }

  get isFull(): boolean {
    return this.bytes > this.bytesMax
  }
}
