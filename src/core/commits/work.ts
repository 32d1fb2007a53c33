/** A unit of work in the commit queue. */
import type { Change } from '../map/change.ts'

/**
 * The bytes charged per queued mutation in addition to its key and value, so that the queue limit
 * also bounds many tiny mutations.
 */
export const MUTATION_OVERHEAD_BYTES = 512

export interface CommitWork {
  /** The size that counts towards the queue and batch limits. */
  bytes: number
  /**
   * Whether `done` must wait until this work and all earlier work is fsynced. Received gossip need
   * not wait, because its writer already has it on disk (R18 sync-before-send).
   */
  needsSync: boolean
  /** Adds this work to the change. It must not fail: all validation happens beforehand. */
  run(change: Change): void
  /** Called when the batch is stored and applied, or has failed. */
  done(committed: boolean): void
}

/** A sync barrier: an empty commit. When it completes, the replica's current state is durable. */
export function syncBarrier(done: (committed: boolean) => void): CommitWork {
  return { bytes: 0, needsSync: true, run: (change) => change.forceCommit(), done }
}
