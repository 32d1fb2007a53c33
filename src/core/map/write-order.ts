/**
 * The order in which watchers get the changes of one commit. A commit can have many writes, and a
 * pull brings them in any order. Their dots restore the order of each writer.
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
 * context before the commit come first, and new actors follow in timestamp order.
 *
 * This also keeps a daemon's writes in order across a restart, which changes its actor from A to B.
 * No write of B is applied before the last write of A (O3 run-chaining). So if a commit still has
 * writes of A, then B is not in the context yet, and counts as new.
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
