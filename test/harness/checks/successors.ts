/**
 * Which mutations replaced which. A replica may take a dot for dead only when something that replaced its item has
 * arrived, or its replacement in turn (R5). Otherwise it shows the key without the latest value, and tells peers so.
 */
import type { CausalContext } from '../../../src/core/dots/context.ts'
import type { BatchAccount } from './batch-account.ts'
import type { Fact } from './facts.ts'

/**
 * The mutations of one commit, and what they replaced. If a mutation made no item, nobody can tell its key. So it may have
 * replaced anything, and anything after it may have replaced it.
 */
export function recordSuccessors({ own, replaced }: BatchAccount): void {
  const anyKey: Fact[] = []
  const byKey = new Map<string, Fact[]>()
  for (const fact of own) {
    if (fact.item === undefined) {
      anyKey.push(fact)
      fact.replacedBy = 'unknown'
    } else byKey.set(fact.item.key, [...(byKey.get(fact.item.key) ?? []), fact])
  }
  for (const old of replaced) {
    if (old.replacedBy === 'unknown') continue
    const sameKey = old.item === undefined ? undefined : byKey.get(old.item.key)
    old.replacedBy = [...(old.replacedBy ?? []), ...(sameKey ?? []), ...anyKey]
  }
}

/**
 * Whether a replica that has seen `context` has a successor of what `fact` made. If the chain ends in a delete, in an
 * expired item, or in something unknown, there need not be one.
 */
export function hasSuccessor(
  fact: Fact,
  context: CausalContext,
  passed = new Set<Fact>(),
): boolean {
  if (fact.item === undefined || fact.item.expiry > 0) return true
  const successors = fact.replacedBy ?? 'unknown'
  if (successors === 'unknown') return true
  passed.add(fact)
  return successors.some((next) => {
    if (next.item === undefined || context.covers(next.actor, next.counter)) return true
    return next.dead && !passed.has(next) && hasSuccessor(next, context, passed)
  })
}

/** What replaced it, and what replaced that, as far as it is known. */
export function successorsOf(fact: Fact, found = new Set<Fact>()): Set<Fact> {
  if (fact.replacedBy === undefined || fact.replacedBy === 'unknown') return found
  for (const next of fact.replacedBy) {
    if (found.has(next)) continue
    found.add(next)
    successorsOf(next, found)
  }
  return found
}
