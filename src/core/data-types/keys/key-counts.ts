/**
 * Counts the visible keys of each database at any time, in O(log n): the stored keys, minus the
 * expired ones. `read/key-expiry.ts` keeps each key's expiry time up to date.
 *
 * Invariant: after a commit, a key is in its database's expiry index exactly if it has stored items
 * and a finite expiry time. So a string without a TTL costs nothing.
 *
 * For a string or counter with a single item, the index saves memory by reusing an existing object
 * as its entry: the item if its TTL cannot be changed, and otherwise its `KeyGeneration`.
 */
import { compareText } from '../../dots/bytes.ts'
import { KIND_REGISTER, NEVER } from '../../map/item.ts'
import type { Item } from '../../map/item.ts'
import { RangeIndex } from '../../map/range-index.ts'
import { isSubkey, isNonStringItem, userKeyOf } from './subkeys.ts'
import { DATABASE_COUNT, databaseOf } from './databases.ts'
import { KeyRanks } from './key-ranks.ts'

/** The average TTL is exact up to this many keys, and is sampled at even intervals above that. */
const SAMPLES_MAX = 100
/** The maximum number of expired keys that a range count scans, which takes a few milliseconds. */
const ENDED_MAX = 50_000
/** A pseudo-database for keys with the reserved prefix `00 FF` that are in no Redis database. */
const RESERVED = DATABASE_COUNT

interface End {
  readonly key: string
  /** Wall-clock milliseconds. */
  readonly expiry: number
}

function compare(a: End, b: End): number {
  return a.expiry - b.expiry || compareText(a.key, b.key)
}

function databaseSlotOf(key: string): number {
  if (!isSubkey(key)) return 0
  const database = databaseOf(key)
  return database > 0 && database < DATABASE_COUNT ? database : RESERVED
}

export class KeyCounts {
  /** Keys whose expiry time may have changed in this commit, and must be recomputed. */
  readonly touched = new Set<string>()
  readonly ranks = new KeyRanks()
  readonly #heldInAll: () => number
  readonly #generationOf: (item: Item) => End | undefined
  /** The number of keys with stored items in each database, except database 0. */
  readonly #held = Array.from({ length: RESERVED + 1 }, () => 0)
  /**
   * The entries allocated for the expiry indexes. Reused items and key generations are not here.
   */
  readonly #byKey = new Map<string, End>()
  /** For each database, its keys ordered by expiry time. */
  readonly #ends: (RangeIndex<End> | undefined)[] = []

  constructor(heldInAll: () => number, generationOf: (item: Item) => End | undefined) {
    this.#generationOf = generationOf
    this.#heldInAll = heldInAll
  }

  /**
   * Updates the number of stored keys after an item was added or removed, and marks the item's key
   * dirty if its expiry time may have changed.
   */
  count(item: Item, keys: number): void {
    const key = userKeyOf(item.key)
    const isPlain = item.kind === KIND_REGISTER && item.expiry === 0 && !isNonStringItem(item)
    if (!isPlain || (this.#byKey.size > 0 && this.#byKey.has(key))) this.touched.add(key)
    if (item.isFixed) this.#removeSingleStringEntry(item)
    if (keys !== 0 && isSubkey(key)) this.#held[databaseSlotOf(key)]! += keys
  }

  /**
   * Marks a key dirty and takes its `KeyGeneration` out of the expiry index. Call this before the
   * generation's deadline changes, because the index is sorted by that deadline.
   */
  beforeDeadlineChange(generation: End): void {
    this.touched.add(generation.key)
    this.#removeSingleStringEntry(generation)
  }

  /**
   * Sets the time at which a key expires. Pass `NEVER` for a key without a TTL or without stored
   * items. `stringItems` are the key's string and counter items.
   */
  setEnd(key: string, expiry: number, strings: readonly Item[]): void {
    let lone: End | undefined
    for (const item of strings) {
      const own = item.isFixed ? item : this.#generationOf(item)
      if (own !== undefined) this.#removeSingleStringEntry(own)
      if (strings.length === 1 && own?.expiry === expiry) lone = own
    }
    const old = this.#byKey.get(key)
    if ((old?.expiry ?? NEVER) === expiry) return
    const ends = (this.#ends[databaseSlotOf(key)] ??= new RangeIndex({ compare }))
    if (old !== undefined) ends.delete(old)
    if (expiry === NEVER || lone !== undefined) this.#byKey.delete(key)
    if (expiry === NEVER) return
    if (lone !== undefined) return void ends.insert(lone)
    const end = { key, expiry }
    this.#byKey.set(key, end)
    ends.insert(end)
  }

  /** Removes an item or a key generation that the expiry index may have reused as an entry. */
  #removeSingleStringEntry(end: End): void {
    if (end.expiry !== NEVER && !this.#byKey.has(end.key))
      this.#ends[databaseSlotOf(end.key)]?.delete(end)
  }

  /**
   * A shortcut for scans: true only if the key has expired. It does not cover a string or counter
   * with a single item, whose expiry the caller can check cheaply.
   */
  hasEnded(key: string, wallMs: number): boolean {
    return (this.#byKey.get(key)?.expiry ?? NEVER) <= wallMs
  }

  /** The number of keys in a database that exist and have not expired at `wallMs`. */
  visible(database: number, wallMs: number): number {
    const held =
      database === 0
        ? this.#held.reduce((rest, keys) => rest - keys, this.#heldInAll())
        : this.#held[database]!
    return held - this.#countExpired(database, wallMs)
  }

  /**
   * Counts the stored keys that have expired. With `range`, it scans all expired keys, because the
   * index is not ordered by key. It then returns undefined if they exceed `EXPIRED_SCAN_MAX`.
   */
  ended(
    database: number,
    wallMs: number,
    range?: { from: string; before: string },
  ): number | undefined {
    const all = this.#countExpired(database, wallMs)
    if (range === undefined || all === 0) return all
    if (all > ENDED_MAX) return undefined
    const ends = this.#ends[database]!.from()
    let found = 0
    for (let left = all; left > 0; left--) {
      const { key } = ends.take()!
      if (key >= range.from && key < range.before) found++
    }
    return found
  }

  /** How many visible keys have a TTL. */
  expiring(database: number, wallMs: number): number {
    return (this.#ends[database]?.size ?? 0) - this.#countExpired(database, wallMs)
  }

  /** The key at index `rank` among the unexpired keys that have a TTL, sorted by expiry time. */
  expiringAt(database: number, wallMs: number, rank: number): End | undefined {
    return this.#ends[database]?.at(this.#countExpired(database, wallMs) + rank)
  }

  /** The average TTL in milliseconds; 0 if no key has one. */
  averageTtl(database: number, wallMs: number): number {
    const keys = this.expiring(database, wallMs)
    const samples = Math.min(keys, SAMPLES_MAX)
    let average = 0
    for (let at = 0; at < samples; at++) {
      const rank = Math.floor(((at + 0.5) * keys) / samples)
      average += (this.expiringAt(database, wallMs, rank)!.expiry - wallMs) / samples
    }
    return average
  }

  #countExpired(database: number, wallMs: number): number {
    return this.#ends[database]?.rank(({ expiry }) => (expiry <= wallMs ? -1 : 1)) ?? 0
  }
}
