/**
 * Which mutations replaced which. If a peer tells a replica what a key holds, the replica may remove an item only when
 * something that replaced it has arrived, or its replacement in turn (R5). Otherwise it shows the key without the latest
 * value.
 */
import type { CausalContext } from '../../../src/core/dots/context.ts'
import type { Dot } from '../../../src/core/map/item.ts'
import { decodeActors, decodeDots } from '../../../src/core/dots/codec.ts'
import { decodeLinkMessage } from '../../../src/core/wire/link.ts'
import type { BatchAccount } from './batch-account.ts'
import type { Fact, Facts } from './facts.ts'
import { HAVE_ITEMS } from '../faulty-peer.ts'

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

/** The lists of held dots in a message, one for each key; none in other messages. */
export function heldAsTold(bytes: Uint8Array): Dot[][] {
  if (!HAVE_ITEMS.has(bytes[0]!)) return []
  const message = decodeLinkMessage(bytes)
  if (typeof message === 'string') return []
  if (message.type !== 'chunk' && message.type !== 'resolved') return []
  const actors = decodeActors(message.body.actors) ?? []
  const lone = message.type === 'chunk' ? (decodeDots(message.body.held, actors) ?? []) : []
  const others = message.body.keys.map(({ held }) => decodeDots(held, actors) ?? [])
  return [...lone.map((dot) => [dot]), ...others]
}

/**
 * Whether an item was removed because of peers that all hold something that replaced it, and before that has arrived. A
 * peer that does not hold it yet may only say what is removed.
 */
export function leftBehind(
  fact: Fact,
  told: readonly Dot[][],
  facts: Facts,
  context: CausalContext,
): boolean {
  const key = fact.item?.key
  const ofKey = told.filter((held) => held.some((dot) => facts.get(dot)?.item?.key === key))
  if (ofKey.length === 0) return false
  const successors = successorsOf(fact)
  return ofKey.every((held) =>
    held.some((dot) => {
      const one = facts.get(dot)
      return one !== undefined && successors.has(one) && !context.covers(dot.actor, dot.counter)
    }),
  )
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
