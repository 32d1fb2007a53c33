/** Computes when each key stops being visible, for `keys/key-counts.ts`. */
import { PART_TAGS } from '../../../api/data-types.ts'
import { KIND_COUNTER, KIND_REGISTER, NEVER } from '../../items/item.ts'
import type { Item } from '../../items/item.ts'
import { LOAD_STEP_ITEMS } from '../../memory/memory-limiter.ts'
import type { MemoryCheck } from '../../memory/memory-limiter.ts'
import { rangeBoundAtTime } from '../../items/range-bound.ts'
import type { Replica } from '../../map/replica.ts'
import { createCommittedView } from '../keys/map-view.ts'
import type { MapView } from '../keys/map-view.ts'
import { updateRankIndexes } from './rank-access.ts'
import { elementsWithCancelledItems, keyExpiryTime, visibleKeyType } from './reading.ts'
import { encodeSubkey, parseSubkey, userKeyOf } from '../keys/subkeys.ts'

/**
 * Updates the indexes that cannot be maintained item by item: the rank indexes of sorted sets and
 * lists, and the indexes that count keys (`KeyCounts`). Called after each commit and after loading.
 */
export function updateKeyIndexes(
  replica: Replica,
  wallMs: number,
  checkMemory?: MemoryCheck,
): void {
  updateRankIndexes(replica, wallMs, checkMemory)
  const { keyCounts } = replica
  keyCounts.moveClock ??= createClockFollower(replica, wallMs)
  keyCounts.moveClock(wallMs)
  recomputeDirtyKeys(replica, wallMs, checkMemory)
}

/**
 * Returns `KeyCounts.moveClock`. It recomputes each key with a tombstone that expires between the
 * previous time and the new one, in either direction.
 */
function createClockFollower(replica: Replica, startMs: number): (wallMs: number) => void {
  let previous = Math.floor(startMs)
  return (wallMs) => {
    const now = Math.floor(wallMs)
    const [after, upTo] = [Math.min(previous, now), Math.max(previous, now)]
    previous = now
    if (after === upTo || replica.tombstones.items === 0) return
    for (const item of replica.fromBound(rangeBoundAtTime(1, after + 1))) {
      if (item.expiry > upTo) break
      if (mayHideValues(item)) replica.keyCounts.dirtyKeys.add(userKeyOf(item.key))
    }
    recomputeDirtyKeys(replica, wallMs)
  }
}

/** Whether an item has resets, or is a TTL of data format 1. Its expiry can then uncover a key. */
function mayHideValues(item: Item): boolean {
  return item.hasCounts || parseSubkey(item.key)?.tag === 't'
}

function recomputeDirtyKeys(replica: Replica, wallMs: number, checkMemory?: MemoryCheck): void {
  const { keyCounts } = replica
  if (keyCounts.dirtyKeys.size === 0) return
  let count = 0
  for (const key of keyCounts.dirtyKeys) {
    const stringItems = replica.findCondensedSiblings(key)
    const itemCount = replica.counters.get(key) ? replica.siblingCount(key) : stringItems.length
    keyCounts.setKeyExpiry(key, computeKeyExpiry(replica, key, stringItems, wallMs), stringItems)
    const hasString = itemCount > 0 && !replica.hasOnlyTombstones(key)
    const elements = replica.subkeyCounts.of(key)
    keyCounts.rangeCounts.update(key, stringItems, itemCount, hasString || elements !== undefined)
    let types = hasString ? 1 : 0
    if (elements !== undefined) for (const tag of PART_TAGS) types += Math.sign(elements[tag])
    if (types > 1) keyCounts.mixedTypeKeys.add(key)
    else keyCounts.mixedTypeKeys.delete(key)
    if (++count % LOAD_STEP_ITEMS === 0) checkMemory?.()
  }
  keyCounts.dirtyKeys.clear()
}

function computeKeyExpiry(
  replica: Replica,
  key: string,
  stringItems: readonly Item[],
  wallMs: number,
): number {
  if (replica.incarnations.hasLoneCollection(key) && !replica.isBeingDeleted(key)) return NEVER
  if (replica.subkeyCounts.of(key) === undefined) {
    const [only, other] = stringItems
    if (only === undefined || replica.hasOnlyTombstones(key)) return NEVER
    // Fast path for the common cases: a single string, or a counter with a single item.
    const isString = only.kind === KIND_REGISTER && !only.hasCounts
    const isCounter =
      only.kind === KIND_COUNTER && only.incarnation !== undefined && only.expiry === 0
    // The tombstone of a TTL in data format 1 is no counted subkey, but can hide an expiring string.
    const mayBeHidden =
      only.expiry !== 0 &&
      replica.tombstones.items > 0 &&
      replica.hasOnlyTombstones(encodeSubkey(key, 't'))
    if (other === undefined && (isString || isCounter) && !mayBeHidden) {
      return only.expiry || replica.incarnations.deadlineOf(only)
    }
  }
  const view = createCommittedView(replica)
  const until = findNextExpiryTime(view, key, wallMs)
  if (until > wallMs) return until
  // The key has already expired. Return the exact time, so that the key is counted again if the
  // clock is set back to before that time.
  const expiredAt = findNextExpiryTime(view, key, lastTombstoneExpiry(replica, key, wallMs))
  return expiredAt <= wallMs ? expiredAt : 0
}

/** The latest time up to `wallMs` at which the key may have reappeared; 0 if there is none. */
function lastTombstoneExpiry(replica: Replica, key: string, wallMs: number): number {
  if (replica.tombstones.items === 0) return 0
  let last = 0
  for (const name of [key, encodeSubkey(key, 't'), ...elementsWithCancelledItems(replica, key)]) {
    for (const item of replica.findCondensedSiblings(name))
      if (item.expiry <= wallMs && mayHideValues(item)) last = Math.max(last, item.expiry)
  }
  return last
}

/**
 * Returns the first time, at or after `notBeforeMs`, at which the key is invisible. The loop is
 * needed because a concurrent value may become visible when the winning value expires.
 */
function findNextExpiryTime(view: MapView, key: string, notBeforeMs: number): number {
  let moment = notBeforeMs
  while (visibleKeyType(view, key, moment) !== undefined) {
    const expiry = keyExpiryTime(view, key, moment)
    if (expiry <= moment || expiry === NEVER) return NEVER
    moment = expiry
  }
  return moment
}
