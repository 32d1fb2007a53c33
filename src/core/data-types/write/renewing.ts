/**
 * Writes items again: the same contents with a new dot.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { sameBytes } from '../../dots/bytes.ts'
import { KIND_PART, KIND_RECORD, KIND_REGISTER } from '../../map/item.ts'
import type { Item, Lifetime } from '../../map/item.ts'
import { keyOfCell } from '../cells/cells.ts'
import type { NewItem, Command, WriteTransaction } from './transaction.ts'
import { keyTtlState, isInGenerations } from '../format1/expiry.ts'
import { GENERATION_ZERO, generationOf } from '../../expiry/generation.ts'
import type { Counts } from '../counter/shards.ts'
import { countsOf } from '../counter/item-counts.ts'

const NO_BYTES = new Uint8Array(0)
export const KNOWN_KINDS: ReadonlySet<number> = new Set([KIND_REGISTER, KIND_PART, KIND_RECORD])

/**
 * The same contents with a new dot, but with their old time. With the current time they would hide concurrent writes.
 *
 * Two daemons may do this at the same moment, and then both copies are held. Here they become one again: if each of them were
 * written again by both daemons, their number would double each time.
 */
export function renew(
  txn: WriteTransaction,
  name: string,
  item: Item,
  {
    expiry = item.expiry,
    counts = countsOf(item),
    lifetime = lifetimeOf(txn, item),
  }: { expiry?: number; counts?: Counts; lifetime?: Lifetime },
): void {
  const held = txn.siblings(name)
  // It has become one with a copy already.
  if (!held.includes(item)) return
  const copies = held.length === 1 ? held : copiesOf(txn, item, held)
  // The latest of them, because they are in this order.
  const [latest = item] = copies
  const cell: NewItem = {
    kind: item.kind,
    value: item.value(),
    expiry,
    isFixed: item.isFixed,
    counts,
    stampAfter: latest,
  }
  txn.mutate(name, copies, { ...cell, ...(lifetime && { lifetime }) })
}

/** What a copy needs to stay in the generation of an item (E1). */
export function lifetimeOf(txn: WriteTransaction, item: Item): Lifetime | undefined {
  const isImplied =
    item.generation === undefined && txn.rules.generationOf(item) === GENERATION_ZERO
  return isImplied ? undefined : { generation: generationOf(item), deadline: item.deadline() }
}

/** An item and its copies. One of an earlier generation is no copy, because it may go on elsewhere. */
function copiesOf(txn: WriteTransaction, item: Item, held: readonly Item[]): Item[] {
  const { hidden } = keyTtlState(txn, keyOfCell(item.key), txn.wall)
  const { value, tallies = NO_BYTES } = item.content()
  return held.filter((one) => {
    if (one === item) return true
    if (one.kind !== item.kind || one.ms !== item.ms) return false
    if (txn.rules.generationOf(one) !== txn.rules.generationOf(item)) return false
    if (
      one.deadline() !== item.deadline() ||
      isInGenerations(one, hidden) !== isInGenerations(item, hidden)
    )
      return false
    const content = one.content()
    return sameBytes(content.value, value) && sameBytes(content.tallies ?? NO_BYTES, tallies)
  })
}

/**
 * Writes items again with new dots. No peer has seen these, so no peer can have removed them (R13). An item that was
 * removed for another reason in the meantime stays removed. An item of an unknown kind cannot be written by this version.
 */
export function renewing(items: readonly Item[]): Command<void> {
  let at = 0
  return (txn) => {
    for (; at < items.length; at++) {
      txn.step.yieldIfFull()
      const item = items[at]!
      const isKnown = KNOWN_KINDS.has(item.kind) && item.field === ''
      if (isKnown && txn.siblings(item.key).includes(item)) renew(txn, item.key, item, {})
    }
  }
}
