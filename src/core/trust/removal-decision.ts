/**
 * Applies the mass removals that `RemovalGuard` quarantined, once an operator has approved them
 * (R13 removal-guard).
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { HeldBackKey } from './removal-guard.ts'
import type { Work } from '../work.ts'

/** Maximum number of keys whose approved removals go into one commit. */
const STEP_KEYS_MAX = 256

/**
 * Removes the quarantined items; their dots stay in the causal context. Submits one batch at a
 * time: a single commit would delay all other work, and queueing every batch could take as much
 * memory as the map.
 */
export function applyRemovals(keys: readonly HeldBackKey[], submit: (work: Work) => void): void {
  if (keys.length === 0) return
  submit({
    ...removalWork(keys.slice(0, STEP_KEYS_MAX)),
    done: (committed) => {
      if (committed) applyRemovals(keys.slice(STEP_KEYS_MAX), submit)
    },
  })
}

function removalWork(keys: readonly HeldBackKey[]): Omit<Work, 'done'> {
  return {
    bytes: 0,
    needsSync: true,
    run: (change) => {
      for (const { items } of keys) {
        for (const item of items) {
          if (change.held(item.actor, item.counter) === item) change.remove(item)
        }
      }
    },
  }
}
