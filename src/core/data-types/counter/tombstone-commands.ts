/**
 * Maintenance of counter tombstones. A tombstone lists the increments that a reset cancelled, and
 * those increments must never count again. So before a tombstone is evicted (K18 tombstone-limit), or
 * begins to expire (K26 tombstone-waits), its reset is copied into the affected counter items. And one
 * that a peer removes before those increments is restored (K19 keep-needed-tombstone).
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import type { Change } from '../../map/change.ts'
import { KIND_COUNTER, estimateItemBytes } from '../../items/item.ts'
import type { Item } from '../../items/item.ts'
import { rangeBoundAtTime, itemToBound } from '../../items/range-bound.ts'
import { hasOnlyCounterShardsOf, newResetExpiry, newTombstoneExpiry } from '../keys/subkey-items.ts'
import { rewriteWithNewDot } from '../write/item-rewrite.ts'
import type { Command, WriteTransaction } from '../write/transaction.ts'
import {
  counterStateOfItem,
  isTombstone,
  isWaitingTombstone,
  peersOfItem,
  WAITING_TOMBSTONES_FROM,
} from './item-state.ts'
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

/** Returns a command that visits the stored items in order of expiry, until `visit` returns false. */
function makeScanCommand(
  fromExpiry: number,
  visit: (txn: WriteTransaction, item: Item) => boolean,
): Command<void> {
  let from = rangeBoundAtTime(1, fromExpiry)
  return (txn) => {
    let scannedCount = 0
    for (const item of txn.committed.fromBound(from)) {
      from = itemToBound(item)
      txn.step.yieldIfFull()
      if (++scannedCount > SCAN_ITEMS_PER_COMMIT) txn.step.yieldNow()
      if (!visit(txn, item)) return
    }
  }
}

/**
 * Returns a command that frees about `bytes` by deleting counter tombstones, oldest first, and counts
 * them. It takes those for this daemon's own increments, or also those that wait for no member.
 */
export function makeEvictTombstonesCommand(
  bytes: number,
  whose: 'own' | 'confirmed',
  hasLeft: (peerHash: string) => boolean,
): Command<number> {
  let bytesLeft = bytes
  let count = 0
  const scan = makeScanCommand(0, (txn, item) => {
    if (bytesLeft <= 0) return false
    if (!isStandaloneCounterTombstone(item)) return true
    const mayGo =
      hasOnlyCounterShardsOf(item, txn.localPeerHash) ||
      (whose === 'confirmed' && (!isWaitingTombstone(item) || peersOfItem(item).every(hasLeft)))
    if (!mayGo || !txn.isStored(item)) return true
    deleteTombstoneKeepingCounterReset(txn, item)
    bytesLeft -= estimateItemBytes(item)
    count++
    return true
  })
  return (txn) => {
    scan(txn)
    return count
  }
}

/** Returns a command that confirms the tombstones under these internal keys that wait for this daemon. */
export function makeConfirmTombstonesCommand(internalKeys: readonly string[]): Command<void> {
  let at = 0
  return (txn) => {
    for (; at < internalKeys.length; at++) {
      txn.step.yieldIfFull()
      for (const item of txn.counterShare(internalKeys[at]!, txn.localPeerHash))
        if (isWaitingTombstone(item)) confirmIfOwn(txn, item)
    }
  }
}

/**
 * Returns a command that visits every waiting tombstone. It confirms those that wait for this daemon,
 * and deletes those of daemons that have left, once their seven days are over.
 */
export function makeSweepTombstonesCommand(hasLeft: (peerHash: string) => boolean): Command<void> {
  return makeScanCommand(WAITING_TOMBSTONES_FROM, (txn, item) => {
    if (!isWaitingTombstone(item) || !txn.isStored(item) || confirmIfOwn(txn, item)) return true
    const isOver = !txn.clockInDoubt && item.expiry - WAITING_TOMBSTONES_FROM <= txn.wall
    if (isOver && peersOfItem(item).every(hasLeft)) deleteTombstoneKeepingCounterReset(txn, item)
    return true
  })
}

/** The daemon that counted confirms a tombstone by rewriting it with an ordinary expiry, which every member then sees. */
function confirmIfOwn(txn: WriteTransaction, tombstone: Item): boolean {
  if (!hasOnlyCounterShardsOf(tombstone, txn.localPeerHash)) return false
  if (isStandaloneCounterTombstone(tombstone)) repeatReset(txn, tombstone)
  rewriteWithNewDot(txn, tombstone.key, tombstone, { expiry: newTombstoneExpiry(txn, [tombstone]) })
  return true
}

function deleteTombstoneKeepingCounterReset(txn: WriteTransaction, tombstone: Item): void {
  repeatReset(txn, tombstone)
  txn.replaceItems(tombstone.key, [tombstone])
}

/** Copies a reset into the affected counter items (K3 repeat-resets), and deletes those that it cancels whole. */
function repeatReset(txn: WriteTransaction, tombstone: Item): void {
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
        expiry: newResetExpiry(txn, [], minus),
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
