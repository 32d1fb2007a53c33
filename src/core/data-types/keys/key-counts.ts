/**
 * Counts the visible keys of each database at any time, in O(log n): the stored keys, minus the
 * expired ones. `read/key-expiry.ts` keeps each key's expiry time up to date.
 *
 * Invariant: after a commit, a key is in its database's expiry index exactly if it has stored items
 * and a finite expiry time. So a string without a TTL costs nothing.
 *
 * A key can also reappear, when a tombstone expires. So the expiry times hold only between two such
 * moments, and each read first calls `moveClock`.
 *
 * For a string or counter with a single item, the index saves memory by finding its entry through
 * the item. The entry has the item's expiry if its TTL cannot be changed, and is otherwise its
 * `KeyIncarnation`.
 */
import { compareBinaryStrings } from '../../dots/bytes.ts'
import { KIND_COUNTER, KIND_REGISTER, NEVER } from '../../items/item.ts'
import type { Item } from '../../items/item.ts'
import { isTombstone } from '../counter/item-state.ts'
import { RangeIndex } from '../../items/range-index.ts'
import { isSubkey, userKeyOf } from './subkeys.ts'
import { DATABASE_COUNT, databaseOf } from './databases.ts'
import { KeyRangeCountIndex } from './key-range-count-index.ts'

/** The average TTL is exact up to this many keys, and is sampled at even intervals above that. */
const TTL_SAMPLES_MAX = 100
/** The maximum number of expired keys that a range count scans, which takes a few milliseconds. */
const EXPIRED_SCAN_MAX = 50_000
/**
 * An extra database number for user keys that begin with the reserved bytes `00 FF`, but belong to
 * none of the databases 1 to 15. Redis clients do not see such keys, so they are counted
 * separately.
 */
const HIDDEN_DATABASE = DATABASE_COUNT

interface KeyExpiry {
  readonly key: string
  /** Wall-clock milliseconds. */
  readonly expiry: number
}

function compareByExpiryThenKey(a: KeyExpiry, b: KeyExpiry): number {
  return a.expiry - b.expiry || compareBinaryStrings(a.key, b.key)
}

function databaseIndexOf(key: string): number {
  if (!isSubkey(key)) return 0
  const database = databaseOf(key)
  return database > 0 && database < DATABASE_COUNT ? database : HIDDEN_DATABASE
}

/** If such an item has a TTL in data format 2, its `KeyIncarnation` marks the key dirty. */
function isStringOrLiveCounter(item: Item): boolean {
  if (!item.hasCounts) return item.kind === KIND_REGISTER
  return item.kind === KIND_COUNTER && item.incarnation !== undefined && !isTombstone(item)
}

export class KeyCounts {
  /** Keys whose expiry time may have changed in this commit, and must be recomputed. */
  readonly dirtyKeys = new Set<string>()
  /** The keys that have stored values of several types, expired or not. Such a key is dirty when it gains or loses one. */
  readonly mixedTypeKeys = new Set<string>()
  /** Recomputes the expiry times that do not hold at `wallMs`. Set by the first `updateKeyIndexes`. */
  moveClock: ((wallMs: number) => void) | undefined
  readonly rangeCounts = new KeyRangeCountIndex()
  readonly #totalStoredKeyCount: () => number
  readonly #incarnationOf: (item: Item) => KeyExpiry | undefined
  /**
   * The number of stored keys, indexed by database. Database 0 is not tracked here: its count is
   * `#totalStoredKeyCount()` minus all these counts.
   */
  readonly #storedKeyCounts = Array.from({ length: HIDDEN_DATABASE + 1 }, () => 0)
  /**
   * The entries of `#expiryIndexes`, by key. Omits those that are found through the key's item (see
   * the file header).
   */
  readonly #expiryByKey = new Map<string, KeyExpiry>()
  /** For each database, its keys ordered by expiry time. */
  readonly #expiryIndexes: (RangeIndex<KeyExpiry> | undefined)[] = []

  constructor(
    totalStoredKeyCount: () => number,
    incarnationOf: (item: Item) => KeyExpiry | undefined,
  ) {
    this.#incarnationOf = incarnationOf
    this.#totalStoredKeyCount = totalStoredKeyCount
  }

  /**
   * Updates the number of stored keys after an item was added or removed, and marks the item's key
   * dirty if its expiry time may have changed.
   */
  recordItemChange(item: Item, keyCountDelta: number): void {
    const key = userKeyOf(item.key)
    const isPlain = key === item.key && item.expiry === 0 && isStringOrLiveCounter(item)
    if (!isPlain || (this.#expiryByKey.size > 0 && this.#expiryByKey.has(key)))
      this.dirtyKeys.add(key)
    if (item.isFixed) this.#removeFromExpiryIndex(item)
    if (keyCountDelta !== 0 && isSubkey(key))
      this.#storedKeyCounts[databaseIndexOf(key)]! += keyCountDelta
  }

  /**
   * Marks a key dirty and takes its `KeyIncarnation` out of the expiry index. Call this before the
   * incarnation's deadline changes, because the index is sorted by that deadline.
   */
  invalidateCachedExpiry(incarnation: KeyExpiry): void {
    this.dirtyKeys.add(incarnation.key)
    this.#removeFromExpiryIndex(incarnation)
  }

  /**
   * Updates a key's entry in `#expiryIndexes`. `NEVER` removes the entry: pass it if the key has no
   * TTL, or is no longer stored.
   *
   * `stringItems` are the key's string and counter items. If there is just one, the entry is found
   * through that item, which saves memory.
   */
  setKeyExpiry(key: string, expiry: number, stringItems: readonly Item[]): void {
    let reusedEntry: KeyExpiry | undefined
    for (const item of stringItems) {
      // Not the item itself, which would keep its slab in memory.
      const itemEntry = item.isFixed ? { key, expiry: item.expiry } : this.#incarnationOf(item)
      if (itemEntry !== undefined) this.#removeFromExpiryIndex(itemEntry)
      if (stringItems.length === 1 && itemEntry?.expiry === expiry) reusedEntry = itemEntry
    }
    const old = this.#expiryByKey.get(key)
    if ((old?.expiry ?? NEVER) === expiry) return
    const expiryIndex = (this.#expiryIndexes[databaseIndexOf(key)] ??= new RangeIndex({
      compare: compareByExpiryThenKey,
    }))
    if (old !== undefined) expiryIndex.delete(old)
    if (expiry === NEVER || reusedEntry !== undefined) this.#expiryByKey.delete(key)
    if (expiry === NEVER) return
    if (reusedEntry !== undefined) return void expiryIndex.insert(reusedEntry)
    const entry = { key, expiry }
    this.#expiryByKey.set(key, entry)
    expiryIndex.insert(entry)
  }

  /** Removes the entry of an `Item` or a `KeyIncarnation` from the expiry index, if the index holds it. */
  #removeFromExpiryIndex(entry: KeyExpiry): void {
    if (entry.expiry !== NEVER && !this.#expiryByKey.has(entry.key))
      this.#expiryIndexes[databaseIndexOf(entry.key)]?.delete(entry)
  }

  /**
   * A fast expiry test for scans. True means that the key has expired. False is inconclusive,
   * because `#expiryByKey` omits most strings and counters that have a single item.
   */
  hasEnded(key: string, wallMs: number): boolean {
    this.moveClock?.(wallMs)
    return (this.#expiryByKey.get(key)?.expiry ?? NEVER) <= wallMs
  }

  /** The number of keys in a database that exist and have not expired at `wallMs`. */
  visible(database: number, wallMs: number): number {
    const storedCount =
      database === 0
        ? this.#storedKeyCounts.reduce((rest, keys) => rest - keys, this.#totalStoredKeyCount())
        : this.#storedKeyCounts[database]!
    return storedCount - this.#countAllExpired(database, wallMs)
  }

  /**
   * Counts the stored keys that have expired. Counting within a `range` needs a scan, because the
   * index is not ordered by key. Returns undefined if that scan would exceed `EXPIRED_SCAN_MAX`
   * keys.
   */
  countExpiredKeys(
    database: number,
    wallMs: number,
    range?: { from: string; before: string },
  ): number | undefined {
    const expiredCount = this.#countAllExpired(database, wallMs)
    if (range === undefined || expiredCount === 0) return expiredCount
    if (expiredCount > EXPIRED_SCAN_MAX) return undefined
    const cursor = this.#expiryIndexes[database]!.from()
    let found = 0
    for (let left = expiredCount; left > 0; left--) {
      const { key } = cursor.nextItem()!
      if (key >= range.from && key < range.before) found++
    }
    return found
  }

  /** How many visible keys have a TTL. */
  expiring(database: number, wallMs: number): number {
    const expiredCount = this.#countAllExpired(database, wallMs)
    return (this.#expiryIndexes[database]?.size ?? 0) - expiredCount
  }

  /** The key at index `rank` among the unexpired keys that have a TTL, sorted by expiry time. */
  expiringAt(database: number, wallMs: number, rank: number): KeyExpiry | undefined {
    const expiredCount = this.#countAllExpired(database, wallMs)
    return this.#expiryIndexes[database]?.at(expiredCount + rank)
  }

  /** The average TTL in milliseconds; 0 if no key has one. */
  averageTtl(database: number, wallMs: number): number {
    const keys = this.expiring(database, wallMs)
    const samples = Math.min(keys, TTL_SAMPLES_MAX)
    let average = 0
    for (let at = 0; at < samples; at++) {
      const rank = Math.floor(((at + 0.5) * keys) / samples)
      average += (this.expiringAt(database, wallMs, rank)!.expiry - wallMs) / samples
    }
    return average
  }

  #countAllExpired(database: number, wallMs: number): number {
    this.moveClock?.(wallMs)
    return this.#expiryIndexes[database]?.rank(({ expiry }) => (expiry <= wallMs ? -1 : 1)) ?? 0
  }
}
