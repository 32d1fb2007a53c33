/**
 * A generation is one lifetime of a key: from its creation until it is replaced, deleted or
 * expires. A TTL belongs to a generation, so it can never expire a later key of the same name
 * (E1 generation-per-value). The id of a generation is the dot of the write that created it.
 *
 * Each value stores its generation and the deadline that its writer knew. EXPIRE and PERSIST write
 * an expiry record, which overrides these deadlines (E2 expiry-record, E3 latest-deadline).
 *
 * Items of format 1 store no generation (E14 generation-zero). A plain string without a TTL is its
 * own generation, and format 2 encodes such strings in the same way. All other items of format 1
 * are in generation zero.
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
  sumByTag,
  emptyCountsByTag,
} from '../data-types/keys/subkeys.ts'
import { isPartTag, PART_TAGS } from '../../api/data-types.ts'
import type { PartTag } from '../../api/data-types.ts'
import { isTombstone } from '../data-types/counter/item-counts.ts'

export const GENERATION_ZERO = '\0'.repeat(GENERATION_BYTES)

export function generationOf(item: Item): string {
  const { generation } = item
  if (generation !== undefined)
    return generation === OWN_GENERATION ? generationIdOfDot(item) : generation
  const isOwn = item.expiry === 0 && item.kind === KIND_REGISTER && !isNonStringItem(item)
  return isOwn ? generationIdOfDot(item) : GENERATION_ZERO
}

/**
 * Whether an item expires with its generation. The exceptions carry their own expiry: items with a
 * TTL in data format 1, and tombstones of counter resets.
 */
export function expiresWithGeneration({ generation, expiry }: Item): boolean {
  return generation !== undefined || expiry === 0
}

/** The id of a generation: the actor, then the counter in 8 bytes, big-endian. */
function generationIdOfDot({ actor, counter }: Dot): string {
  const codes = []
  for (let i = 0; i < ACTOR_BYTES; i++) codes.push(actor.charCodeAt(i))
  for (const half of [Math.floor(counter / 2 ** 32), counter]) {
    codes.push(half >>> 24, (half >>> 16) & 255, (half >>> 8) & 255, half & 255)
  }
  return String.fromCharCode(...codes)
}

export function generationCreatorDot(generation: string): Dot {
  let counter = 0
  for (let i = ACTOR_BYTES; i < GENERATION_BYTES; i++) {
    counter = counter * 256 + generation.charCodeAt(i)
  }
  return { actor: generation.slice(0, ACTOR_BYTES), counter }
}

/**
 * Caches the last result of `expiryRecordName`. A large write calls it for every element, and a
 * reused string is hashed only once.
 */
let record = { key: '', generation: '', name: encodeSubkey('', 'e') }

/** The internal key under which a generation's TTL updates (expiry records) are stored. */
export function expiryRecordName(key: string, generation: string): string {
  if (record.key !== key || record.generation !== generation) {
    record = { key, generation, name: encodeSubkey(key, 'e', generation) }
  }
  return record.name
}

/** The latest deadline of some items (E3 latest-deadline). */
export function latestDeadline(items: readonly Item[]): number {
  return items.reduce((latest, item) => Math.max(latest, item.deadline()), 0)
}

/** Item counts for the fields and members of one generation, which avoid a scan. */
export class SubkeyCounts {
  /** The number of items in data format 2, by collection type. Tombstones are not counted. */
  readonly byTag = emptyCountsByTag()
  /**
   * The number of items in data format 1, excluding tombstones; and how many of them have a TTL.
   */
  old = 0
  timed = 0
  tombstones = 0

  /** The sum of `byTag`. */
  get parts(): number {
    return sumByTag(this.byTag)
  }

  get isEmpty(): boolean {
    return this.parts === 0 && this.old === 0 && this.tombstones === 0
  }

  count(item: Item, tag: PartTag, by: 1 | -1): void {
    if (isTombstone(item)) this.tombstones += by
    else if (item.generation !== undefined) this.byTag[tag] += by
    else {
      this.old += by
      if (item.expiry !== 0) this.timed += by
    }
  }

  add({ byTag, old, timed, tombstones }: SubkeyCounts): void {
    for (const tag of PART_TAGS) this.byTag[tag] += byTag[tag]
    this.old += old
    this.timed += timed
    this.tombstones += tombstones
  }
}

/** The change that uncommitted writes make to the counts of a generation. */
export class CountChange extends SubkeyCounts {
  /** The latest deadline among the added items. */
  deadline = 0
}

export class CountChanges {
  /** The count changes by key, then by generation. Created lazily: string writes need none. */
  #keys: Map<string, Map<string, CountChange>> | undefined

  of(key: string): ReadonlyMap<string, CountChange> | undefined {
    return this.#keys?.get(key)
  }

  count(item: Item, by: 1 | -1): void {
    const subkey = parseSubkey(item.key)
    if (subkey === undefined || !isPartTag(subkey.tag)) return
    this.#keys ??= new Map()
    let changes = this.#keys.get(subkey.key)
    if (changes === undefined) this.#keys.set(subkey.key, (changes = new Map()))
    const generation = generationOf(item)
    let change = changes.get(generation)
    if (change === undefined) changes.set(generation, (change = new CountChange()))
    change.count(item, subkey.tag, by)
    // Drop empty entries: a key that is repeatedly created and deleted gets a new generation each
    // time.
    if (change.isEmpty) changes.delete(generation)
    if (by > 0 && expiresWithGeneration(item)) {
      change.deadline = Math.max(change.deadline, item.deadline())
    }
  }
}
