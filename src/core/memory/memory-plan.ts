/**
 * The cap of each log, cache and queue of a map, in bytes. None of them counts in the size of the
 * map, and deletes fill them also when all else is full. A new one gets a row here.
 * `memory-plan.test.ts` bounds their sum, together with the caps of the daemon in `memory-shares.ts`.
 */

const MiB = 1024 * 1024

/** What the caps follow. All can change while a map is open. */
export interface PlanInputs {
  /** The size or the memory that local writes may give the map, whichever is less. */
  readonly budgetBytes: number
  /** A 64th of the heap, or of the daemon's limit if that is less. The budget is mostly outside the heap. */
  readonly heapShareBytes: number
  /** Whether untrusted daemons may write the map (N4 map-isolation). */
  readonly hasHardLimits: boolean
  /** What one commit may write to a small disk (D1 disk-bound). */
  readonly diskCommitBytes?: number
}

/** No hard limit is below this, so that ordinary messages fit however small the map is. */
export const HARD_LIMIT_BYTES_MIN = MiB

/** The caps of what the Redis clients of all maps have the daemon buffer. `limitBytes` is the daemon's. */
export function clientBufferCaps(limitBytes: number): Record<'input' | 'backlog', number> {
  return {
    // The commands that have arrived in part. They reserve their memory besides.
    input: 256 * MiB,
    // For the unread replies, and again for the commands behind them.
    backlog: Math.min(256 * MiB, limitBytes / 16),
  }
}

export class MemoryPlan {
  readonly #inputs: PlanInputs

  constructor(inputs: PlanInputs) {
    this.#inputs = inputs
  }

  /** For each of the change log, the removal log and the quarantine. */
  get log(): number {
    return Math.min(this.#budgetShare, this.#inputs.heapShareBytes)
  }

  /** What unfinished pulls have shown of their keys. The least fits the context of 4,096 actors. */
  get unfinishedPulls(): number {
    return Math.max(this.log, MiB)
  }

  get tentativeRemovals(): number {
    return this.#budgetShare
  }

  /** For each of the lookup cache and the cache of small rank indexes. */
  get indexCache(): number {
    return this.#inputs.heapShareBytes
  }

  /** It follows the hard limit too, for a daemon with a thousand small maps. */
  get removedItemsCache(): number {
    return Math.min(this.hardLimit / 64, this.#inputs.heapShareBytes)
  }

  /** The keys that an anti-entropy session remembers. Of further ones, a key that changes twice counts twice. */
  get sessionKeys(): number {
    return Math.min(4 * MiB, this.#inputs.heapShareBytes)
  }

  /** The heap of one commit. */
  get commit(): number {
    return this.#inputs.heapShareBytes
  }

  /** The gossip that waits for a commit, unless `limits.inboxBytes` is less. */
  get inbox(): number {
    return Math.min(this.#queue, this.hardLimit)
  }

  /**
   * The changes that cannot be applied yet. A quarter of the largest atomic pull fits a write of
   * 10,000 small values, the most that one may have. The hard limit fits any one write too.
   */
  staging(atomicPullBytes: number): number {
    const wanted = Math.max(this.#queue, atomicPullBytes / 4)
    // What is staged together is committed together.
    const { diskCommitBytes = Infinity } = this.#inputs
    return Math.min(wanted, 2 * atomicPullBytes, this.hardLimit, diskCommitBytes)
  }

  /** For the values that all watchers buffer, and again for the overwritten ones that open views keep. */
  get oldValues(): number {
    return Math.min(Math.max(this.#budgetShare, MiB), 64 * MiB)
  }

  /** One slab, so that a small map retains no large buffer. */
  get slab(): number {
    return this.hardLimit / 128
  }

  /** For each thing that a leaf can make grow, such as the causal context. Infinity for `default`. */
  get hardLimit(): number {
    const { hasHardLimits, budgetBytes } = this.#inputs
    return hasHardLimits ? Math.max(budgetBytes, HARD_LIMIT_BYTES_MIN) : Infinity
  }

  get #budgetShare(): number {
    return this.#inputs.budgetBytes / 16
  }

  get #queue(): number {
    return 4 * this.#inputs.heapShareBytes
  }
}
