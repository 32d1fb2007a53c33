/**
 * What replication must know of a key whose data type changes (O13 type-change).
 *
 * Each type of a user key has internal keys of its own, so the new value does not supersede the old
 * one. It only hides it until the removal of the old one arrives.
 *
 * Rules: docs/internals/order.md#the-rules
 */
import { isPartTag, PART_TAGS } from '../../../api/data-types.ts'
import type { PartTag } from '../../../api/data-types.ts'
import type { Change } from '../../map/change.ts'
import type { Item } from '../../items/item.ts'
import type { Replica } from '../../map/replica.ts'
import { isTombstone } from '../counter/item-state.ts'
import { createCommittedView, findSubkeysSorted } from '../keys/map-view.ts'
import { parseSubkey, subkeyPrefix } from '../keys/subkeys.ts'

export { userKeyOf } from '../keys/subkeys.ts'

/** A user key with one of its types. A string or a counter has no tag. */
export interface TypedKey {
  key: string
  tag?: PartTag
}

/** Returns undefined for the internal key of a TTL, which belongs to every type. */
export function typedKeyOf(internalKey: string): TypedKey | undefined {
  const { key = internalKey, tag } = parseSubkey(internalKey) ?? {}
  if (tag === undefined) return { key }
  return isPartTag(tag) ? { key, tag } : undefined
}

/** Returns a string that identifies the user key and the type of an internal key. */
export function typeIdOf(internalKey: string): string {
  const typed = typedKeyOf(internalKey)
  return typed?.tag === undefined ? internalKey : subkeyPrefix(typed.key, typed.tag)
}

function otherTags({ tag }: TypedKey): PartTag[] {
  return PART_TAGS.filter((other) => other !== tag)
}

function hasElements(change: Change, key: string, tag: PartTag): boolean {
  if (change.subkeys.elementCountChanges.forKey(key) === undefined)
    return (change.replica.subkeyCounts.of(key)?.[tag] ?? 0) > 0
  for (const name of change.subkeys.listSubkeys(key, tag))
    if (!change.condensedSiblings(name).every(isTombstone)) return true
  return false
}

/** Whether the user key of an internal key has elements of another type, which a value there may hide. */
export function hasElementsOfAnotherType(change: Change, internalKey: string): boolean {
  const typed = change.subkeys.hasNonStringItems ? typedKeyOf(internalKey) : undefined
  return typed !== undefined && otherTags(typed).some((tag) => hasElements(change, typed.key, tag))
}

/** Whether a peer's items of one internal key include a new value that may hide elements of another type. */
export function mayHideAnotherType(change: Change, items: readonly Item[]): boolean {
  const isNewValue = (item: Item): boolean =>
    !isTombstone(item) && !change.covers(item.actor, item.counter)
  const key = items[0]?.key
  return key !== undefined && hasElementsOfAnotherType(change, key) && items.some(isNewValue)
}

/**
 * Yields the subkeys of the elements of other types that the user key of an internal key has.
 *
 * @param cursorOf returns the subkey after which the search in a type begins
 */
export function* findElementsOfOtherTypes(
  replica: Replica,
  internalKey: string,
  cursorOf: (typeId: string) => string | undefined,
  isWanted: (item: Item) => boolean,
): Generator<string> {
  const typed = typedKeyOf(internalKey)
  const counts = typed && replica.subkeyCounts.of(typed.key)
  if (typed === undefined || counts === undefined) return
  for (const tag of otherTags(typed).filter((one) => counts[one] > 0)) {
    const range = { key: typed.key, tag, after: cursorOf(subkeyPrefix(typed.key, tag)) }
    yield* findSubkeysSorted(createCommittedView(replica), range, isWanted)
  }
}
