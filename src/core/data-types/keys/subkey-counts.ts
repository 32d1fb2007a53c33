/**
 * Counts the subkeys (internal keys, see `subkeys.ts`) of each user-visible key. So a key with a
 * million members counts as one key, and its size is known without reading the members.
 *
 * Invariant: a key has an entry exactly if an element or a format 1 TTL is stored for it. A string
 * or counter value does not count, nor does a record written by EXPIRE or PERSIST.
 */
import type { Dot, Item } from '../../map/item.ts'
import { isSubkey, userKeyOf, parseSubkey, sumByTag, emptyCountsByTag } from './subkeys.ts'
import type { ByTag } from './subkeys.ts'
import { DATABASES } from './databases.ts'

/** The number of actors whose latest change of a key is tracked. The least recent is evicted. */
const WRITERS_MAX = 16

/**
 * A class, because V8 stores all fields of an instance inline. An object literal with a spread
 * takes several times the memory.
 */
class KeySubkeys {
  t = 0
  /**
   * The fields or members that hold both a tombstone and other items, and so may have no visible
   * value. A read that finds one still visible removes it from this set.
   */
  declare doubtful?: Set<string>
  /** A lower bound of the expiry times of all fields and members, in wall-clock milliseconds. */
  endsFrom = Infinity
  /** The internal key of the visible element that was found last. A hint that may be stale. */
  declare shown?: string
  /**
   * Where an interrupted delete of a large collection resumes. The elements before this internal
   * key probably hold only tombstones.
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

/** A key's number of stored elements of each collection type, and of format 1 TTLs (`t`). */
export type SubkeyCounts = KeySubkeys & ByTag

export class SubkeyCountIndex {
  readonly #keys = new Map<string, SubkeyCounts>()
  /** The total number of stored collection elements and format 1 TTLs, over all keys. */
  #subkeys = 0
  /**
   * The number of ordinary keys whose names begin with the subkey prefix (`00 FF`). Keys of Redis
   * databases other than 0 have that prefix too, but do not count: they sort before all subkeys.
   */
  #lookalikes = 0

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

  of(key: string): Readonly<SubkeyCounts> | undefined {
    return this.#keys.get(key)
  }

  /**
   * Counts an added item. `isFirst`: it is the first item of its subkey. Returns the key if this is
   * the key's first subkey.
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
   * Counts a removed item. `isLast`: it was the last item of its subkey. Returns the key if this was
   * the key's last subkey.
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

  /** Records a delete or a counter reset of the element `name` as a write to its collection. */
  removedBy(mutation: Dot, name: string, wallMs: number): void {
    const counts = isSubkey(name) ? this.#keys.get(userKeyOf(name)) : undefined
    if (counts !== undefined) recordLatestChange(counts, mutation, wallMs)
  }

  /** Records whether a changed subkey now has both a tombstone and other items. */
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

  /** Caches a visible subkey, so that the next search of the key can start there. */
  cacheVisibleSubkey(key: string, name: string): void {
    const counts = this.#keys.get(key)
    if (counts !== undefined) counts.shown = name
  }

  /**
   * Updates the key's cached earliest expiry (`endsFrom`), which goes stale when the item that
   * expires first is removed or gets another expiry.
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
