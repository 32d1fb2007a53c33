/**
 * Access to sorted sets and lists by rank, in O(log n), also inside a write transaction.
 *
 * A key has only one rank index (`keys/rank-indexes.ts`). All views of the map share that index:
 * the committed state, snapshots, and transactions with uncommitted writes. Each access first
 * updates the index to match the caller's view. This re-reads only the elements that this view or
 * the previous view has changed.
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import { keyIncarnationsWithElements, createUnexpiredFilter } from '../incarnations/item-expiry.ts'
import type { Item } from '../../items/item.ts'
import type { MemoryCheck } from '../../memory/memory-limiter.ts'
import type { Replica } from '../../map/replica.ts'
import { subkeyPrefix } from '../keys/subkeys.ts'
import { findSubkeys, createCommittedView } from '../keys/map-view.ts'
import type { MapView } from '../keys/map-view.ts'
import { RankIndex, RANKED_ELEMENT_BYTES } from '../keys/rank-indexes.ts'
import type { ReadonlyRankIndex } from '../keys/rank-indexes.ts'
import { BY_TAG } from '../../../api/data-types.ts'
import type { PartTag } from '../../../api/data-types.ts'
import { mergeSiblings } from './reading.ts'
import { mergeScores } from './scores.ts'

/**
 * Returns the up-to-date rank index of a key's sorted set or list, as `tag` selects. It does not
 * check whether a concurrently written value of another type hides that collection.
 */
export function getRankIndex(
  view: MapView,
  key: string,
  tag: PartTag,
  wallMs: number,
): ReadonlyRankIndex {
  return refreshIndex(view, key, tag, wallMs)
}

function refreshIndex(view: MapView, key: string, tag: PartTag, wallMs: number): RankIndex {
  const { orders, memory } = view.committed
  const prefix = subkeyPrefix(key, tag)
  const logs = view.logs(key, tag)
  const unexpiredByIncarnation = new Map(
    keyIncarnationsWithElements(view, key).map((one) => [one.id, one.deadline > wallMs]),
  )
  const isUnexpired = createUnexpiredFilter(view, key, wallMs)
  const indexElement = (target: RankIndex, name: string): void => {
    const items = view.condensedSiblings(name).filter(isUnexpired)
    target.setScore(name.slice(prefix.length), elementScoreOf(items, tag, wallMs))
    for (const moment of scoreChangeTimes(items, tag))
      target.narrowValidTimeInterval(moment, wallMs)
  }
  let index = orders.byPrefix.get(prefix)
  if (
    index === undefined ||
    hasExpiredStateChanged(index.unexpiredByIncarnation, unexpiredByIncarnation) ||
    !index.isValidAt(wallMs)
  ) {
    index = new RankIndex()
    if ([...unexpiredByIncarnation.values()].includes(true)) {
      for (const name of findSubkeys(view, { key, tag }, isUnexpired)) indexElement(index, name)
    }
    const items = logs.reduce(
      (sum, { length }) => sum + length,
      view.committed.ranksWith(prefix).count,
    )
    orders.keep(prefix, index, items, memory.plan.indexCache)
    // The size above includes uncommitted writes, which may yet be rejected. So after the commit,
    // check again whether the collection is large enough to keep its index.
    if (logs.length > 0) orders.dirtyCollections.set(prefix, { key, tag })
  } else {
    markStaleElements(index, logs)
    for (const name of index.staleSubkeys) indexElement(index, name)
    index.staleSubkeys.clear()
  }
  index.unexpiredByIncarnation = unexpiredByIncarnation
  index.appliedLogs = logs.map((log) => ({ log, length: log.length }))
  return index
}

/** An element's score, which is 0 in a list. Undefined if the element has no visible value. */
function elementScoreOf(items: readonly Item[], tag: PartTag, wallMs: number): number | undefined {
  const merged = mergeSiblings(items, wallMs)
  return merged && (BY_TAG[tag].order === 'score' ? mergeScores(merged) : 0)
}

/**
 * The times at which an element's score changes without any write (K14 rank-index): a counter
 * tombstone expires, and the increments that it cancelled count again. This is rare, because
 * compaction normally copies the reset into the counter items first (K3 repeat-resets).
 */
function scoreChangeTimes(items: readonly Item[], tag: PartTag): number[] {
  if (items.length < 2) return []
  return items
    .map(({ expiry }) => expiry)
    .filter(
      (at) => at !== 0 && elementScoreOf(items, tag, at - 1) !== elementScoreOf(items, tag, at),
    )
}

/**
 * Whether any key incarnation (one lifetime of a key) has switched between unexpired and expired.
 * Both maps tell, by incarnation id, whether the incarnation is unexpired. A switch back to
 * unexpired is possible, for example after a TTL extension.
 */
function hasExpiredStateChanged(
  before: ReadonlyMap<string, boolean>,
  now: ReadonlyMap<string, boolean>,
): boolean {
  for (const [id, isAlive] of now) if (before.get(id) === !isAlive) return true
  return false
}

/**
 * Marks the elements to re-read when the shared index moves from the previous view to the current
 * view. Each log lists the subkeys that a transaction or pending commit has modified.
 *
 * Stale are the entries of the current view's `logs` that the index has not applied yet, and the
 * applied entries of logs that the current view does not include.
 */
function markStaleElements(
  { staleSubkeys, appliedLogs }: RankIndex,
  logs: readonly (readonly string[])[],
): void {
  for (const { log, length } of appliedLogs) {
    if (!logs.includes(log)) for (let at = 0; at < length; at++) staleSubkeys.add(log[at]!)
  }
  for (const log of logs) {
    const appliedCount = appliedLogs.find((one) => one.log === log)?.length ?? 0
    for (let at = appliedCount; at < log.length; at++) staleSubkeys.add(log[at]!)
  }
}

/**
 * Updates the rank indexes of changed collections after a commit and after loading, so that no read
 * has to build a large index, and no index is kept for a deleted key.
 */
export function updateRankIndexes(
  replica: Replica,
  wallMs: number,
  checkMemory?: MemoryCheck,
): void {
  const { orders, memory } = replica
  const { dirtyCollections } = orders
  if (dirtyCollections.size === 0) return
  for (const [prefix, { key, tag }] of dirtyCollections) {
    const { count } = replica.ranksWith(prefix)
    if (orders.isMaintained(prefix, count)) {
      checkMemory?.(count * RANKED_ELEMENT_BYTES)
      const index = refreshIndex(createCommittedView(replica), key, tag, wallMs)
      orders.keep(prefix, index, count, memory.plan.indexCache)
    } else orders.drop(prefix)
  }
  dirtyCollections.clear()
}

/**
 * Converts a Redis range (`stop` is inclusive, negative ranks count from the end) to the half-open
 * range that `slice` takes.
 */
export function normalizeRankRange(
  size: number,
  start: number,
  stop: number,
): [start: number, end: number] {
  const first = Math.min(Math.max(start < 0 ? size + start : start, 0), size)
  const end = Math.min((stop < 0 ? size + stop : stop) + 1, size)
  return [first, Math.max(first, end)]
}
