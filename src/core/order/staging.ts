/**
 * Memory accounting for changes that have arrived but cannot be applied yet: writes in the
 * hold-back queue, and chunks of atomic pulls.
 */
import type { MemoryLimiter } from '../map/memory-limiter.ts'
import { ATOMIC } from '../anti-entropy/sizes.ts'
import type { RepairSizes } from '../anti-entropy/sizes.ts'

/**
 * The bounds of the memory for changes that cannot be applied yet, as multiples of the largest pull
 * that is applied in one commit. The lower bound fits the largest write (10,000 changes) if its
 * values are small.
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
   * The memory limit for changes that cannot be applied yet. For the map `default`, it scales with
   * the daemon's memory. For any other map it follows the map's size limit, because a single write
   * may fill that map.
   */
  get bytesMax(): number {
    const {
      hasHardLimits: isConfined,
      bufferBytesMax: bufferBytes,
      logBytesMax: logBytes,
    } = this.#memory
    const wanted = isConfined ? bufferBytes : Math.max(logBytes, SHARE_MIN * this.#pullBytesMax)
    return Math.min(wanted, SHARE_MAX * this.#pullBytesMax)
  }

  get isFull(): boolean {
    return this.bytes > this.bytesMax
  }
}
