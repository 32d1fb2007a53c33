/**
 * Applies the mass removals that `RemovalGuard` quarantined, once an operator has approved them
 * (R13 removal-guard).
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { QuarantinedKey } from './removal-guard.ts'
import type { CommitWork } from '../commits/work.ts'

/** Maximum number of keys whose approved removals go into one commit. */
const KEYS_PER_COMMIT = 256

/**
 * Removes the quarantined items; their dots stay in the causal context. The removals are split into
 * batches, because one large commit would delay all other work. Each batch is submitted after the
 * previous batch has committed, because queueing them all could take as much memory as the map.
 */
export function applyApprovedRemovals(
  keys: readonly QuarantinedKey[],
  submit: (work: CommitWork) => void,
): void {
  if (keys.length === 0) return
  submit({
    ...buildRemovalCommit(keys.slice(0, KEYS_PER_COMMIT)),
    done: (committed) => {
      if (committed) applyApprovedRemovals(keys.slice(KEYS_PER_COMMIT), submit)
    },
  })
}

function buildRemovalCommit(keys: readonly QuarantinedKey[]): Omit<CommitWork, 'done'> {
  return {
    bytes: 0,
    needsSync: true,
    run: (change) => {
      for (const { items } of keys)
        for (const item of items) if (change.isStored(item)) change.remove(item)
    },
  }
}
