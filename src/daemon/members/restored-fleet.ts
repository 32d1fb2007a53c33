/** A backup has no member list. But a daemon whose data came from a fleet has a fleet, until it meets a member or is told otherwise. */
import { toBinaryString } from '../../core/dots/bytes.ts'
import type { Hash } from '../../core/items/item.ts'
import {
  CONTEXT_RECORD,
  decodeMeta,
  historyOfFormat1,
  META_RECORD,
} from '../../core/map/records/record-layout.ts'
import { readMarker } from '../../store/markers.ts'
import type { StoreDirectory } from '../../store/store-directory.ts'
import type { Store, StoreRecord } from '../../store/store.ts'

export async function awaitsRestoredFleet(data: StoreDirectory, hash: Hash): Promise<boolean> {
  if ((await readMarker(data.path, 'awaits-fleet')) === undefined) return false
  const [record] = await recordsOfType(data.store, META_RECORD)
  const history = record && decodeMeta(record.value, hash)?.meta.history
  if (history !== undefined) return history.hadFleet
  const context = await recordsOfType(data.store, CONTEXT_RECORD)
  return historyOfFormat1(context.map(({ key }) => toBinaryString(key.slice(1)))).hadFleet
}

/** Damage is left to the loading of the map. */
async function recordsOfType(store: Store, type: number): Promise<StoreRecord[]> {
  const range = { from: Uint8Array.of(type), before: Uint8Array.of(type + 1) }
  const found: StoreRecord[] = []
  for await (const records of store.load(() => undefined, range)) found.push(...records)
  return found
}
