/**
 * Maintenance of counter tombstones. A tombstone lists the increments that a reset cancelled, and
 * those increments must never count again. This file has two commands:
 * - One evicts tombstones to free memory (K18 tombstone-limit). It first copies each reset into the
 *   affected counter items.
 * - The other restores a tombstone that a peer's change has removed while the cancelled increments
 *   are still stored (K19 keep-needed-tombstone).
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import type { Change } from '../../map/change.ts'
import { KIND_COUNTER, estimateItemBytes } from '../../items/item.ts'
import type { Item } from '../../items/item.ts'
import { rangeBoundAtTime, itemToBound } from '../../items/range-bound.ts'
import { hasOnlyCounterShardsOf, newTombstoneExpiry } from '../keys/subkey-items.ts'
import { rewriteWithNewDot } from '../write/item-rewrite.ts'
import type { Command, WriteTransaction } from '../write/transaction.ts'
import { counterStateOfItem, isTombstone, peersOfItem } from './item-state.ts'
import {
  hasLiveIncrements,
  mergeShards,
  includesIncrement,
  NO_SHARDS,
  resetsAffecting,
  mergeCounterStates,
} from './shards.ts'
import type { CounterShard, CounterShards, CounterState } from './shards.ts'

/** Maximum items scanned per commit. */
const SCAN_ITEMS_PER_COMMIT = 2_000

/**
 * Whether an item is a counter tombstone that expires on its own. False for a tombstone that
 * belongs to an incarnation (lifetime) of its key, and is garbage collected with that incarnation.
 */
function isStandaloneCounterTombstone(item: Item): boolean {
  return item.hasCounts && item.incarnation === undefined && isTombstone(item)
}

/**
 * Returns a command that frees about `bytes` by deleting counter tombstones, oldest first. The
 * command returns how many it deleted. If `whose` is `own`, it deletes only the tombstones that
 * cancel this daemon's own increments.
 */
export function makeEvictTombstonesCommand(bytes: number, whose: 'own' | 'all'): Command<number> {
  let from = rangeBoundAtTime(1, 0)
  let bytesLeft = bytes
  let count = 0
  return (txn) => {
    let scannedCount = 0
    for (const item of txn.committed.fromBound(from)) {
      if (bytesLeft <= 0) break
      from = itemToBound(item)
      txn.step.yieldIfFull()
      if (++scannedCount > SCAN_ITEMS_PER_COMMIT) txn.step.yieldNow()
      if (
        !isStandaloneCounterTombstone(item) ||
        (whose === 'own' && !hasOnlyCounterShardsOf(item, txn.localPeerHash))
      )
        continue
      if (!txn.isStored(item)) continue
      deleteTombstoneKeepingCounterReset(txn, item)
      bytesLeft -= estimateItemBytes(item)
      count++
    }
    return count
  }
}

/**
 * Deletes a tombstone without undoing its counter reset: first copies the reset into the affected
 * counter items (K3 repeat-resets). Also deletes the counter items that are then fully reset.
 */
function deleteTombstoneKeepingCounterReset(txn: WriteTransaction, tombstone: Item): void {
  const internalKey = tombstone.key
  const reset = counterStateOfItem(tombstone).minus
  const [peer, other] = peersOfItem(tombstone)
  const isOfOneDaemon = peer !== undefined && other === undefined
  for (const item of isOfOneDaemon
    ? txn.counterShare(internalKey, peer)
    : txn.siblings(internalKey)) {
    if (item.kind !== KIND_COUNTER || isTombstone(item)) continue
    const { plus, minus: itemResets } = counterStateOfItem(item)
    const resets = resetsAffecting(plus, reset)
    if (shardsMissingFromKnown(itemResets, resets).length === 0) continue
    const counts = { plus, minus: mergeShards([itemResets, resets]) }
    if (hasLiveIncrements(mergeCounterStates([counts])))
      rewriteWithNewDot(txn, internalKey, item, { counts })
    else if (txn.isStored(item)) txn.replaceItems(internalKey, [item])
  }
  txn.replaceItems(internalKey, [tombstone])
}

function shardsMissingFromKnown(
  known: CounterShards,
  shards: CounterShards,
): [string, CounterShard][] {
  return [...shards].filter(([id, { at }]) => !includesIncrement(known, id, at))
}

/**
 * Returns a command that restores the counter tombstones that `change` removes too early, or
 * undefined if there are no such tombstones. The command runs in the same commit
 * (K19 keep-needed-tombstone).
 *
 * A peer may delete a tombstone together with the cancelled increments, and the two deletions can
 * arrive here separately. If the tombstone went first, the increments would count again.
 */
export function makeRestoreTombstonesCommand(change: Change): Command<void> | undefined {
  const lost = [...findTombstonesRemovedTooEarly(change)].map((item) => ({
    name: item.key,
    minus: counterStateOfItem(item).minus,
  }))
  if (lost.length === 0) return undefined
  return (txn) => {
    for (const { name, minus } of lost) {
      const counts = { plus: NO_SHARDS, minus }
      txn.replaceItems(name, [], {
        kind: KIND_COUNTER,
        counts,
        expiry: newTombstoneExpiry(txn, []),
      })
    }
  }
}

/**
 * Yields the tombstones that `change` removes too early: they have not expired, and they cancel
 * increments that are still stored.
 */
export function* findTombstonesRemovedTooEarly(change: Change): Generator<Item> {
  const states = new Map<string, CounterState>()
  for (const item of change.removed) {
    if (!isStandaloneCounterTombstone(item) || item.expiry <= change.wall) continue
    const state = states.get(item.key) ?? storedShardsOf(change.siblings(item.key))
    states.set(item.key, state)
    const lost = shardsMissingFromKnown(state.minus, counterStateOfItem(item).minus)
    if (lost.some(([id]) => state.plus.has(id))) yield item
  }
}

/**
 * Unlike in a merged state, `plus` does not repeat the resets. An eviction leaves those as they are,
 * so counting them would undo it, without end.
 */
function storedShardsOf(siblings: readonly Item[]): CounterState {
  const live = siblings.filter((one) => !isTombstone(one))
  return {
    plus: mergeShards(live.map((one) => counterStateOfItem(one).plus)),
    minus: mergeShards(siblings.map((one) => counterStateOfItem(one).minus)),
  }
}
