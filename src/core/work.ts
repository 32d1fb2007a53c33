/** A step in the commit queue. */
import type { Change } from './map/change.ts'

/** What a waiting mutation costs besides its key and value, so that very many tiny ones are limited, too. */
export const MUTATION_OVERHEAD_BYTES = 512

export interface Work {
  /** Its size for the queue and the batch, bytes. */
  bytes: number
  /** Whether it is done only when it is on disk, with all before it. Only gossip is shown earlier (R18). */
  needsSync: boolean
  /** Adds its part to the change. It must not fail, so everything that can be wrong was checked before. */
  run(change: Change): void
  /** Called when the batch is stored and applied, or has failed. */
  done(committed: boolean): void
}

/** A commit that does not change the map. When it is done, everything that this replica has now is on disk. */
export function barrier(done: (committed: boolean) => void): Work {
  return { bytes: 0, needsSync: true, run: (change) => change.forceCommit(), done }
}
