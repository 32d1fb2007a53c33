/**
 * Compaction: background rewrites of items, which leave the visible value unchanged. There are
 * three cases:
 *
 * - A counter reset writes a tombstone that lists the increments it cancels. The tombstone expires
 *   after seven days, and those increments would then count again (K3 repeat-resets). So the daemon
 *   that made the increments soon marks them as cancelled in its own counter item. That daemon may
 *   be gone, so any other daemon does this once half of the seven days have passed.
 * - In data format 1, each element of a collection has its own expiry. If another daemon extends
 *   the key's TTL, the element would expire before its key. So the element's writer rewrites it
 *   with the later expiry.
 * - Increments made while the clock was not trusted get a timestamp. Increments that are two weeks
 *   old are added up into one total per daemon (K6 delayed-compaction).
 *
 * A daemon does not compact while its clock is not trusted.
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import { peerHashOfActor } from '../../dots/dot.ts'
import type { Item } from '../../map/item.ts'
import { userKeyOf } from '../keys/subkeys.ts'
import type { WriteTransaction } from '../write/transaction.ts'
import { unexpiredSiblings } from '../../expiry/expiring.ts'
import { keyTtlOf } from '../keys/ttl-subkey.ts'
import { itemsToMerge } from '../counter/own-counts.ts'
import { decodeItemCounts, isTombstone, isVisible } from '../read/reading.ts'
import {
  hasLiveIncrements,
  isCompacted,
  mergeShards,
  coversShardVersion,
  RETENTION_MS,
  shardsOfPeer,
  contributingPeers,
  compactShards,
  mergeCounts,
} from '../counter/shards.ts'
import type { Counts, Shards } from '../counter/shards.ts'
import { tombstoneExpiry, hasOnlyShardsOf } from '../keys/subkey-items.ts'
import { rewriteWithNewDot } from '../write/renewing.ts'

/**
 * Compacts the items under one internal key, as far as they are due for a rewrite by this daemon.
 * Returns whether work remains for later.
 */
export function compactInternalKey(txn: WriteTransaction, name: string): boolean {
  const key = userKeyOf(name)
  if (txn.clockInDoubt) return true
  if (!txn.rules.mayCompact(txn, key)) return false
  const items = unexpiredSiblings(txn, key, name, txn.wall).filter((item) =>
    isVisible(item, txn.wall),
  )
  const { minus } = mergeCounts(items.map(decodeItemCounts))
  const keyTtl = keyTtlOf(txn, key)
  let waits = false
  for (const item of items) {
    if (isTombstone(item)) continue
    const counts = decodeItemCounts(item)
    const peers = contributingPeers({ plus: counts.plus, minus: new Map() })
    const missesResets = lacksCounterResets(counts.minus, minus, peers)
    const expiresBeforeKey =
      keyTtl !== undefined &&
      item.expiry !== 0 &&
      (keyTtl.until === 0 || item.expiry < keyTtl.until)
    const isOwn =
      peers.size > 0 ? hasOnlyShardsOf(item, txn.peer) : peerHashOfActor(item.actor) === txn.peer
    const isOld = isOwn && !isCompacted(counts.plus, txn.wall)
    const shouldRewrite = isOwn
      ? missesResets || expiresBeforeKey || isOld
      : missesResets && isTombstonePastHalfRetention(item, items, txn.wall)
    if (!shouldRewrite) {
      waits ||= missesResets
      continue
    }
    const expiry = expiresBeforeKey ? keyTtl.item.expiry : item.expiry
    if (peers.size === 0) {
      rewriteWithNewDot(txn, name, item, { expiry })
      continue
    }
    const { plus } = mergeCounts(
      itemsToMerge(txn, items, txn.rules.generationOf(item)).map(decodeItemCounts),
    )
    const own = { plus: shardsOfPeer(plus, txn.peer), minus: shardsOfPeer(minus, txn.peer) }
    const reset = Array.from(peers, (peer) => shardsOfPeer(minus, peer))
    const joined = isOld
      ? compactShards(own, txn.peer, txn.wall)
      : { plus: counts.plus, minus: mergeShards(counts.minus, ...reset) }
    rewriteCounterItem(txn, name, item, joined, expiry)
  }
  return waits
}

function rewriteCounterItem(
  txn: WriteTransaction,
  name: string,
  item: Item,
  counts: Counts,
  expiry: number,
): void {
  // A counter item whose increments were all reset is itself a tombstone, so it must expire no
  // later than a new tombstone would.
  const isFullyReset = !hasLiveIncrements(mergeCounts([counts]))
  const end = tombstoneExpiry(txn, [item])
  const isTooLate = isFullyReset && (expiry === 0 || expiry > end)
  rewriteWithNewDot(txn, name, item, { expiry: isTooLate ? end : expiry, counts })
}

/**
 * Whether `knownResets` cancels increments by one of `peers` that are not yet marked as cancelled
 * in `itemResets`, the resets recorded in one counter item.
 */
function lacksCounterResets(own: Shards, minus: Shards, peers: ReadonlySet<string>): boolean {
  for (const [id, { actor, at }] of minus) {
    if (peers.has(peerHashOfActor(actor)) && !coversShardVersion(own, id, at)) return true
  }
  return false
}

/**
 * Whether one of `items`, typically a tombstone, will expire within half of the tombstone retention
 * period, and before the given counter item. The increments that the tombstone cancels would then
 * count again.
 */
function isTombstonePastHalfRetention(
  { expiry: end }: Item,
  items: readonly Item[],
  wallMs: number,
): boolean {
  return items.some(
    ({ expiry }) =>
      expiry !== 0 && expiry - wallMs < RETENTION_MS / 2 && (end === 0 || end > expiry),
  )
}
