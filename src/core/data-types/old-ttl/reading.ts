/** Reads a key's TTL of data format 1, which is stored under an internal key of its own: the TTL subkey. */
import type { Item } from '../../items/item.ts'
import { isTombstone } from '../counter/item-state.ts'
import {
  findLatestTtl,
  findLiveAndEndedIncarnations,
  extractKeyIncarnationId,
  extractKeyIncarnationIds,
} from './layout.ts'
import { encodeSubkey } from '../keys/subkeys.ts'
import type { MapView } from '../keys/map-view.ts'

/** Whether a key has expired, and the ids of its expired key incarnations (earlier lifetimes). */
interface Format1TtlState {
  isExpired: boolean
  expiredIncarnationIds: ReadonlySet<number>
}

const NO_ITEMS: readonly Item[] = []
const WITHOUT_TTL: Format1TtlState = { isExpired: false, expiredIncarnationIds: new Set() }

function ttlItemsOf(view: MapView, key: string): readonly Item[] {
  if (!view.hasKinds) return NO_ITEMS
  // Most maps have no such TTL, and a miss searches the whole key index.
  if (!view.committed.hasFormat1Ttls && view.logs(key, 't').length === 0) return NO_ITEMS
  return view.siblings(encodeSubkey(key, 't'))
}

export function hasFormat1Ttl(view: MapView, key: string): boolean {
  return ttlItemsOf(view, key).length > 0
}

/**
 * Returns the key's deadline and the TTL item that sets it. Undefined if no command has set or
 * removed the key's TTL.
 */
export function keyTtlOf(view: MapView, key: string): { item: Item; until: number } | undefined {
  const items = ttlItemsOf(view, key)
  return items.length === 0 ? undefined : findLatestTtl(items)
}

export function keyTtlState(view: MapView, key: string, wallMs: number): Format1TtlState {
  const items = ttlItemsOf(view, key)
  if (items.length === 0) return WITHOUT_TTL
  const { until = 0 } = findLatestTtl(items) ?? {}
  const { ended: over } = findLiveAndEndedIncarnations(items, wallMs)
  const expiredIncarnationIds =
    over.length === 0 ? WITHOUT_TTL.expiredIncarnationIds : extractKeyIncarnationIds(over)
  return { isExpired: until !== 0 && until <= wallMs, expiredIncarnationIds }
}

export function isKeyTtlExpired(view: MapView, key: string, wallMs: number): boolean {
  return keyTtlState(view, key, wallMs).isExpired
}

/**
 * Whether an item of data format 1 is invisible because its key, or the lifetime of the key in
 * which it was written, has expired. Counter tombstones are never hidden, because they apply to all
 * lifetimes.
 */
export function isHiddenByKeyTtl(
  { isExpired: isKeyExpired, expiredIncarnationIds }: Format1TtlState,
  item: Item,
): boolean {
  return (isKeyExpired || isInKeyIncarnations(item, expiredIncarnationIds)) && !isTombstone(item)
}

/** Whether an item of data format 1 belongs to one of these key incarnations, by its expiry (`layout.ts`). */
export function isInKeyIncarnations({ expiry }: Item, ids: ReadonlySet<number>): boolean {
  return ids.size > 0 && expiry !== 0 && ids.has(extractKeyIncarnationId(expiry))
}
