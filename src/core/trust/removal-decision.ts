/**
 * What an operator's decision on removals that are held back does to the map (R13).
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { HeldBackKey } from './removal-guard.ts'
import type { Work } from '../work.ts'

/** Keys that are decided in one step. */
const STEP_KEYS_MAX = 256

/**
 * Removes the items that were held back; their dots stay seen. Step by step: one commit for all would delay everything else,
 * and a queue of all could be as large as the map.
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
