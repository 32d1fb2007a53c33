/**
 * Reads a key's TTL subkey, the internal key in which format 1 stores the TTL. A key keeps that subkey
 * after the fleet has switched to format 2, so reads in both formats consult it. Reads of a key
 * without one never call into `format1/`.
 */
import type { Item } from '../../map/item.ts'
import { isTombstone } from '../counter/item-counts.ts'
import {
  decodeKeyTtl,
  findLatestTtl,
  liveGenerations,
  isExpiryOfGenerations,
  generationIdsOfExpiries,
} from '../format1/expiry.ts'
import { encodeSubkey } from './subkeys.ts'
import type { MapView } from './map-view.ts'

/** Whether a key has expired, and the ids of its expired TTL generations, which reads hide. */
interface TtlState {
  isOver: boolean
  hidden: ReadonlySet<number>
}

const NO_ITEMS: readonly Item[] = []
const WITHOUT_TTL: TtlState = { isOver: false, hidden: new Set() }

function ttlItemsOf(view: MapView, key: string): readonly Item[] {
  return view.hasKinds ? view.siblings(encodeSubkey(key, 't')) : NO_ITEMS
}

export function hasTtlSubkey(view: MapView, key: string): boolean {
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

/**
 * The deadlines of all concurrently written TTLs of a key. At each deadline, some of the key's data
 * may expire.
 */
export function concurrentTtlDeadlines(view: MapView, key: string): number[] {
  return ttlItemsOf(view, key).map((item) => decodeKeyTtl(item).until ?? 0)
}

export function keyTtlState(view: MapView, key: string, wallMs: number): TtlState {
  const items = ttlItemsOf(view, key)
  if (items.length === 0) return WITHOUT_TTL
  const { until = 0 } = findLatestTtl(items) ?? {}
  const { over } = liveGenerations(items, wallMs)
  const hidden = over.length === 0 ? WITHOUT_TTL.hidden : generationIdsOfExpiries(over)
  return { isOver: until !== 0 && until <= wallMs, hidden }
}

export function isKeyTtlExpired(view: MapView, key: string, wallMs: number): boolean {
  return keyTtlState(view, key, wallMs).isOver
}

/**
 * Whether the key's TTL hides a format 1 item. Counter tombstones are never hidden, because they
 * apply to all TTL generations.
 */
export function isHiddenByKeyTtl({ isOver: hasEnded, hidden }: TtlState, item: Item): boolean {
  return (hasEnded || isInGenerations(item, hidden)) && !isTombstone(item)
}

/** Whether an item belongs to one of these generations. */
export function isInGenerations({ expiry }: Item, names: ReadonlySet<number>): boolean {
  return names.size > 0 && isExpiryOfGenerations(expiry, names)
}
