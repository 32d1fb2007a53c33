/**
 * The order in which watchers get the changes of one commit. A pull can bring many writes in any
 * order, and commit them together. Sorting by dot restores the order in which each actor wrote.
 *
 * Rules: docs/internals/order.md#the-rules
 */
import type { ActorId } from '../dots/bytes.ts'
import type { CausalContext } from '../dots/context.ts'
import type { Dot } from '../dots/dot.ts'

/** A put or delete of the internal key `key`. Only a put has a timestamp (`ms`). */
export interface KeyMutation extends Dot {
  readonly key: string
  readonly ms?: number
}

/**
 * Groups mutations by actor, and sorts each group by counter. Actors that were in the causal
 * context before the commit come first. New actors follow by the timestamp of their last put, and
 * those without a put come last.
 *
 * Known actors come first because a restart changes a daemon's actor, say from A to B. B's first
 * write waits for A's last (O3 run-chaining). So in a commit with writes of both, no earlier commit
 * has applied a write of B: B is new, and sorts after a known A.
 */
export function sortInWriteOrder(
  mutations: KeyMutation[],
  contextBefore: CausalContext,
): KeyMutation[] {
  mutations.sort((a, b) => a.counter - b.counter)
  if (mutations.every(({ actor }) => actor === mutations[0]!.actor)) return mutations
  const runs = new Map<ActorId, { ms: number; mutations: KeyMutation[] }>()
  for (const mutation of mutations) {
    let run = runs.get(mutation.actor)
    if (run === undefined) runs.set(mutation.actor, (run = { ms: Number.MAX_VALUE, mutations: [] }))
    run.ms = mutation.ms ?? run.ms
    run.mutations.push(mutation)
  }
  for (const [actor, run] of runs) if (contextBefore.get(actor).length > 0) run.ms = 0
  return [...runs.values()].sort((a, b) => a.ms - b.ms).flatMap((run) => run.mutations)
}

/** Adds a key or moves it to the end, so that the set is ordered by latest change. */
export function addOrMoveToEnd(keys: Set<string>, key: string): void {
  keys.delete(key)
  keys.add(key)
}
