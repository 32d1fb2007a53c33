/** Finds the changes that a watcher missed while it was disconnected or too slow. */
import { createVisibleExpiryTest } from '../../data-types/hooks/item-rules.ts'
import { rangeBoundAtTime, compareBounds, itemToBound } from '../../items/range-bound.ts'
import type { RangeBound } from '../../items/range-bound.ts'
import type { Replica } from '../replica.ts'

/** Changed keys per page of a watcher's catch-up. Collecting a page takes a few milliseconds. */
const KEYS_PER_PAGE = 1024
/** The most expired items that one call of `collectExpiredKeysBetween` scans. */
const EXPIRIES_PER_CALL = 10_000

/**
 * A watcher's resume cursor. The watcher has seen all commits up to the map state with the id
 * `state`, and all expiries before `expiredBefore`.
 */
export interface WatchPosition {
  state: string
  expiredBefore: RangeBound
}

/**
 * A source of the keys whose TTL ended in a time range. To limit its work, a call may cover only
 * the start of the range. The `until` in its result says up to which time `keys` is complete.
 */
interface KeyDeadlines {
  keysExpiredBetween(from: number, until: number): { keys: ReadonlySet<string>; until: number }
}

export interface MissedKeysPage {
  /** One page of changed keys. A key may have changed back since. */
  keys: Set<string>
  /** The position of the watcher after these keys. */
  position: WatchPosition
  /** Whether this is the last page, so that the watcher has caught up. */
  isAll: boolean
}

/**
 * Returns the next page of keys that changed or expired since a watcher's `position`. Undefined if
 * the change log does not reach back to that position.
 */
export function findMissedKeys(
  replica: Replica,
  keyDeadlines: KeyDeadlines,
  position: WatchPosition,
  now: WatchPosition,
): MissedKeysPage | undefined {
  const changed = replica.changes.since(position.state, replica, KEYS_PER_PAGE)
  if (changed === undefined) return undefined
  const { keys, state } = changed
  if (state !== now.state || keys.size >= KEYS_PER_PAGE) {
    return { keys, position: { ...position, state }, isAll: false }
  }
  const latest = now.expiredBefore.ms - 1
  const ended = keyDeadlines.keysExpiredBetween(position.expiredBefore.ms - 1, latest)
  const until = ended.until === latest ? now.expiredBefore : rangeBoundAtTime(1, ended.until + 1)
  const expired = collectExpiredKeysBetween(replica, position.expiredBefore, until)
  for (const key of [...ended.keys, ...expired.keys]) keys.add(key)
  const isAll = compareBounds(expired.before, now.expiredBefore) === 0
  return { keys, position: { state, expiredBefore: expired.before }, isAll }
}

/**
 * Moves the watchers' expiry cursor from `notified` towards `until`, by a limited number of items.
 * Returns the keys with an item that expired in between, and the new cursor. If the clock was set
 * back, the cursor moves backwards, latest expiry first, and the keys are those whose items are
 * visible again.
 */
export function collectExpiredKeysBetween(
  replica: Replica,
  notified: RangeBound,
  until: RangeBound,
): { keys: Set<string>; before: RangeBound } {
  const keys = new Set<string>()
  const isExpiryVisible = createVisibleExpiryTest(replica)
  if (compareBounds(notified, until) > 0) {
    const end = replica.rank(notified)
    const first = replica.rank(until)
    const from = Math.max(first, end - EXPIRIES_PER_CALL)
    for (let rank = from; rank < end; rank++) {
      const item = replica.atRank(rank)!
      if (isExpiryVisible(item)) keys.add(item.key)
    }
    return { keys, before: from > first ? itemToBound(replica.atRank(from)!) : until }
  }
  let scanned = 0
  for (const item of replica.fromBound(notified)) {
    if (item.expiry > until.ms) break
    const bound = itemToBound(item)
    if (compareBounds(bound, until) >= 0) break
    if (isExpiryVisible(item)) keys.add(item.key)
    // Resume at the next item, not the next millisecond: any number of items can share an expiry.
    if (++scanned >= EXPIRIES_PER_CALL)
      return { keys, before: { ...bound, counter: item.counter + 1 } }
  }
  return { keys, before: until }
}
