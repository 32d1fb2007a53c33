/**
 * Groups subkeys (the internal keys of collection elements) by user key, and counts them. This
 * gives the size of a collection without a scan. It also lets the replica count a set with a
 * million members as one key.
 *
 * Invariant: a key has an entry exactly if an element or a data format 1 TTL is stored for it.
 * Strings, counters, tombstones and expiry records (the TTL items of data format 2) do not count.
 */
import { LazyDeleteMap } from '../../base/lazy-delete-map.ts'
import type { Dot, Item } from '../../items/item.ts'
import { isSubkey, userKeyOf, parseSubkey, sumOverTypes, zeroCountsByType } from './subkeys.ts'
import type { CountsByType } from './subkeys.ts'
import { DATABASES_PREFIX } from './databases.ts'

/**
 * The maximum length of a collection's `latestWrites`, which has one entry per writer (actor).
 * Beyond that, the entry with the oldest write is dropped.
 */
const TRACKED_ACTORS_MAX = 16

interface ActorWrite extends Dot {
  ms: number
}

/**
 * Per-collection bookkeeping. It is a class because V8 stores all fields of an instance inline. An
 * object literal with a spread takes several times the memory.
 */
class CollectionMetadata implements ActorWrite {
  /** With `counter` and `ms`, the first of `latestWrites`. Most collections have no other. */
  actor: string
  counter: number
  ms: number
  declare otherWrites?: ActorWrite[]
  /** 1 if the key has a TTL subkey of data format 1 (type tag `t`), and otherwise 0. */
  t = 0
  /**
   * The subkeys of elements that may be invisible, because a counter reset may have cancelled all
   * their increments. `elementsWithCancelledItems` drops those in which no reset cancels an item.
   */
  declare doubtful?: Set<string>
  /** No element of this collection has an earlier expiry time. In wall-clock milliseconds. */
  earliestExpiry = Infinity
  /** The subkey of the element that the last emptiness check found visible. It may be stale. */
  declare shown?: string
  /**
   * The last subkey that a multi-commit delete has removed. The next commit resumes after it. At
   * the end, the delete rescans from the start, for elements that were added in the meantime.
   */
  declare cleared?: string | undefined
  /** The id of a lone collection's key incarnation, and the rest of its entry (`lone-collections.ts`). */
  loneIncarnationId: string | undefined = undefined
  loneElementBytes = 0
  loneWrittenAt = 0

  constructor({ actor, counter, ms }: Item) {
    this.actor = actor
    this.counter = counter
    this.ms = ms
  }

  /**
   * Each actor's latest write to the key's elements or data format 1 TTL. These dots go into the
   * collection's version token. Deletes count too, but only until a restart, which rebuilds this
   * list from the stored items.
   */
  get latestWrites(): ActorWrite[] {
    const { actor, counter, ms, otherWrites = [] } = this
    return [{ actor, counter, ms }, ...otherWrites]
  }
}

/** A collection's bookkeeping, with its number of stored elements of each type. */
export type SubkeyCounts = CollectionMetadata & CountsByType

export class SubkeyCountIndex {
  readonly #countsByKey = new LazyDeleteMap<SubkeyCounts>()
  /** The total over all keys: one subkey per stored element, and one per data format 1 TTL. */
  #subkeyCount = 0
  /**
   * The number of user keys that begin with `00 FF`, the prefix of subkeys. A scan of user keys
   * normally skips all subkeys in one jump, but would miss such keys if they sort in between.
   *
   * Keys of Redis databases 1 to 15 have that prefix too. They sort before all subkeys, so they are
   * not counted.
   */
  #reservedPrefixKeyCount = 0

  /** The number of user keys that have subkeys. */
  get keys(): number {
    return this.#countsByKey.size
  }

  get subkeyCount(): number {
    return this.#subkeyCount
  }

  get hasReservedPrefixKeys(): boolean {
    return this.#reservedPrefixKeyCount > 0
  }

  userKeys(): Iterable<string> {
    return this.#countsByKey.keys()
  }

  /** The element counts of a user key; undefined if the key has no subkeys. */
  of(key: string): Readonly<SubkeyCounts> | undefined {
    return this.#countsByKey.get(key)
  }

  /**
   * Updates the counts for an added item, which must not be a tombstone. If the item's user key is
   * new to this index, returns that key.
   */
  recordAddedItem(item: Item, isFirstSibling: boolean): string | undefined {
    if (!isSubkey(item.key)) return undefined
    const subkey = parseSubkey(item.key)
    if (subkey === undefined) {
      if (isFirstSibling && !item.key.startsWith(DATABASES_PREFIX)) this.#reservedPrefixKeyCount++
      return undefined
    }
    if (subkey.tag === 'e') return undefined
    const known = this.#countsByKey.get(subkey.key)
    if (known !== undefined) recordActorLatestWrite(known, item, item.ms)
    const counts = known ?? Object.assign(new CollectionMetadata(item), zeroCountsByType())
    if (isFirstSibling) {
      counts[subkey.tag]++
      this.#subkeyCount++
    }
    if (subkey.tag !== 't' && item.expiry !== 0) {
      counts.earliestExpiry = Math.min(counts.earliestExpiry, item.expiry)
    }
    if (known !== undefined) return undefined
    this.#countsByKey.set(subkey.key, counts)
    return subkey.key
  }

  /**
   * Updates the counts for a removed item, which must not be a tombstone. Returns the user key if
   * that key has no counted subkeys left.
   */
  recordRemovedItem(item: Item, isLastSibling: boolean): string | undefined {
    if (!isSubkey(item.key)) return undefined
    const subkey = parseSubkey(item.key)
    if (subkey === undefined) {
      if (isLastSibling && !item.key.startsWith(DATABASES_PREFIX)) this.#reservedPrefixKeyCount--
      return undefined
    }
    if (!isLastSibling || subkey.tag === 'e') return undefined
    const counts = this.#countsByKey.get(subkey.key)!
    counts[subkey.tag]--
    this.#subkeyCount--
    if (sumOverTypes(counts) + counts.t > 0) return undefined
    this.#countsByKey.delete(subkey.key)
    return subkey.key
  }

  /**
   * Records in the collection's `latestWrites` that an element was deleted or reset, so that
   * clients see a new version of the collection.
   */
  recordElementRemoval(dot: Dot, subkey: string, wallMs: number): void {
    const counts = isSubkey(subkey) ? this.#countsByKey.get(userKeyOf(subkey)) : undefined
    if (counts !== undefined) recordActorLatestWrite(counts, dot, wallMs)
  }

  /**
   * Records whether an element has both the tombstone of a counter reset and other items. If the
   * reset cancels all their increments, the element is stored but invisible.
   */
  setElementMayBeHidden(subkey: string, mayBeHidden: boolean): void {
    const counts = this.#countsByKey.get(userKeyOf(subkey))
    if (counts === undefined) return
    if (mayBeHidden) (counts.doubtful ??= new Set()).add(subkey)
    else counts.doubtful?.delete(subkey)
  }

  setLoneIncarnation(key: string, id: string | undefined, elementBytes = 0, writtenAt = 0): void {
    const counts = this.#countsByKey.get(key)!
    counts.loneIncarnationId = id
    counts.loneElementBytes = elementBytes
    counts.loneWrittenAt = writtenAt
  }

  saveDeleteProgress(key: string, subkey: string | undefined): void {
    const counts = this.#countsByKey.get(key)
    if (counts !== undefined) counts.cleared = subkey
  }

  /** Remembers a visible element, so that the next check for emptiness can start there. */
  cacheVisibleElement(key: string, subkey: string): void {
    const counts = this.#countsByKey.get(key)
    if (counts !== undefined) counts.shown = subkey
  }

  /**
   * Stores the recomputed earliest expiry of a key's elements. The old value becomes too low when
   * the element that expires first is removed or gets another expiry.
   */
  setEarliestExpiry(key: string, expiresAt: number): void {
    const counts = this.#countsByKey.get(key)
    if (counts !== undefined) counts.earliestExpiry = expiresAt
  }
}

function recordActorLatestWrite(counts: SubkeyCounts, { actor, counter }: Dot, ms: number): void {
  const known =
    counts.actor === actor ? counts : counts.otherWrites?.find((one) => one.actor === actor)
  if (known === undefined) {
    const all = counts.latestWrites.concat({ actor, counter, ms })
    all.sort((a, b) => b.ms - a.ms)
    Object.assign(counts, all[0], { otherWrites: all.slice(1, TRACKED_ACTORS_MAX) })
  } else if (counter > known.counter) {
    known.counter = counter
    known.ms = ms
  }
}
