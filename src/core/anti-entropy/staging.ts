/**
 * Memory accounting for changes that have arrived but cannot be applied yet: writes in the
 * hold-back queue, and chunks of atomic pulls.
 */
import type { MemoryLimiter } from '../map/memory-limiter.ts'
import { ATOMIC } from '../contract/repair-sizes.ts'
import type { RepairSizes } from '../contract/repair-sizes.ts'

/**
 * Bounds for `StagingMemory.bytesMax`, as multiples of the size of the largest atomic pull (a pull
 * that is buffered and applied in one commit). The lower bound fits a write of 10,000 small values,
 * the most that one write may have.
 */
const SHARE_MIN = 1 / 4
const SHARE_MAX = 2

export class StagingMemory {
  readonly #memory: MemoryLimiter
  readonly #pullBytesMax: number
  /** The estimated memory of all staged changes. */
  bytes = 0

  constructor(memory: MemoryLimiter, { atomic = ATOMIC }: RepairSizes) {
    this.#pullBytesMax = atomic.bytes
    this.#memory = memory
  }

  /**
   * The memory limit for changes that cannot be applied yet. It follows the daemon's memory. A
   * named map also gets no more than its capacity, which is enough to buffer any one write whole.
   */
  get bytesMax(): number {
    const { queueHeapBytes, bufferBytesMax } = this.#memory
    const wanted = Math.max(queueHeapBytes, SHARE_MIN * this.#pullBytesMax)
    return Math.min(wanted, SHARE_MAX * this.#pullBytesMax, bufferBytesMax)
  }

  get isFull(): boolean {
    return this.bytes > this.bytesMax
  }
}
