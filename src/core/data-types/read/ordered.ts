/**
 * Sorted sets and lists by rank, in O(log n), also inside a write.
 *
 * A key has one index (`cells/orders.ts`). It shows the view that asked last, with its uncommitted changes. For another view,
 * only those cells are read again that either of the two has changed.
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import { cellGenerations, unexpired } from '../../expiry/expiring.ts'
import type { Item } from '../../map/item.ts'
import type { MemoryCheck } from '../../map/memory-bound.ts'
import type { Replica } from '../../map/replica.ts'
import { cellPrefix } from '../cells/cells.ts'
import { cellsWith, viewOf } from '../cells/map-view.ts'
import type { MapView } from '../cells/map-view.ts'
import { Order, RANKED_BYTES } from '../cells/orders.ts'
import type { Ranks } from '../cells/orders.ts'
import { BY_TAG } from '../../../api/data-types.ts'
import type { PartTag } from '../../../api/data-types.ts'
import { readCell } from './reading.ts'
import { scoreOf } from './scores.ts'

/** A key with no more items than this keeps no index: it would take more memory than the items. */
const UNINDEXED_MAX = 8

/** The visible parts of a key, also where another type is shown. */
export function ranksOf(view: MapView, key: string, tag: PartTag, wallMs: number): Ranks {
  const { orders } = view.committed
  const prefix = cellPrefix(key, tag)
  const logs = view.logs(key, tag)
  const alive = new Map(cellGenerations(view, key).map((one) => [one.id, one.deadline > wallMs]))
  const isUnexpired = unexpired(view, key, wallMs)
  const read = (into: Order, name: string): void => {
    const items = view.siblings(name).filter(isUnexpired)
    into.set(name.slice(prefix.length), scoreIn(items, tag, wallMs))
    for (const moment of scoreChanges(items, tag)) into.changesAt(moment, wallMs)
  }
  let order = orders.kept.get(prefix)
  if (order === undefined || differ(order.alive, alive) || !order.holdsAt(wallMs)) {
    order = new Order()
    if ([...alive.values()].includes(true)) {
      for (const name of cellsWith(view, { key, tag }, isUnexpired)) read(order, name)
    }
    const items = logs.reduce(
      (sum, { length }) => sum + length,
      view.committed.ranksWith(prefix).count,
    )
    if (items > UNINDEXED_MAX) orders.kept.set(prefix, order)
    else orders.kept.delete(prefix)
    // The write may be refused, and leave a small key.
    if (logs.length > 0) orders.touched.set(prefix, { key, tag })
  } else {
    markChanged(order, logs)
    for (const name of order.stale) read(order, name)
    order.stale.clear()
  }
  order.alive = alive
  order.included = logs.map((log) => ({ log, length: log.length }))
  return order
}

/** The score by which a cell is ranked; undefined if it shows nothing. */
function scoreIn(items: readonly Item[], tag: PartTag, wallMs: number): number | undefined {
  const cell = readCell(items, wallMs)
  return cell && (BY_TAG[tag].order === 'score' ? scoreOf(cell) : 0)
}

/** When a score changes without a commit: a tombstone expires before compaction has repeated it (K3, K14). */
function scoreChanges(items: readonly Item[], tag: PartTag): number[] {
  if (items.length < 2) return []
  return items
    .map(({ expiry }) => expiry)
    .filter((at) => at !== 0 && scoreIn(items, tag, at - 1) !== scoreIn(items, tag, at))
}

/** Whether a generation has expired, or has come back. */
function differ(before: ReadonlyMap<string, boolean>, now: ReadonlyMap<string, boolean>): boolean {
  for (const [id, isAlive] of now) if (before.get(id) === !isAlive) return true
  return false
}

/** Marks the cells as stale in which a view differs from the index. Logs only grow, so of one that the index includes only the rest is new. */
function markChanged({ stale, included }: Order, logs: readonly (readonly string[])[]): void {
  for (const { log, length } of included) {
    if (!logs.includes(log)) for (let at = 0; at < length; at++) stale.add(log[at]!)
  }
  for (const log of logs) {
    const known = included.find((one) => one.log === log)?.length ?? 0
    for (let at = known; at < log.length; at++) stale.add(log[at]!)
  }
}

/** Updates the touched indexes after a commit and after loading. So no reader has to build one, and none is kept for a key that is gone. */
export function updateOrders(replica: Replica, wallMs: number, checkMemory?: MemoryCheck): void {
  const { kept, touched } = replica.orders
  if (touched.size === 0) return
  for (const [prefix, { key, tag }] of touched) {
    const { count } = replica.ranksWith(prefix)
    if (count <= UNINDEXED_MAX) kept.delete(prefix)
    else {
      checkMemory?.(count * RANKED_BYTES)
      ranksOf(viewOf(replica), key, tag, wallMs)
    }
  }
  touched.clear()
}

/** Ranks as Redis takes them: `stop` is included, and negative ones count from the end. Returns them as `slice` takes them. */
export function rankRange(size: number, start: number, stop: number): [start: number, end: number] {
  const first = Math.min(Math.max(start < 0 ? size + start : start, 0), size)
  const end = Math.min((stop < 0 ? size + stop : stop) + 1, size)
  return [first, Math.max(first, end)]
}
