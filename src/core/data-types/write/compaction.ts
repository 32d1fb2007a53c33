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
 *   with the later expiry.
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
import type { Item } from '../../map/item.ts'
import { userKeyOf } from '../keys/subkeys.ts'
import type { WriteTransaction } from './transaction.ts'
import { unexpiredSiblings } from '../incarnations/item-expiry.ts'
import { keyTtlOf } from '../keys/ttl-subkey.ts'
import { selectCounterItemsToMerge } from '../counter/increments.ts'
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
} from '../counter/shards.ts'
import type { CounterState, CounterShards } from '../counter/shards.ts'
import { newTombstoneExpiry, hasOnlyCounterShardsOf } from '../keys/subkey-items.ts'
import { rewriteWithNewDot } from './item-rewrite.ts'

/** Rewrites the items under one internal key that need compaction (see the file header). */
export function compactInternalKey(txn: WriteTransaction, internalKey: string): void {
  const key = userKeyOf(internalKey)
  if (txn.clockInDoubt) return
  if (!txn.rules.mayCompact(txn, key)) return
  const items = unexpiredSiblings(txn, key, internalKey, txn.wall).filter((item) =>
    isVisible(item, txn.wall),
  )
  const { minus } = mergeCounterStates(items.map(counterStateOfItem))
  const keyTtl = keyTtlOf(txn, key)
  for (const item of items) {
    if (isTombstone(item)) continue
    const counts = counterStateOfItem(item)
    const peers = contributingPeers({ plus: counts.plus, minus: new Map() })
    const missesResets = isMissingCounterResets(counts.minus, minus, peers)
    const expiresBeforeKey =
      keyTtl !== undefined &&
      item.expiry !== 0 &&
      (keyTtl.until === 0 || item.expiry < keyTtl.until)
    const isOwn =
      peers.size > 0
        ? hasOnlyCounterShardsOf(item, txn.localPeerHash)
        : peerHashOfActor(item.actor) === txn.localPeerHash
    const needsShardCompaction = isOwn && !areShardsCompacted(counts.plus, txn.wall)
    const shouldRewrite = isOwn
      ? missesResets || expiresBeforeKey || needsShardCompaction
      : missesResets && isTombstonePastHalfRetention(item, items, txn.wall)
    if (!shouldRewrite) continue
    const expiry = expiresBeforeKey ? keyTtl.item.expiry : item.expiry
    if (peers.size === 0) {
      rewriteWithNewDot(txn, internalKey, item, { expiry })
      continue
    }
    const { plus } = mergeCounterStates(
      selectCounterItemsToMerge(txn, items, txn.rules.incarnationOf(item)).map(counterStateOfItem),
    )
    const ownState = {
      plus: shardsOfPeer(plus, txn.localPeerHash),
      minus: shardsOfPeer(minus, txn.localPeerHash),
    }
    const peerResets = Array.from(peers, (peer) => shardsOfPeer(minus, peer))
    const newState = needsShardCompaction
      ? compactShards(ownState, txn.localPeerHash, txn.wall)
      : { plus: counts.plus, minus: mergeShards(counts.minus, ...peerResets) }
    rewriteCounterItem(txn, internalKey, item, newState, expiry)
  }
}

function rewriteCounterItem(
  txn: WriteTransaction,
  internalKey: string,
  item: Item,
  counts: CounterState,
  expiry: number,
): void {
  // If all its increments were reset, the item only serves as a tombstone. Keep it no longer than
  // the usual tombstone retention, so that it does not take up memory for ever.
  const isFullyReset = !hasLiveIncrements(mergeCounterStates([counts]))
  const expiryMax = newTombstoneExpiry(txn, [item])
  const isTooLate = isFullyReset && (expiry === 0 || expiry > expiryMax)
  rewriteWithNewDot(txn, internalKey, item, { expiry: isTooLate ? expiryMax : expiry, counts })
}

/**
 * Whether `knownResets` has a reset that `itemResets` lacks. Only the counter shards of `peers` are
 * compared.
 */
function isMissingCounterResets(
  itemResets: CounterShards,
  knownResets: CounterShards,
  peers: ReadonlySet<string>,
): boolean {
  for (const [id, { actor, at }] of knownResets) {
    if (peers.has(peerHashOfActor(actor)) && !includesIncrement(itemResets, id, at)) return true
  }
  return false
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
      expiry - wallMs < TOMBSTONE_RETENTION_MS / 2 &&
      (counterExpiry === 0 || counterExpiry > expiry),
  )
}
