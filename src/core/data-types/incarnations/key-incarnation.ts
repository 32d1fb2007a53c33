/**
 * A key incarnation is one lifetime of a key: from its creation until it is replaced, deleted or
 * expires. A TTL belongs to an incarnation, so it can never expire a later key of the same name
 * (E1 incarnation-per-value). The id of an incarnation is the dot of the write that created it.
 *
 * Each value stores its incarnation and the deadline that its writer knew. EXPIRE and PERSIST write
 * an expiry record, which overrides these deadlines (E2 expiry-record, E3 latest-deadline).
 *
 * Some items store no incarnation id:
 * - A string without a TTL, in either data format. Its own dot serves as the id.
 * - Any other item in data format 1. It belongs to incarnation zero (E14 incarnation-zero).
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { ACTOR_BYTES } from '../../dots/dot.ts'
import { dotToKeyIncarnationId, INCARNATION_BYTES, KIND_REGISTER } from '../../items/item.ts'
import type { Dot, Item } from '../../items/item.ts'
import {
  encodeSubkey,
  isNonStringItem,
  parseSubkey,
  sumOverTypes,
  zeroCountsByType,
} from '../keys/subkeys.ts'
import { isPartTag, PART_TAGS } from '../../../api/data-types.ts'
import type { PartTag } from '../../../api/data-types.ts'
import { isTombstone } from '../counter/item-state.ts'

export const INCARNATION_ZERO = '\0'.repeat(INCARNATION_BYTES)

export function keyIncarnationIdOf(item: Item): string {
  const { incarnation } = item
  if (incarnation !== undefined) return incarnation
  const isOwn = item.expiry === 0 && item.kind === KIND_REGISTER && !isNonStringItem(item)
  return isOwn ? dotToKeyIncarnationId(item) : INCARNATION_ZERO
}

/**
 * Whether an item expires together with its key incarnation (one lifetime of a key). False for an
 * item that has its own expiry time instead:
 * - a string with a fixed TTL;
 * - an item with a TTL in data format 1;
 * - the tombstone of a counter reset.
 */
export function expiresWithKeyIncarnation({ incarnation, expiry }: Item): boolean {
  return incarnation !== undefined || expiry === 0
}

/** Returns the dot of the write that created the key incarnation. */
export function keyIncarnationIdToDot(id: string): Dot {
  let counter = 0
  for (let i = ACTOR_BYTES; i < INCARNATION_BYTES; i++) {
    counter = counter * 256 + id.charCodeAt(i)
  }
  return { actor: id.slice(0, ACTOR_BYTES), counter }
}

/**
 * Caches the last result of `expiryRecordSubkey`. A large write calls it for every element, and a
 * reused string is hashed only once.
 */
let lastRecordSubkey = { key: '', incarnation: '', name: encodeSubkey('', 'e') }

/** The internal key under which EXPIRE and PERSIST store their items for one key incarnation. */
export function expiryRecordSubkey(key: string, incarnation: string): string {
  if (lastRecordSubkey.key !== key || lastRecordSubkey.incarnation !== incarnation) {
    lastRecordSubkey = { key, incarnation, name: encodeSubkey(key, 'e', incarnation) }
  }
  return lastRecordSubkey.name
}

/** The deadline furthest in the future among `items`; 0 if there are none (E3 latest-deadline). */
export function latestDeadline(items: readonly Item[]): number {
  return items.reduce((latest, item) => Math.max(latest, item.deadline()), 0)
}

/**
 * Counts the items that store a collection's elements, such as hash fields, in one key incarnation
 * (one lifetime of a key). An element with concurrent values has several items. With these counts,
 * a read can usually tell without a scan whether the collection is empty.
 */
export class ElementItemCounts {
  /** The number of items in data format 2, by collection type. Tombstones are not counted. */
  readonly format2ByType = zeroCountsByType()
  /** The number of items in data format 1. Tombstones are not counted. */
  format1Count = 0
  /** How many of the items in data format 1 have a TTL. */
  format1WithTtlCount = 0
  tombstoneCount = 0

  /** The number of items in data format 2, over all collection types. */
  get format2Count(): number {
    return sumOverTypes(this.format2ByType)
  }

  get isEmpty(): boolean {
    return this.format2Count === 0 && this.format1Count === 0 && this.tombstoneCount === 0
  }

  recordItemChange(item: Item, tag: PartTag, delta: 1 | -1): void {
    if (isTombstone(item)) this.tombstoneCount += delta
    else if (item.incarnation !== undefined) this.format2ByType[tag] += delta
    else {
      this.format1Count += delta
      if (item.expiry !== 0) this.format1WithTtlCount += delta
    }
  }

  add({
    format2ByType,
    format1Count,
    format1WithTtlCount,
    tombstoneCount,
  }: ElementItemCounts): void {
    for (const tag of PART_TAGS) this.format2ByType[tag] += format2ByType[tag]
    this.format1Count += format1Count
    this.format1WithTtlCount += format1WithTtlCount
    this.tombstoneCount += tombstoneCount
  }
}

/** What uncommitted writes add to each count of `ElementItemCounts`; negative for removals. */
export class ElementCountChange extends ElementItemCounts {
  /** The latest deadline among the added items. */
  deadline = 0
}

export class ElementCountChanges {
  /**
   * The changes by user key, then by key incarnation id. Created lazily: string writes need none.
   */
  #byKey: Map<string, Map<string, ElementCountChange>> | undefined

  forKey(key: string): ReadonlyMap<string, ElementCountChange> | undefined {
    return this.#byKey?.get(key)
  }

  recordItemChange(item: Item, delta: 1 | -1): void {
    const subkey = parseSubkey(item.key)
    if (subkey === undefined || !isPartTag(subkey.tag)) return
    this.#byKey ??= new Map()
    let changes = this.#byKey.get(subkey.key)
    if (changes === undefined) this.#byKey.set(subkey.key, (changes = new Map()))
    const incarnation = keyIncarnationIdOf(item)
    let change = changes.get(incarnation)
    if (change === undefined) changes.set(incarnation, (change = new ElementCountChange()))
    change.recordItemChange(item, subkey.tag, delta)
    // Drop entries whose changes cancel out. Otherwise a key that is repeatedly created and deleted
    // would leave one entry for each of its lifetimes.
    if (change.isEmpty) changes.delete(incarnation)
    if (delta > 0 && expiresWithKeyIncarnation(item)) {
      change.deadline = Math.max(change.deadline, item.deadline())
    }
  }
}
