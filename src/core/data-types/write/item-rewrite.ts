/**
 * Rewrites items under new dots, keeping their values.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import { sameBytes } from '../../dots/bytes.ts'
import {
  compareWinnerFirst,
  KIND_COUNTER,
  KIND_EXPIRY_RECORD,
  KIND_REGISTER,
} from '../../items/item.ts'
import type { Item, KeyLifetime } from '../../items/item.ts'
import { includesItem, isSameItem } from '../../items/item-identity.ts'
import { userKeyOf } from '../keys/subkeys.ts'
import type { NewItem, Command, WriteTransaction } from './transaction.ts'
import { isInKeyIncarnations, keyTtlState } from '../old-ttl/reading.ts'
import { INCARNATION_ZERO, keyIncarnationIdOf } from '../incarnations/key-incarnation.ts'
import type { CounterState } from '../counter/shards.ts'
import { encodeCounterState } from '../counter/shard-codec.ts'
import { counterStateOfItem } from '../counter/item-state.ts'

export const KNOWN_KINDS: ReadonlySet<number> = new Set([
  KIND_REGISTER,
  KIND_COUNTER,
  KIND_EXPIRY_RECORD,
])

interface RewriteOptions {
  expiry?: number
  counts?: CounterState
  lifetime?: KeyLifetime
  /** All items that the copy supersedes, the latest first; by default the item and its duplicates. */
  replaced?: readonly Item[] | undefined
}

/**
 * Rewrites an item under a new dot. The copy keeps the item's old timestamp, because a new
 * timestamp would make it win over concurrent writes. Among equal timestamps the greater dot wins,
 * so rewrite the siblings of a key with the winner last.
 *
 * If two daemons rewrite the same item concurrently, the key ends up with two identical siblings.
 * So the copy supersedes the item's identical siblings too. Otherwise each daemon would rewrite
 * each of them, and their number would double every time.
 */
export function rewriteWithNewDot(
  txn: WriteTransaction,
  internalKey: string,
  item: Item,
  {
    expiry = item.expiry,
    counts = counterStateOfItem(item),
    lifetime = keyLifetimeForRewrite(txn, item),
    replaced,
  }: RewriteOptions,
): void {
  const siblings = txn.relatedSiblings(item)
  // The item may be gone already: one rewrite supersedes all identical siblings at once.
  if (!includesItem(siblings, item)) return
  const copies =
    replaced ?? (siblings.length === 1 ? siblings : findDuplicateSiblings(txn, item, siblings))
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
 * The key incarnation (one lifetime of a key) and the expiry deadline for a rewritten copy of
 * `item`. The copy must stay in the item's incarnation, so that the same TTL applies to it
 * (E1 incarnation-per-value).
 *
 * Returns undefined if the item stores no incarnation id and defaults to `INCARNATION_ZERO`, as in
 * data format 1. The copy then gets the same default.
 */
export function keyLifetimeForRewrite(txn: WriteTransaction, item: Item): KeyLifetime | undefined {
  const isImplied = item.incarnation === undefined && keyIncarnationIdOf(item) === INCARNATION_ZERO
  return isImplied
    ? undefined
    : { incarnation: keyIncarnationIdOf(item), deadline: item.deadline() }
}

/**
 * Returns `item` and its duplicates among `siblings`. Duplicates arise when two daemons rewrite the
 * same item concurrently. Equal items of different key incarnations are not duplicates, because
 * they can expire at different times.
 */
function findDuplicateSiblings(
  txn: WriteTransaction,
  item: Item,
  siblings: readonly Item[],
): Item[] {
  const { expiredIncarnationIds: hidden } = keyTtlState(txn, userKeyOf(item.key), txn.wall)
  const [value, shards] = [item.value(), encodeWithActors(item)]
  return siblings.filter((one) => {
    if (isSameItem(one, item)) return true
    if (one.kind !== item.kind || one.ms !== item.ms) return false
    if (keyIncarnationIdOf(one) !== keyIncarnationIdOf(item)) return false
    if (
      one.deadline() !== item.deadline() ||
      isInKeyIncarnations(one, hidden) !== isInKeyIncarnations(item, hidden)
    )
      return false
    return sameBytes(one.value(), value) && sameBytes(encodeWithActors(one), shards)
  })
}

/** An item's own encoding omits its actor, so there the shards of two daemons can look alike. */
function encodeWithActors(item: Item): Uint8Array {
  return encodeCounterState(counterStateOfItem(item), '')
}

/**
 * A command that rewrites items unchanged under new dots. It is used when an operator refuses a
 * mass removal that a peer has reported (R13 removal-guard). That peer has seen the old dots but
 * lacks the items, so anti-entropy treats them as deleted. Under new dots they replicate as new
 * writes.
 *
 * Skips items that were removed in the meantime, and items of a kind unknown to this release.
 */
export function makeRewriteWithNewDotsCommand(items: readonly Item[]): Command<void> {
  const winnersLast = items.toSorted(compareWinnerFirst).reverse()
  let at = 0
  return (txn) => {
    for (; at < items.length; at++) {
      txn.step.yieldIfFull()
      const item = winnersLast[at]!
      const isKnown = KNOWN_KINDS.has(item.kind) && item.field === ''
      if (isKnown && txn.isStored(item)) rewriteWithNewDot(txn, item.key, item, {})
    }
  }
}
