/**
 * The visible values of a key: one for a string or a counter, and one for a whole collection.
 *
 * Concurrent writes can leave several: sibling strings, or values of different types. All are
 * returned, the winner first.
 */
import { deferValue } from '../../../util/deferred-value.ts'
import { KIND_COUNTER, KIND_REGISTER, NEVER } from '../../items/item.ts'
import type { Item } from '../../items/item.ts'
import type { Replica } from '../../map/replica.ts'
import { encodeSubkey, parseSubkey } from '../keys/subkeys.ts'
import { deadlineOfItem, unexpiredSiblings } from '../incarnations/item-expiry.ts'
import {
  visibleElementsSorted,
  keyExpiryTime,
  isVisible,
  encodeNumberAsText,
  applyIncrementsToBase,
  mergeSiblings,
  createCommittedView,
} from './reading.ts'
import type { MergedValue } from './reading.ts'
import type { SnapshotView } from './snapshot-view.ts'
import { hasLiveIncrements } from '../counter/shards.ts'
import { COLLECTION_TYPES } from '../../../api/data-types.ts'
import type { ValueKind } from '../../../api/data-types.ts'
import { countVisibleElements } from '../keys/user-keys.ts'

export interface VisibleValue {
  kind: ValueKind
  /**
   * Supplies the metadata that is reported to clients: dot, timestamp and writer. For a collection,
   * this is an item of its first element.
   */
  item: Item
  /** Each access reads it, if it is on disk. */
  value: Uint8Array
  /** Wall-clock milliseconds; 0 for none. */
  expiry: number
  /** The number of elements of a collection. */
  size?: number
}

const NO_BYTES = new Uint8Array(0)

/**
 * Returns the visible values of a key. With `snapshot`, reads the key as of that snapshot. If
 * `snapshot.hasChanged(key)` is false, the caller may omit the snapshot and gets the same result.
 */
export function readVisibleValues(
  replica: Replica,
  key: string,
  wallMs: number,
  snapshot?: SnapshotView,
): VisibleValue[] {
  // Do not let a client read a collection element by passing its internal key as a user key.
  if (replica.hasKinds && parseSubkey(key) !== undefined) return []
  const view = snapshot ?? createCommittedView(replica)
  const siblings = unexpiredSiblings(view, key, key, wallMs)
  const withExpiry = (one: VisibleValue): VisibleValue => {
    const isValue = one.kind === 'register' || one.kind === 'unknown'
    const expiry = isValue ? deadlineOfItem(view, key, one.item) : keyExpiryTime(view, key, wallMs)
    one.expiry = expiry === NEVER ? 0 : expiry
    return one
  }
  const hasSubkeys = view.hasKinds && (snapshot ?? replica.subkeyCounts.of(key)) !== undefined
  if (!hasSubkeys && !siblings.some(({ hasCounts }) => hasCounts)) {
    return siblings
      .filter((item) => isVisible(item, wallMs))
      .map((item) => withExpiry(toVisibleValue(item)))
  }
  const all = visibleValuesOfSiblings(siblings, wallMs)
  for (const { tag, kind } of COLLECTION_TYPES) {
    const size =
      snapshot?.countElements(key, tag, wallMs) ?? countVisibleElements(replica, key, tag, wallMs)
    const [first] = size === 0 ? [] : visibleElementsSorted(view, key, tag, wallMs)
    const subkey =
      first && unexpiredSiblings(view, key, encodeSubkey(key, tag, first.field), wallMs)
    const item = subkey?.find((one) => isVisible(one, wallMs))
    if (item !== undefined) all.push({ kind, item, value: NO_BYTES, expiry: 0, size })
  }
  return all.map(withExpiry)
}

/**
 * The visible values of a string, a counter or a hash field. This function ignores the key's TTL:
 * the caller must filter `siblings` by that TTL, and `expiry` is 0 in every result.
 */
export function visibleValuesOfSiblings(siblings: readonly Item[], wallMs: number): VisibleValue[] {
  const visible = siblings.filter((item) => isVisible(item, wallMs))
  const unknown = visible.filter(
    (item) => item.kind !== KIND_COUNTER && item.kind !== KIND_REGISTER,
  )
  const merged = mergeSiblings(siblings, wallMs)
  if (merged === undefined) return unknown.map(toVisibleValue)
  const registers = merged.registers.map(toVisibleValue)
  const counter = visibleCounterValue(merged, visible)
  if (counter === undefined) return [...registers, ...unknown.map(toVisibleValue)]
  // If the winning string is a number, the counter includes it: SET 5 and INCR give one counter of
  // 6. The counter then takes that string's place at the head of the result. If the winning string
  // is not a number, the counter comes after all strings.
  const rest = merged.number === undefined ? registers : registers.slice(1)
  const isCounterFirst = merged.number !== undefined
  return [
    ...(isCounterFirst ? [counter, ...rest] : [...rest, counter]),
    ...unknown.map(toVisibleValue),
  ]
}

function visibleCounterValue(
  merged: MergedValue,
  visible: readonly Item[],
): VisibleValue | undefined {
  if (!hasLiveIncrements(merged.counts)) return undefined
  const item = visible[0]!
  const value = encodeNumberAsText(
    merged.number ?? applyIncrementsToBase(undefined, merged.counts)!,
  )
  return { kind: 'counter', item, value, expiry: 0 }
}

function toVisibleValue(item: Item): VisibleValue {
  const isRegister = item.kind === KIND_REGISTER && item.field === ''
  const kind: ValueKind = isRegister ? 'register' : 'unknown'
  if (isRegister && item.bytesOnDisk > 0)
    return deferValue({ kind, item, expiry: 0 }, item.bytesOnDisk, () => item.value())
  return { kind, item, value: isRegister ? item.value() : NO_BYTES, expiry: 0 }
}
