/**
 * A key generation is one lifetime of a key: from its creation until it is replaced, deleted or
 * expires. A TTL belongs to a generation, so it can never expire a later key of the same name
 * (E1 generation-per-value). The id of a generation is the dot of the write that created it.
 *
 * Each value stores its generation and the deadline that its writer knew. EXPIRE and PERSIST write
 * an expiry record, which overrides these deadlines (E2 expiry-record, E3 latest-deadline).
 *
 * A string without a TTL stores no generation id: its own dot is the id. Data format 1 has no
 * generation ids at all, so its other items are in generation zero (E14 generation-zero).
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { ACTOR_BYTES } from '../dots/dot.ts'
import { GENERATION_BYTES, KIND_REGISTER, OWN_GENERATION } from '../map/item.ts'
import type { Dot, Item } from '../map/item.ts'
import {
  encodeSubkey,
  isNonStringItem,
  parseSubkey,
  sumOverTypes,
  zeroCountsByType,
} from '../data-types/keys/subkeys.ts'
import { isPartTag, PART_TAGS } from '../../api/data-types.ts'
import type { PartTag } from '../../api/data-types.ts'
import { isTombstone } from '../data-types/counter/item-state.ts'

export const GENERATION_ZERO = '\0'.repeat(GENERATION_BYTES)

export function keyGenerationIdOf(item: Item): string {
  const { generation } = item
  if (generation !== undefined)
    return generation === OWN_GENERATION ? dotToKeyGenerationId(item) : generation
  const isOwn = item.expiry === 0 && item.kind === KIND_REGISTER && !isNonStringItem(item)
  return isOwn ? dotToKeyGenerationId(item) : GENERATION_ZERO
}

/**
 * Whether an item's expiry follows the TTL of its key generation (one lifetime of a key). The
 * exceptions store no generation id, and have an expiry time of their own: items with a fixed TTL
 * or a TTL in data format 1, and tombstones of counter resets.
 */
export function expiresWithKeyGeneration({ generation, expiry }: Item): boolean {
  return generation !== undefined || expiry === 0
}

/** Encodes the dot that created a key: the actor, then the counter in 8 bytes, big-endian. */
function dotToKeyGenerationId({ actor, counter }: Dot): string {
  const codes = []
  for (let i = 0; i < ACTOR_BYTES; i++) codes.push(actor.charCodeAt(i))
  for (const half of [Math.floor(counter / 2 ** 32), counter]) {
    codes.push(half >>> 24, (half >>> 16) & 255, (half >>> 8) & 255, half & 255)
  }
  return String.fromCharCode(...codes)
}

/** Returns the dot of the write that created the key generation. */
export function keyGenerationIdToDot(id: string): Dot {
  let counter = 0
  for (let i = ACTOR_BYTES; i < GENERATION_BYTES; i++) {
    counter = counter * 256 + id.charCodeAt(i)
  }
  return { actor: id.slice(0, ACTOR_BYTES), counter }
}

/**
 * Caches the last result of `expiryRecordSubkey`. A large write calls it for every element, and a
 * reused string is hashed only once.
 */
let lastRecordSubkey = { key: '', generation: '', name: encodeSubkey('', 'e') }

/** The internal key under which EXPIRE and PERSIST store their items for one key generation. */
export function expiryRecordSubkey(key: string, generation: string): string {
  if (lastRecordSubkey.key !== key || lastRecordSubkey.generation !== generation) {
    lastRecordSubkey = { key, generation, name: encodeSubkey(key, 'e', generation) }
  }
  return lastRecordSubkey.name
}

/** The latest deadline of some items (E3 latest-deadline). */
export function latestDeadline(items: readonly Item[]): number {
  return items.reduce((latest, item) => Math.max(latest, item.deadline()), 0)
}

/**
 * The number of items in the collection elements of one key generation (one lifetime of a key).
 * With these counts, a read can usually tell without a scan whether a collection is empty.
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
    else if (item.generation !== undefined) this.format2ByType[tag] += delta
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

/** How uncommitted writes change the element item counts of one key generation. */
export class ElementCountChange extends ElementItemCounts {
  /** The latest deadline among the added items. */
  deadline = 0
}

export class ElementCountChanges {
  /**
   * The changes by user key, then by key generation id. Created lazily: string writes need none.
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
    const generation = keyGenerationIdOf(item)
    let change = changes.get(generation)
    if (change === undefined) changes.set(generation, (change = new ElementCountChange()))
    change.recordItemChange(item, subkey.tag, delta)
    // Drop entries whose changes cancel out. Otherwise a key that is repeatedly created and deleted
    // would leave one entry for each of its lifetimes.
    if (change.isEmpty) changes.delete(generation)
    if (delta > 0 && expiresWithKeyGeneration(item)) {
      change.deadline = Math.max(change.deadline, item.deadline())
    }
  }
}
