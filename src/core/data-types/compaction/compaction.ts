/**
 * Tidying: items that must be written again without a request of a client.
 *
 * The trace of a reset expires after some days. If a part of a counter lacks what the trace says, it would count again then
 * (K3). So the daemon that counted writes this part again soon, with the trace's content. Any other daemon does so when
 * half of the trace's time is over, because the first one may be gone. If in format 1 a field or member would expire before its key,
 * because another daemon has made the life of the key longer, its writer writes it again. And what was counted while the clock
 * was in doubt gets a time, so that it can become part of the past (K6).
 *
 * While the clock of this daemon is in doubt, it does not tidy.
 *
 * The value is the same before and after.
 *
 * Rules: docs/kinds.md#the-rules
 */
import type { Item } from '../../map/item.ts'
import { keyOfCell } from '../cells/cells.ts'
import type { Draft } from '../write/transaction.ts'
import { unexpiredIn } from '../../expiry/expiring.ts'
import { isOver, lifeOf } from '../format1/expiry.ts'
import { generationOf } from '../../expiry/generation.ts'
import { takenOver } from '../counter/own-counts.ts'
import { countsOf, isTrace, isVisible } from '../read/reading.ts'
import {
  isCounted,
  isSettled,
  join,
  knows,
  MEMORY_MS,
  only,
  peerOf,
  peersOf,
  settled,
  together,
} from '../counter/shards.ts'
import type { Counts, Tally } from '../counter/shards.ts'
import { endOfTrace, isPartOf } from '../cells/cell-items.ts'
import { renew } from '../write/renewing.ts'

/** Writes items again that need it, if it is this daemon's turn. Returns whether some are left for later. */
export function tidyCell(draft: Draft, name: string): boolean {
  const key = keyOfCell(name)
  if (draft.clockInDoubt) return true
  if (draft.format === 1 && isOver(draft, key, draft.wall)) return false
  const items = unexpiredIn(draft, key, name, draft.wall).filter((item) =>
    isVisible(item, draft.wall),
  )
  const { minus } = together(items.map(countsOf))
  const life = lifeOf(draft, key)
  let waits = false
  for (const item of items) {
    if (isTrace(item)) continue
    const counts = countsOf(item)
    const peers = peersOf({ plus: counts.plus, minus: new Map() })
    const lags = lacks(counts.minus, minus, peers)
    const isEarly =
      life !== undefined && item.expiry !== 0 && (life.until === 0 || item.expiry < life.until)
    const isOwn = peers.size > 0 ? isPartOf(item, draft.peer) : peerOf(item.actor) === draft.peer
    const isOld = isOwn && !isSettled(counts.plus, draft.wall)
    const isTurn = isOwn ? lags || isEarly || isOld : lags && isLate(item, items, draft.wall)
    if (!isTurn) {
      waits ||= lags
      continue
    }
    const expiry = isEarly ? life.item.expiry : item.expiry
    if (peers.size === 0) {
      renew(draft, name, item, { expiry })
      continue
    }
    const { plus } = together(takenOver(draft, items, generationOf(item)).map(countsOf))
    const own = { plus: only(plus, draft.peer), minus: only(minus, draft.peer) }
    const reset = Array.from(peers, (peer) => only(minus, peer))
    const joined = isOld
      ? settled(own, draft.peer, draft.wall)
      : { plus: counts.plus, minus: join(counts.minus, ...reset) }
    renewPart(draft, name, item, joined, expiry)
  }
  return waits
}

function renewPart(draft: Draft, name: string, item: Item, counts: Counts, expiry: number): void {
  // If nothing is left of it, it is a trace itself. It expires, and nothing makes its life longer.
  const isSpent = !isCounted(together([counts]))
  const end = endOfTrace(draft, [item])
  const isTooLate = isSpent && (expiry === 0 || expiry > end)
  renew(draft, name, item, { expiry: isTooLate ? end : expiry, counts })
}

/** Whether a part lacks resets of lanes that it counts. */
function lacks(own: Tally, minus: Tally, peers: ReadonlySet<string>): boolean {
  for (const [id, { actor, at }] of minus) {
    if (peers.has(peerOf(actor)) && !knows(own, id, at)) return true
  }
  return false
}

/** Whether a trace that expires before the item still has half of its time. */
function isLate({ expiry: end }: Item, items: readonly Item[], wallMs: number): boolean {
  return items.some(
    ({ expiry }) => expiry !== 0 && expiry - wallMs < MEMORY_MS / 2 && (end === 0 || end > expiry),
  )
}
