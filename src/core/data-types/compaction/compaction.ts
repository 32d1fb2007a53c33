/**
 * Compaction: items that must be written again without a request of a client.
 *
 * The tombstone of a reset expires after some days. If a part of a counter lacks what the tombstone says, it would count again then
 * (K3). So the daemon that counted writes this part again soon, with the tombstone's content. Any other daemon does so when
 * half of the tombstone's time is over, because the first one may be gone. If in format 1 a field or member would expire before its key,
 * because another daemon has made the TTL of the key longer, its writer writes it again. And what was counted while the clock
 * was in doubt gets a time, so that it can become part of the past (K6).
 *
 * While the clock of this daemon is in doubt, it does not compact.
 *
 * The value is the same before and after.
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import { peerOf } from '../../dots/dot.ts'
import type { Item } from '../../map/item.ts'
import { keyOfCell } from '../cells/cells.ts'
import type { WriteTransaction } from '../write/transaction.ts'
import { unexpiredIn } from '../../expiry/expiring.ts'
import { keyTtlOf } from '../format1/expiry.ts'
import { itemsToMerge } from '../counter/own-counts.ts'
import { countsOf, isTombstone, isVisible } from '../read/reading.ts'
import {
  isCounted,
  isCompacted,
  mergeShards,
  hasShardAt,
  RETENTION_MS,
  shardsOfPeer,
  peersOf,
  compactShards,
  mergeCounts,
} from '../counter/shards.ts'
import type { Counts, Shards } from '../counter/shards.ts'
import { tombstoneExpiry, isPartOf } from '../cells/cell-items.ts'
import { renew } from '../write/renewing.ts'

/** Writes items again that need it, if it is this daemon's turn. Returns whether some are left for later. */
export function compactCell(txn: WriteTransaction, name: string): boolean {
  const key = keyOfCell(name)
  if (txn.clockInDoubt) return true
  if (!txn.rules.mayCompact(txn, key)) return false
  const items = unexpiredIn(txn, key, name, txn.wall).filter((item) => isVisible(item, txn.wall))
  const { minus } = mergeCounts(items.map(countsOf))
  const keyTtl = keyTtlOf(txn, key)
  let waits = false
  for (const item of items) {
    if (isTombstone(item)) continue
    const counts = countsOf(item)
    const peers = peersOf({ plus: counts.plus, minus: new Map() })
    const lags = lacksResets(counts.minus, minus, peers)
    const isEarly =
      keyTtl !== undefined &&
      item.expiry !== 0 &&
      (keyTtl.until === 0 || item.expiry < keyTtl.until)
    const isOwn = peers.size > 0 ? isPartOf(item, txn.peer) : peerOf(item.actor) === txn.peer
    const isOld = isOwn && !isCompacted(counts.plus, txn.wall)
    const isTurn = isOwn
      ? lags || isEarly || isOld
      : lags && isResetHalfExpired(item, items, txn.wall)
    if (!isTurn) {
      waits ||= lags
      continue
    }
    const expiry = isEarly ? keyTtl.item.expiry : item.expiry
    if (peers.size === 0) {
      renew(txn, name, item, { expiry })
      continue
    }
    const { plus } = mergeCounts(
      itemsToMerge(txn, items, txn.rules.generationOf(item)).map(countsOf),
    )
    const own = { plus: shardsOfPeer(plus, txn.peer), minus: shardsOfPeer(minus, txn.peer) }
    const reset = Array.from(peers, (peer) => shardsOfPeer(minus, peer))
    const joined = isOld
      ? compactShards(own, txn.peer, txn.wall)
      : { plus: counts.plus, minus: mergeShards(counts.minus, ...reset) }
    renewPart(txn, name, item, joined, expiry)
  }
  return waits
}

function renewPart(
  txn: WriteTransaction,
  name: string,
  item: Item,
  counts: Counts,
  expiry: number,
): void {
  // If nothing is left of it, it is a tombstone itself. It expires, and nothing makes its TTL longer.
  const isSpent = !isCounted(mergeCounts([counts]))
  const end = tombstoneExpiry(txn, [item])
  const isTooLate = isSpent && (expiry === 0 || expiry > end)
  renew(txn, name, item, { expiry: isTooLate ? end : expiry, counts })
}

/** Whether a part lacks resets of shards that it counts. */
function lacksResets(own: Shards, minus: Shards, peers: ReadonlySet<string>): boolean {
  for (const [id, { actor, at }] of minus) {
    if (peers.has(peerOf(actor)) && !hasShardAt(own, id, at)) return true
  }
  return false
}

/** Whether a tombstone that expires before the item has less than half of its time left. */
function isResetHalfExpired(
  { expiry: end }: Item,
  items: readonly Item[],
  wallMs: number,
): boolean {
  return items.some(
    ({ expiry }) =>
      expiry !== 0 && expiry - wallMs < RETENTION_MS / 2 && (end === 0 || end > expiry),
  )
}
