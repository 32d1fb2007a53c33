/**
 * Rewrites items under new dots, keeping their values.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { sameBytes } from '../../dots/bytes.ts'
import { KIND_COUNTER, KIND_EXPIRY_RECORD, KIND_REGISTER } from '../../map/item.ts'
import type { Item, KeyLifetime } from '../../map/item.ts'
import { userKeyOf } from '../keys/subkeys.ts'
import type { NewItem, Command, WriteTransaction } from './transaction.ts'
import { isInKeyIncarnations, keyTtlState } from '../keys/ttl-subkey.ts'
import { INCARNATION_ZERO, keyIncarnationIdOf } from '../../expiry/key-incarnation.ts'
import type { CounterState } from '../counter/shards.ts'
import { counterStateOfItem } from '../counter/item-state.ts'

const NO_BYTES = new Uint8Array(0)
export const KNOWN_KINDS: ReadonlySet<number> = new Set([
  KIND_REGISTER,
  KIND_COUNTER,
  KIND_EXPIRY_RECORD,
])

/**
 * Rewrites an item under a new dot but with its old timestamp. With the current time, the rewrite
 * would win over concurrent writes.
 *
 * Two daemons may rewrite an item concurrently, which leaves two copies. This function merges such
 * copies; otherwise their number would double with each concurrent rewrite.
 */
export function rewriteWithNewDot(
  txn: WriteTransaction,
  internalKey: string,
  item: Item,
  {
    expiry = item.expiry,
    counts = counterStateOfItem(item),
    lifetime = keyLifetimeForRewrite(txn, item),
  }: { expiry?: number; counts?: CounterState; lifetime?: KeyLifetime },
): void {
  const siblings = txn.siblings(internalKey)
  // The rewrite of a duplicate sibling may already have superseded this item.
  if (!siblings.includes(item)) return
  const copies = siblings.length === 1 ? siblings : findDuplicateSiblings(txn, item, siblings)
  // Siblings are sorted latest first.
  const [latest = item] = copies
  const contents: NewItem = {
    kind: item.kind,
    value: item.value(),
    expiry,
    isFixed: item.isFixed,
    counts,
    stampAfter: latest,
  }
  txn.replaceItems(internalKey, copies, { ...contents, ...(lifetime && { lifetime }) })
}

/**
 * The key incarnation and deadline for a rewritten copy of `item`. The copy must stay in the item's
 * incarnation, so that the same TTL applies to it (E1 incarnation-per-value). Undefined for an item
 * in data format 1 that needs no explicit incarnation.
 */
export function keyLifetimeForRewrite(txn: WriteTransaction, item: Item): KeyLifetime | undefined {
  const isImplied =
    item.incarnation === undefined && txn.rules.incarnationOf(item) === INCARNATION_ZERO
  return isImplied
    ? undefined
    : { incarnation: keyIncarnationIdOf(item), deadline: item.deadline() }
}

/**
 * Returns `item` and its duplicates among `siblings`. Duplicates arise when two daemons rewrite the
 * same item concurrently. Equal items from different lifetimes of the key are not duplicates,
 * because they can expire at different times.
 */
function findDuplicateSiblings(
  txn: WriteTransaction,
  item: Item,
  siblings: readonly Item[],
): Item[] {
  const { expiredIncarnationIds: hidden } = keyTtlState(txn, userKeyOf(item.key), txn.wall)
  const { value, tallies = NO_BYTES } = item.content()
  return siblings.filter((one) => {
    if (one === item) return true
    if (one.kind !== item.kind || one.ms !== item.ms) return false
    if (txn.rules.incarnationOf(one) !== txn.rules.incarnationOf(item)) return false
    if (
      one.deadline() !== item.deadline() ||
      isInKeyIncarnations(one, hidden) !== isInKeyIncarnations(item, hidden)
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
