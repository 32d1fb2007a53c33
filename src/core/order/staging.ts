/**
 * Memory accounting for changes that have arrived but cannot be applied yet: writes in the
 * hold-back queue, and chunks of atomic pulls.
 */
import type { MemoryBound } from '../map/memory-bound.ts'
import { ATOMIC } from '../anti-entropy/sizes.ts'
import type { RepairSizes } from '../anti-entropy/sizes.ts'

/** The lower and upper bounds of the staging limit, as multiples of the largest atomic pull. */
const SHARE_MIN = 1 / 8
const SHARE_MAX = 2

export class Staging {
  readonly #memory: MemoryBound
  readonly #pullBytesMax: number
  /** The estimated memory of all staged changes. */
  bytes = 0

  constructor(memory: MemoryBound, { atomic = ATOMIC }: RepairSizes) {
    this.#pullBytesMax = atomic.bytes
    this.#memory = memory
  }

  /**
   * The memory limit for changes that cannot be applied yet. It scales with `MemoryBound.logBytes`,
   * so a daemon with little memory buffers less.
   */
  get bytesMax(): number {
    const least = Math.max(this.#memory.logBytes, SHARE_MIN * this.#pullBytesMax)
    return Math.min(least, SHARE_MAX * this.#pullBytesMax, this.#memory.bufferBytes)
  }

  get isFull(): boolean {
    return this.bytes > this.bytesMax
  }
}
