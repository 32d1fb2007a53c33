/**
 * Write commands for counter tombstones. A tombstone lists the increments that a reset cancelled. A
 * daemon may evict tombstones to free memory (K18 tombstone-limit). The cancelled increments must
 * not count again afterwards (K19 keep-needed-tombstone).
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import type { Change } from '../../map/change.ts'
import { KIND_COUNTER, estimateItemBytes } from '../../map/item.ts'
import type { Item } from '../../map/item.ts'
import { rangeBoundAtTime, itemToBound } from '../../map/replica.ts'
import { hasOnlyCounterShardsOf, newTombstoneExpiry } from '../keys/subkey-items.ts'
import { rewriteWithNewDot } from '../write/item-rewrite.ts'
import type { Command, WriteTransaction } from '../write/transaction.ts'
import { counterStateOfItem, isTombstone } from './item-state.ts'
import {
  hasLiveIncrements,
  mergeShards,
  includesIncrement,
  NO_SHARDS,
  shardsOfPeer,
  contributingPeers,
  mergeCounterStates,
} from './shards.ts'
import type { CounterShard, CounterShards } from './shards.ts'

/** Maximum items scanned per commit. */
const SCAN_ITEMS_PER_COMMIT = 2_000

/**
 * Whether an item is a counter tombstone that expires independently of its key. If a counter had
 * expired before its reset, the tombstone is garbage collected with the key, and this returns
 * false.
 */
function isResetTombstone(item: Item): boolean {
  return item.hasCounts && item.incarnation === undefined && isTombstone(item)
}

/**
 * Returns a command that deletes about `bytes` of the oldest tombstones, and counts them. If
 * `whose` is `own`, the command skips tombstones that cancel another daemon's increments.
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
        !isResetTombstone(item) ||
        (whose === 'own' && !hasOnlyCounterShardsOf(item, txn.localPeerHash))
      )
        continue
      if (!txn.siblings(item.key).includes(item)) continue
      applyAndDeleteTombstone(txn, item)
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
function applyAndDeleteTombstone(txn: WriteTransaction, tombstone: Item): void {
  const internalKey = tombstone.key
  const reset = counterStateOfItem(tombstone).minus
  for (const item of txn.siblings(internalKey)) {
    if (item.kind !== KIND_COUNTER || isTombstone(item)) continue
    const { plus, minus: itemResets } = counterStateOfItem(item)
    const resets = Array.from(contributingPeers({ plus, minus: NO_SHARDS }), (peer) =>
      shardsOfPeer(reset, peer),
    )
    if (resets.every((shards) => missingShards(itemResets, shards).length === 0)) continue
    const counts = { plus, minus: mergeShards(itemResets, ...resets) }
    if (hasLiveIncrements(mergeCounterStates([counts])))
      rewriteWithNewDot(txn, internalKey, item, { counts })
    else if (txn.siblings(internalKey).includes(item)) txn.replaceItems(internalKey, [item])
  }
  txn.replaceItems(internalKey, [tombstone])
}

function missingShards(known: CounterShards, shards: CounterShards): [string, CounterShard][] {
  return [...shards].filter(([id, { at }]) => !includesIncrement(known, id, at))
}

/**
 * Returns a command that restores the counter tombstones that are still needed
 * (K19 keep-needed-tombstone), or undefined if `change` removes none. The command runs in the same
 * commit.
 *
 * A peer may delete both a tombstone and the increments that it cancels. If the tombstone's
 * deletion arrives first, those increments would count again.
 */
export function makeRestoreTombstonesCommand(change: Change): Command<void> | undefined {
  if (change.format === 1) return undefined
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
  for (const item of change.removed) {
    if (!isResetTombstone(item) || item.expiry <= change.wall) continue
    const { plus, minus } = mergeCounterStates(change.siblings(item.key).map(counterStateOfItem))
    if (missingShards(minus, counterStateOfItem(item).minus).some(([id]) => plus.has(id)))
      yield item
  }
}
