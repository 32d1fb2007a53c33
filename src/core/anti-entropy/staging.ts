/**
 * Memory accounting for changes that have arrived but cannot be applied yet: writes in the
 * hold-back queue, and chunks of atomic pulls.
 */
import type { MemoryLimiter } from '../memory/memory-limiter.ts'
import { ATOMIC } from '../contract/repair-sizes.ts'
import type { RepairSizes } from '../contract/repair-sizes.ts'

export class StagingMemory {
  readonly #memory: MemoryLimiter
  readonly #pullBytesMax: number
  /** The estimated memory of all staged changes. */
  bytes = 0

  constructor(memory: MemoryLimiter, { atomic = ATOMIC }: RepairSizes) {
    this.#pullBytesMax = atomic.bytes
    this.#memory = memory
  }

  get bytesMax(): number {
    return this.#memory.plan.staging(this.#pullBytesMax)
  }

  get isFull(): boolean {
    return this.bytes > this.bytesMax
  }
}
