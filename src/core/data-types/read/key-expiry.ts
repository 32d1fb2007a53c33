/** Computes when each key stops being visible, for `keys/key-counts.ts`. */
import { KIND_COUNTER, KIND_REGISTER, NEVER } from '../../map/item.ts'
import type { Item } from '../../map/item.ts'
import { LOAD_STEP_ITEMS } from '../../map/memory-limiter.ts'
import type { MemoryCheck } from '../../map/memory-limiter.ts'
import type { Replica } from '../../map/replica.ts'
import { findSubkeys, createCommittedView } from '../keys/map-view.ts'
import type { MapView } from '../keys/map-view.ts'
import { PART_TAGS } from '../../../api/data-types.ts'
import { updateRankIndexes } from './rank-access.ts'
import { keyExpiryTime, isTombstone, readMergedValue, visibleKeyType } from './reading.ts'
import { encodeSubkey } from '../keys/subkeys.ts'
import { concurrentTtlDeadlines } from '../keys/ttl-subkey.ts'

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
  if (keyCounts.dirtyKeys.size === 0) return
  let count = 0
  for (const key of keyCounts.dirtyKeys) {
    const stringItems = replica.findSiblings(key)
    keyCounts.setKeyExpiry(key, computeKeyExpiry(replica, key, stringItems, wallMs), stringItems)
    const hasString = stringItems.length > 0 && !replica.hasOnlyTombstones(key)
    keyCounts.rangeCounts.update(
      key,
      stringItems,
      hasString || replica.subkeyCounts.of(key) !== undefined,
    )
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
      return only.expiry || (replica.incarnations.of(only)?.deadline ?? NEVER)
    }
  }
  const view = createCommittedView(replica)
  const until = findNextExpiryTime(view, key, wallMs)
  if (until > wallMs) return until
  // The key has already expired. Return the exact time, so that the key is counted again if the
  // clock is set back to before that time.
  const expiredAt = findNextExpiryTime(view, key, 0)
  return expiredAt <= wallMs ? expiredAt : 0
}

/**
 * Returns the first time, at or after `notBeforeMs`, at which the key is invisible. The loop is
 * needed because a concurrent value may become visible when the winning value expires.
 */
function findNextExpiryTime(view: MapView, key: string, notBeforeMs: number): number {
  let moment = notBeforeMs
  while (visibleKeyType(view, key, moment) !== undefined) {
    const ttl = keyExpiryTime(view, key, moment) || lastValueEnd(view, key, moment)
    const expiry = Math.min(ttl, nextSiblingExpiryInFormat1(view, key, moment))
    if (expiry <= moment || expiry === NEVER) return NEVER
    moment = expiry
  }
  return moment
}

/**
 * The next time after `afterMs` at which a part of a key expires. In data format 1, concurrent
 * writes can give the values of one key different deadlines. Returns `NEVER` in data format 2.
 */
function nextSiblingExpiryInFormat1(view: MapView, key: string, afterMs: number): number {
  if (view.format > 1) return NEVER
  const values = view.siblings(key).filter((item) => !isTombstone(item))
  const expiries = [...concurrentTtlDeadlines(view, key), ...values.map(({ expiry }) => expiry)]
  return Math.min(NEVER, ...expiries.filter((at) => at > afterMs))
}

/**
 * The time at which the last value of a key expires. This is the fallback for a key that seems to
 * have no TTL.
 *
 * Data format 1 stores a key's TTL as a separate item. That item can be missing: it may not have
 * replicated yet, or a daemon with a wrong clock may have removed it. The values still expire,
 * because each has an expiry time of its own.
 *
 * Returns `NEVER` in data format 2, where `keyExpiryTime` already reads the deadlines of the
 * values.
 */
function lastValueEnd(view: MapView, key: string, notBeforeMs: number): number {
  if (view.format > 1) return NEVER
  if (
    view.committed.incarnations
      .listWithElements(key)
      .some(({ subkeys }) => subkeys!.format1Count > subkeys!.format1WithTtlCount)
  )
    return NEVER
  const subkeys = PART_TAGS.flatMap((tag) => [
    ...findSubkeys(view, { key, tag, after: undefined }, () => true),
  ])
  let lastEnd = notBeforeMs
  for (const name of [key, ...subkeys]) {
    // Not the latest expiry of its items: a reset or a TTL may hide the item that has it.
    const expiries = view.siblings(name).map(({ expiry }) => expiry)
    const moments = [
      notBeforeMs,
      ...expiries.filter((at) => at > notBeforeMs).sort((a, b) => a - b),
    ]
    const end = moments.find((at) => readMergedValue(view, key, name, at) === undefined)
    lastEnd = Math.max(lastEnd, end ?? NEVER)
  }
  return lastEnd
}
