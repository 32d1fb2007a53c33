/**
 * Decides whether a write from gossip may be applied although earlier writes are missing
 * (O12 exact-replacement).
 *
 * A delta names only the values that it replaces directly. If the replica lacks one of those, or stores
 * another value of the key, an older value may be here or still arrive. A delete of the new value would
 * then uncover it. Such a put is only a hint, for which the running pulls fetch the key (`hinted-keys.ts`).
 *
 * Rules: docs/internals/order.md#the-rules
 */
import type { RepairSession } from '../anti-entropy/repair-session.ts'
import { isPlainIncrementOf } from '../data-types/hooks/item-rules.ts'
import { hasElementsOfAnotherType } from '../data-types/hooks/type-changes.ts'
import type { Change } from '../map/change.ts'
import type { Delta } from '../map/delta.ts'
import { dotToLookupKey, KIND_COUNTER } from '../items/item.ts'
import type { Dot, Item } from '../items/item.ts'
import type { Peer } from '../peers/peer.ts'

type Put = Delta & { item: Item }

/** Returns whether the write may be applied now. If not, its keys are hinted, unless one changes its type. */
export function admitOutOfOrderWrite(
  change: Change,
  deltas: readonly Delta[],
  author: string,
  peers: Iterable<Peer>,
): boolean {
  const puts = deltas.filter(
    (one): one is Put => one.item !== undefined && !change.covers(one.dot.actor, one.dot.counter),
  )
  if (puts.length === 0) return true
  // A hint would bring the put without the removal of those elements (O13 type-change).
  if (puts.some(({ item }) => hasElementsOfAnotherType(change, item.key))) return false
  const sessions: RepairSession[] = []
  for (const { id, isLeaf, session } of peers) {
    // A leaf gets the writes of others from this daemon, so it need not be asked for them.
    if (session !== undefined && (!isLeaf || id === author)) sessions.push(session)
  }
  const ofNewKeys = puts.filter(
    ({ item, supersedes }) => supersedes.length === 0 && item.kind !== KIND_COUNTER,
  )
  const isAdmitted =
    puts.every(createExactReplacementTest(change, deltas)) &&
    (ofNewKeys.length === 0 || !areLaterWritesExposed(change, deltas)) &&
    ofNewKeys.every(({ item }) => sessions.every((one) => one.overtaken.tryAdd(item.key)))
  if (!isAdmitted) for (const { activePull } of sessions) activePull?.hints.add(puts)
  return isAdmitted
}

/**
 * Whether later writes of the same run may have been visible here. A key that has nothing stored may then have been written
 * and deleted again, so that this write would bring an older value back.
 */
export function areLaterWritesExposed(change: Change, write: readonly Delta[]): boolean {
  const { actor, counter } = write.at(-1)!.dot
  return change.watermarks.forActor(actor).exposed > counter
}

/** Returns a test of whether a put of this write replaces exactly the values that its key has here. */
function createExactReplacementTest(
  change: Change,
  write: readonly Delta[],
): (put: Put) => boolean {
  const first = write[0]!.dot
  const isStored = ({ actor, counter }: Dot): boolean =>
    (actor === first.actor && counter >= first.counter) ||
    change.findItemByDot(actor, counter) !== undefined
  const superseded = new Set(write.flatMap(({ supersedes }) => supersedes.map(dotToLookupKey)))
  return ({ item, supersedes }) => {
    const stored = change.condensedSiblings(item.key)
    if (stored.length > 0 && isPlainIncrementOf(item, stored)) return true
    return (
      supersedes.every(isStored) &&
      change
        .siblings(item.key)
        .every((one) => superseded.has(dotToLookupKey(one)) || change.replica.kept.has(one))
    )
  }
}
