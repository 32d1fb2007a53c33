/**
 * Compaction: background rewrites of items, which leave the visible value unchanged. There are
 * four cases:
 *
 * - A counter reset writes a tombstone that lists the cancelled increments. The tombstone expires
 *   after seven days, and the increments would then count again (K3 repeat-resets). So compaction
 *   copies the reset into the item that holds the increments. Normally the daemon that made the
 *   increments does this. In case that daemon is gone, the others step in after half of the seven
 *   days.
 * - In data format 1, each element of a collection has its own expiry. If another daemon extends
 *   the key's TTL, the element would expire before its key. So the element's writer rewrites it
 *   with the later expiry. While it catches up, the element's delete may be on its way, and the copy
 *   would survive that. So it waits until the element is about to expire.
 * - Increments that are two weeks old are added up into one total per daemon, to keep the counter
 *   small (K6 delayed-compaction).
 * - Increments made while the clock was not trusted have no timestamp, so their age is unknown.
 *   They get a timestamp once the clock is trusted.
 *
 * A daemon does not compact while its clock is not trusted.
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import { peerHashOfActor } from '../../dots/dot.ts'
import type { Item } from '../../items/item.ts'
import { ItemSet } from '../../items/item-identity.ts'
import { userKeyOf } from '../keys/subkeys.ts'
import type { WriteTransaction } from './transaction.ts'
import { unexpiredSiblings } from '../incarnations/item-expiry.ts'
import { keyTtlOf } from '../old-ttl/reading.ts'
import { selectCounterItemsToMerge } from '../counter/increments.ts'
import { WAITING_TOMBSTONES_FROM } from '../counter/item-state.ts'
import { SHARDS_MAX } from '../counter/shard-codec.ts'
import { counterStateOfItem, isTombstone, isVisible } from '../read/reading.ts'
import {
  hasLiveIncrements,
  areShardsCompacted,
  mergeShards,
  includesIncrement,
  TOMBSTONE_RETENTION_MS,
  shardsOfPeer,
  contributingPeers,
  compactShards,
  mergeCounterStates,
  isLateRollupDue,
  lacksTimestamp,
  NO_SHARDS,
  resetsAffecting,
  shardsByPeer,
  shardTimesOf,
  timestampShards,
} from '../counter/shards.ts'
import type { CounterShards, CounterState } from '../counter/shards.ts'
import {
  filterUnexpiredForWrite,
  newResetExpiry,
  hasOnlyCounterShardsOf,
} from '../keys/subkey-items.ts'
import { rewriteWithNewDot } from './item-rewrite.ts'
import { keyIncarnationIdOf } from '../incarnations/key-incarnation.ts'

/** How long before its expiry an element of data format 1 is extended at the latest. */
export const EXTENSION_LEAD_MS = 60_000

/** Rewrites the items under one internal key that need compaction (see the file header). */
export function compactInternalKey(txn: WriteTransaction, internalKey: string): void {
  const key = userKeyOf(internalKey)
  if (txn.clockInDoubt) return
  const { localPeerHash: self, wall } = txn
  const siblings = txn.condensedSiblings(internalKey, self)
  const items = unexpiredSiblings(txn, key, internalKey, wall, siblings).filter((item) =>
    isVisible(item, wall),
  )
  const merged = mergeCounterStates(items.map(counterStateOfItem))
  const resetsByPeer = shardsByPeer(merged.minus)
  const ownShards = shardsOfPeer(merged.plus, self)
  const own = items.filter((item) => hasOnlyCounterShardsOf(item, self) && !isTombstone(item))
  const isSplit = own.length > 1 && ownShards.size > txn.shardsPerItemMax
  const times = shardTimesOf(ownShards)
  const rollUp = (shards: CounterShards): CounterState =>
    compactShards({ plus: shards, minus: shardsOfPeer(merged.minus, self) }, self, wall)
  const share = txn.counterShare(internalKey, self)
  const mayRollUp = filterUnexpiredForWrite(txn, key, share).length === share.length
  const onlyTimestamps = isSplit || !mayRollUp
  const isMergeDue = isSplit && mayRollUp && isLateRollupDue(times, wall)
  const replaced = new ItemSet(isMergeDue ? mergeShare(txn, own, rollUp(ownShards)) : [])
  const now = Math.max(wall, times.rollupAt)
  const keyTtl = keyTtlOf(txn, key)
  for (const item of items) {
    if (isTombstone(item) || replaced.has(item)) continue
    const counts = counterStateOfItem(item)
    const peers = contributingPeers({ plus: counts.plus, minus: NO_SHARDS })
    const peerResets = mergeShards(Array.from(peers, (peer) => resetsByPeer.get(peer) ?? NO_SHARDS))
    const resets = resetsAffecting(counts.plus, peerResets)
    const missesResets = [...resets].some(
      ([id, { at }]) => !includesIncrement(counts.minus, id, at),
    )
    const expiresBeforeKey =
      keyTtl !== undefined &&
      item.expiry !== 0 &&
      (txn.writeOrderStatus === 'kept' || item.expiry - wall <= EXTENSION_LEAD_MS) &&
      (keyTtl.until === 0 || item.expiry < keyTtl.until)
    const isOwn =
      peers.size > 0 ? hasOnlyCounterShardsOf(item, self) : peerHashOfActor(item.actor) === self
    const needsShardCompaction =
      isOwn &&
      (onlyTimestamps
        ? [...counts.plus.values()].some(lacksTimestamp)
        : !areShardsCompacted(counts.plus, wall))
    const shouldRewrite = isOwn
      ? missesResets || expiresBeforeKey || needsShardCompaction
      : missesResets && isTombstonePastHalfRetention(item, items, wall)
    if (!shouldRewrite) continue
    const expiry = expiresBeforeKey ? keyTtl.item.expiry : item.expiry
    if (peers.size === 0) {
      rewriteWithNewDot(txn, internalKey, item, { expiry })
      continue
    }
    let state = { plus: counts.plus, minus: mergeShards([counts.minus, resets]) }
    if (needsShardCompaction && onlyTimestamps) state = timestampShards(state, now)
    else if (needsShardCompaction) {
      const related = selectCounterItemsToMerge(txn, items, keyIncarnationIdOf(item))
      state = rollUp(shardsOfPeer(mergeCounterStates(related.map(counterStateOfItem)).plus, self))
    }
    rewriteCounterItem(txn, internalKey, item, state, expiry)
  }
}

/**
 * Replaces the items of a split share that are in the incarnation of its latest by one
 * (K23 bounded-increment). An increment does the same, but only under a trusted clock. Returns
 * the replaced items, which are none while one item cannot hold the shards.
 */
function mergeShare(txn: WriteTransaction, own: readonly Item[], counts: CounterState): Item[] {
  if (Math.max(counts.plus.size, counts.minus.size) > SHARDS_MAX) return []
  const incarnation = keyIncarnationIdOf(own[0]!)
  const replaced = own.filter((item) => keyIncarnationIdOf(item) === incarnation)
  // The copy keeps the latest deadline that a writer knew (E3 latest-deadline).
  const kept = replaced.reduce((a, b) => (b.deadline() > a.deadline() ? b : a))
  rewriteCounterItem(txn, kept.key, kept, counts, kept.expiry, replaced)
  return replaced
}

function rewriteCounterItem(
  txn: WriteTransaction,
  internalKey: string,
  item: Item,
  counts: CounterState,
  expiry: number,
  replaced?: readonly Item[],
): void {
  // If all its increments were reset, the item only serves as a tombstone. Keep it no longer than
  // the usual tombstone retention, so that it does not take up memory for ever.
  const isFullyReset = !hasLiveIncrements(mergeCounterStates([counts]))
  const expiryMax = newResetExpiry(txn, [item], counts.minus)
  const isTooLate = isFullyReset && (expiry === 0 || expiry > expiryMax)
  rewriteWithNewDot(txn, internalKey, item, {
    expiry: isTooLate ? expiryMax : expiry,
    counts,
    replaced,
  })
}

/**
 * Whether a reset's tombstone among `items` is past half of its retention period, and will expire
 * before the given counter item. If so, the reset must be copied into that item now. Otherwise the
 * item's cancelled increments would count again when the tombstone expires.
 */
function isTombstonePastHalfRetention(
  { expiry: counterExpiry }: Item,
  items: readonly Item[],
  wallMs: number,
): boolean {
  return items.some(
    ({ expiry }) =>
      expiry !== 0 &&
      (expiry % WAITING_TOMBSTONES_FROM) - wallMs < TOMBSTONE_RETENTION_MS / 2 &&
      (counterExpiry === 0 || counterExpiry > expiry),
  )
}
