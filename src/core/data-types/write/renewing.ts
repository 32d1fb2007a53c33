/**
 * Rewrites items under new dots, keeping their values.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { sameBytes } from '../../dots/bytes.ts'
import { KIND_PART, KIND_RECORD, KIND_REGISTER } from '../../map/item.ts'
import type { Item, Lifetime } from '../../map/item.ts'
import { userKeyOf } from '../keys/subkeys.ts'
import type { NewItem, Command, WriteTransaction } from './transaction.ts'
import { isInGenerations, keyTtlState } from '../keys/ttl-subkey.ts'
import { GENERATION_ZERO, generationOf } from '../../expiry/generation.ts'
import type { Counts } from '../counter/shards.ts'
import { decodeItemCounts } from '../counter/item-counts.ts'

const NO_BYTES = new Uint8Array(0)
export const KNOWN_KINDS: ReadonlySet<number> = new Set([KIND_REGISTER, KIND_PART, KIND_RECORD])

/**
 * Rewrites an item under a new dot but with its old timestamp. With the current time, the rewrite
 * would win over concurrent writes.
 *
 * Two daemons may rewrite an item concurrently, which leaves two copies. This function merges such
 * copies; otherwise their number would double with each concurrent rewrite.
 */
export function rewriteWithNewDot(
  txn: WriteTransaction,
  name: string,
  item: Item,
  {
    expiry = item.expiry,
    counts = decodeItemCounts(item),
    lifetime = inheritedLifetime(txn, item),
  }: { expiry?: number; counts?: Counts; lifetime?: Lifetime },
): void {
  const held = txn.siblings(name)
  // The rewrite of a duplicate sibling may already have superseded this item.
  if (!held.includes(item)) return
  const copies = held.length === 1 ? held : findIdenticalCopies(txn, item, held)
  // Siblings are sorted latest first.
  const [latest = item] = copies
  const subkey: NewItem = {
    kind: item.kind,
    value: item.value(),
    expiry,
    isFixed: item.isFixed,
    counts,
    stampAfter: latest,
  }
  txn.mutate(name, copies, { ...subkey, ...(lifetime && { lifetime }) })
}

/**
 * The key generation and deadline for a rewritten copy of `item`. The copy must stay in the item's
 * generation, so that the same TTL applies to it (E1 generation-per-value). Undefined for an item
 * in data format 1 that needs no explicit generation.
 */
export function inheritedLifetime(txn: WriteTransaction, item: Item): Lifetime | undefined {
  const isImplied =
    item.generation === undefined && txn.rules.generationOf(item) === GENERATION_ZERO
  return isImplied ? undefined : { generation: generationOf(item), deadline: item.deadline() }
}

/**
 * Returns `item` and the siblings that duplicate it, which concurrent rewrites leave behind. An
 * equal sibling from another lifetime of the key is not a duplicate, because that lifetime may
 * still be live on a peer.
 */
function findIdenticalCopies(txn: WriteTransaction, item: Item, held: readonly Item[]): Item[] {
  const { hidden } = keyTtlState(txn, userKeyOf(item.key), txn.wall)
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
 * A command that rewrites items unchanged under new dots. No peer has seen the new dots, so
 * anti-entropy cannot conclude that a peer deleted the items (R13 removal-guard). The command skips
 * items that were removed in the meantime, and items of a kind unknown to this release.
 */
export function makeRewriteWithNewDotsCommand(items: readonly Item[]): Command<void> {
  let at = 0
  return (txn) => {
    for (; at < items.length; at++) {
      txn.step.yieldIfFull()
      const item = items[at]!
      const isKnown = KNOWN_KINDS.has(item.kind) && item.field === ''
      if (isKnown && txn.siblings(item.key).includes(item))
        rewriteWithNewDot(txn, item.key, item, {})
    }
  }
}
