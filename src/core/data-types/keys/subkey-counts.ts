/**
 * Counts the subkeys (internal keys of elements and TTLs) of each user key. So a key with a million
 * members counts as one key, and its size is known without reading the members.
 *
 * Invariant: a key has an entry exactly if an element or a data format 1 TTL is stored for it.
 * Strings, counters, tombstones and the items written by EXPIRE or PERSIST do not count.
 */
import type { Dot, Item } from '../../map/item.ts'
import { isSubkey, userKeyOf, parseSubkey, sumByTag, emptyCountsByTag } from './subkeys.ts'
import type { ByTag } from './subkeys.ts'
import { DATABASES } from './databases.ts'

/** The number of actors whose latest change of a key is tracked. The least recent is evicted. */
const WRITERS_MAX = 16

/**
 * Per-collection bookkeeping. It is a class because V8 stores all fields of an instance inline. An
 * object literal with a spread takes several times the memory.
 */
class KeySubkeys {
  /** 1 if the key has a TTL subkey of data format 1 (type tag `t`), and otherwise 0. */
  t = 0
  /**
   * The subkeys of the elements that a counter reset may hide: each has a tombstone beside other
   * items. A read removes an element from this set if it proves to be visible.
   */
  declare doubtful?: Set<string>
  /** A lower bound of the expiry times of all fields and members, in wall-clock milliseconds. */
  endsFrom = Infinity
  /** The subkey of the element that the last emptiness check found visible. It may be stale. */
  declare shown?: string
  /**
   * The subkey after which the delete of a large collection resumes in the next commit. It is only
   * a hint: earlier elements were deleted, but may have been written again.
   */
  declare cleared?: string | undefined
  /**
   * Each actor's latest write to the key's elements or TTL, from which version tokens are built.
   * Removals from before the daemon started are not included.
   */
  latest: (Dot & { ms: number })[]

  constructor({ actor, counter, ms }: Item) {
    this.latest = [{ actor, counter, ms }]
  }
}

/** A collection's bookkeeping, with its number of stored elements of each type. */
export type SubkeyCounts = KeySubkeys & ByTag

export class SubkeyCountIndex {
  readonly #keys = new Map<string, SubkeyCounts>()
  /** The total over all keys: one subkey per stored element, and one per data format 1 TTL. */
  #subkeys = 0
  /**
   * The number of user keys that begin with the reserved prefix `00 FF`, which old releases
   * allowed. Such keys can sort between subkeys. Keys of Redis databases 1 to 15 are not counted,
   * because they sort before all subkeys.
   */
  #lookalikes = 0

  /** The number of user keys that have subkeys. */
  get keys(): number {
    return this.#keys.size
  }

  get subkeys(): number {
    return this.#subkeys
  }

  get hasKeysWithSubkeyPrefix(): boolean {
    return this.#lookalikes > 0
  }

  names(): Iterable<string> {
    return this.#keys.keys()
  }

  /** The element counts of a user key; undefined if the key has no subkeys. */
  of(key: string): Readonly<SubkeyCounts> | undefined {
    return this.#keys.get(key)
  }

  /**
   * Updates the counts for an added item, which must not be a tombstone. Returns the user key if
   * this item gives that key its first counted subkey.
   */
  add(item: Item, isFirst: boolean): string | undefined {
    if (!isSubkey(item.key)) return undefined
    const subkey = parseSubkey(item.key)
    if (subkey === undefined) {
      if (isFirst && !item.key.startsWith(DATABASES)) this.#lookalikes++
      return undefined
    }
    if (subkey.tag === 'e') return undefined
    const known = this.#keys.get(subkey.key)
    if (known !== undefined) recordLatestChange(known, item, item.ms)
    const counts = known ?? Object.assign(new KeySubkeys(item), emptyCountsByTag())
    if (isFirst) {
      counts[subkey.tag]++
      this.#subkeys++
    }
    if (subkey.tag !== 't' && item.expiry !== 0) {
      counts.endsFrom = Math.min(counts.endsFrom, item.expiry)
    }
    if (known !== undefined) return undefined
    this.#keys.set(subkey.key, counts)
    return subkey.key
  }

  /**
   * Updates the counts for a removed item, which must not be a tombstone. Returns the user key if
   * that key has no counted subkeys left.
   */
  remove(item: Item, isLast: boolean): string | undefined {
    if (!isSubkey(item.key)) return undefined
    const subkey = parseSubkey(item.key)
    if (subkey === undefined) {
      if (isLast && !item.key.startsWith(DATABASES)) this.#lookalikes--
      return undefined
    }
    if (!isLast || subkey.tag === 'e') return undefined
    const counts = this.#keys.get(subkey.key)!
    counts[subkey.tag]--
    this.#subkeys--
    if (sumByTag(counts) + counts.t > 0) return undefined
    this.#keys.delete(subkey.key)
    return subkey.key
  }

  /** Records a delete or a counter reset of an element as a write to its collection. */
  removedBy(mutation: Dot, name: string, wallMs: number): void {
    const counts = isSubkey(name) ? this.#keys.get(userKeyOf(name)) : undefined
    if (counts !== undefined) recordLatestChange(counts, mutation, wallMs)
  }

  /**
   * Records whether an element has a tombstone beside other items. A read must merge those items to
   * learn whether the element is visible.
   */
  setMayBeCancelled(name: string, isDoubtful: boolean): void {
    const counts = this.#keys.get(userKeyOf(name))
    if (counts === undefined) return
    if (isDoubtful) (counts.doubtful ??= new Set()).add(name)
    else counts.doubtful?.delete(name)
  }

  saveDeleteCursor(key: string, name: string | undefined): void {
    const counts = this.#keys.get(key)
    if (counts !== undefined) counts.cleared = name
  }

  /** Remembers a visible element, so that the next check for emptiness can start there. */
  cacheVisibleSubkey(key: string, name: string): void {
    const counts = this.#keys.get(key)
    if (counts !== undefined) counts.shown = name
  }

  /**
   * Stores the recomputed earliest expiry of a key's elements. The old value becomes too low when
   * the element that expires first is removed or gets another expiry.
   */
  setEarliestExpiry(key: string, moment: number): void {
    const counts = this.#keys.get(key)
    if (counts !== undefined) counts.endsFrom = moment
  }
}

function recordLatestChange(counts: SubkeyCounts, { actor, counter }: Dot, ms: number): void {
  const known = counts.latest.find((one) => one.actor === actor)
  if (known === undefined) {
    const all = counts.latest.concat({ actor, counter, ms })
    counts.latest = all.sort((a, b) => b.ms - a.ms).slice(0, WRITERS_MAX)
  } else if (counter > known.counter) {
    known.counter = counter
    known.ms = ms
  }
}
