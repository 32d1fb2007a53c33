/**
 * A collection is lone if it is its key's only one, and has no TTL, concurrent values or tombstones.
 * Its `KeyIncarnation` then follows from its counts in `SubkeyCountIndex`, but for three fields. So
 * those are kept with the counts, and such a collection takes one object. A read makes a temporary
 * entry in constant time.
 *
 * Invariant: the counts of a lone collection do not change. A commit takes its entry out first.
 */
import { PART_TAGS } from '../../../api/data-types.ts'
import { NEVER } from '../../items/item.ts'
import type { SubkeyCountIndex } from '../keys/subkey-counts.ts'
import { bytesWithElements, ElementStats, KeyIncarnation } from './key-incarnation-entry.ts'

export class LoneCollections {
  size = 0
  /** The total length of their keys. */
  keyBytes = 0
  readonly #counts: SubkeyCountIndex
  /** A one-entry cache, because a command asks for its key several times. */
  #lastFound: KeyIncarnation | undefined

  constructor(counts: SubkeyCountIndex) {
    this.#counts = counts
  }

  has(key: string): boolean {
    return this.size > 0 && this.#counts.of(key)?.loneIncarnationId !== undefined
  }

  /** A temporary entry for the lone collection of a key, if it has one. Do not change it. */
  find(key: string): KeyIncarnation | undefined {
    if (this.#lastFound?.key !== key) this.#lastFound = this.#createEntry(key)
    return this.#lastFound
  }

  #createEntry(key: string): KeyIncarnation | undefined {
    const counts = this.size === 0 ? undefined : this.#counts.of(key)
    if (counts?.loneIncarnationId === undefined) return undefined
    const subkeys = new ElementStats()
    for (const tag of PART_TAGS) subkeys.format2ByType[tag] = counts[tag]
    subkeys.itemCount = subkeys.atLatest = subkeys.format2Count
    subkeys.latest = NEVER
    subkeys.bytes = counts.loneElementBytes
    subkeys.lastWrittenAt = counts.loneWrittenAt
    const entry = new KeyIncarnation(key, counts.loneIncarnationId)
    entry.subkeys = subkeys
    entry.valueCount = subkeys.itemCount
    entry.bytes = bytesWithElements(subkeys)
    return entry
  }

  *all(): Generator<KeyIncarnation, undefined> {
    for (const key of this.#counts.userKeys()) {
      const entry = this.find(key)
      if (entry !== undefined) yield entry
    }
  }

  /** Adds the only collection of a key, if `find` can restore its entry. */
  tryAdd({ key, id, subkeys, records, valueCount }: KeyIncarnation): boolean {
    const counts = this.#counts.of(key)
    if (counts === undefined || subkeys === undefined || records > 0) return false
    const isLone =
      subkeys.format1Count + subkeys.tombstoneCount === 0 &&
      subkeys.itemCount === valueCount &&
      subkeys.latest === NEVER &&
      subkeys.atLatest === valueCount &&
      PART_TAGS.every((tag) => subkeys.format2ByType[tag] === counts[tag])
    if (!isLone) return false
    this.#counts.setLoneIncarnation(key, id, subkeys.bytes, subkeys.lastWrittenAt)
    this.size++
    this.keyBytes += key.length
    return true
  }

  /** Like `find`, and the collection is no longer lone. */
  take(key: string): KeyIncarnation | undefined {
    const entry = this.#createEntry(key)
    if (entry === undefined) return undefined
    this.#lastFound = undefined
    this.#counts.setLoneIncarnation(key, undefined)
    this.size--
    this.keyBytes -= key.length
    return entry
  }
}
