/**
 * A snapshot of the map, for snapshot isolation. It is copy-on-write: before a commit first changes
 * an internal key, the snapshot saves that key's items. Reads use the saved items as an overlay on
 * the replica, as they do with an uncommitted write.
 */
import { isOrderedPartTag } from '../../../api/data-types.ts'
import type { PartTag } from '../../../api/data-types.ts'
import { keyIncarnationsWithElements } from '../incarnations/item-expiry.ts'
import { ElementCountChanges, keyIncarnationIdOf } from '../incarnations/key-incarnation.ts'
import { estimateItemBytes } from '../../items/item.ts'
import type { Item } from '../../items/item.ts'
import type { ItemChanges, Replica } from '../../map/replica.ts'
import { ChangedSubkeys, subkeyPrefix, parseSubkey } from '../keys/subkeys.ts'
import type { SubkeyTag } from '../keys/subkeys.ts'
import { DATABASES_PREFIX } from '../keys/databases.ts'
import { findSubkeys, createCommittedView } from '../keys/map-view.ts'
import type { MapView } from '../keys/map-view.ts'
import { storedKeysIn, mergeSortedKeys, countVisibleElements } from '../keys/user-keys.ts'
import type { UserKeyRange } from '../keys/user-keys.ts'
import { getRankIndex } from './rank-access.ts'
import { visibleElements, readMergedValue } from './reading.ts'

/** The estimated memory overhead of saving one internal key, besides its bytes and its items. */
const SAVED_ENTRY_BYTES = 300

export class SnapshotView implements MapView {
  readonly committed: Replica
  readonly hasKinds: boolean
  /** The estimated memory that the snapshot retains. */
  bytes = 0
  readonly #onlyKey: string | undefined
  readonly #savedSiblings = new Map<string, readonly Item[]>()
  readonly #changedSubkeys = new ChangedSubkeys()
  readonly #elementCountChanges = new ElementCountChanges()
  /** For each key changed since the snapshot, its old deadlines by key incarnation id. */
  readonly #savedDeadlines = new Map<string, Map<string, number>>()
  readonly #keysBeingDeleted: readonly string[]
  #sortedKeys: string[] = []
  #unsortedKeys: string[] = []

  /** If `onlyKey` is given, the snapshot covers only that key, and no other key may be read. */
  constructor(replica: Replica, onlyKey?: string) {
    this.committed = replica
    this.hasKinds = replica.hasKinds
    this.#onlyKey = onlyKey
    this.#keysBeingDeleted = replica.keysBeingDeleted
  }

  /** Saves the items that a change will modify. Must be called before each `Change.apply`. */
  copyBeforeWrite({ added, removed }: ItemChanges): void {
    for (const item of removed) this.#saveSiblings(item, 1)
    for (const item of added) this.#saveSiblings(item, -1)
  }

  /**
   * Saves the current items under `item`'s internal key, so that the snapshot can still read them
   * after the commit. Only the first call for an internal key saves anything.
   *
   * `countCorrection` undoes the commit's effect on the element counts: 1 if the commit removes
   * `item`, and -1 if the commit adds it.
   */
  #saveSiblings(item: Item, countCorrection: 1 | -1): void {
    const { key: name } = item
    const key = parseSubkey(name)?.key ?? name
    if (key !== (this.#onlyKey ?? key)) return
    this.#elementCountChanges.recordItemChange(item, countCorrection)
    if (this.#savedSiblings.has(name)) return
    if (!this.#savedDeadlines.has(key)) {
      this.#savedDeadlines.set(key, keyIncarnationDeadlines(this.committed, key))
      this.#unsortedKeys.push(key)
    }
    const items = this.committed.findCondensedSiblings(name)
    this.#savedSiblings.set(name, items)
    this.#changedSubkeys.add(name)
    this.bytes += items.reduce(
      (sum, one) => sum + estimateItemBytes(one),
      SAVED_ENTRY_BYTES + name.length,
    )
  }

  /** Whether the key may have changed since the snapshot. */
  hasChanged(key: string): boolean {
    return this.#savedDeadlines.has(key)
  }

  /** A snapshot is only read, so it saves a large counter in condensed form. */
  siblings(internalKey: string): readonly Item[] {
    return this.condensedSiblings(internalKey)
  }

  condensedSiblings(internalKey: string): readonly Item[] {
    return this.#savedSiblings.get(internalKey) ?? this.committed.condensedSiblings(internalKey)
  }

  subkeys(key: string, tag: SubkeyTag, after?: string): Iterable<string> {
    return findSubkeys(this, { key, tag, after }, () => true)
  }

  /** The subkeys of `key` with this type tag that were modified after the snapshot was taken. */
  changed(key: string, tag: SubkeyTag): readonly ReadonlySet<string>[] {
    return [this.#changedSubkeys.withPrefix(subkeyPrefix(key, tag))]
  }

  /**
   * The collection's subkeys that were modified after the snapshot was taken, in the order of their
   * first modification. Returns them as a single log, or no log if there are none.
   */
  logs(key: string, tag: SubkeyTag): readonly (readonly string[])[] {
    const log = this.#changedSubkeys.changeLogFor(subkeyPrefix(key, tag))
    return log === undefined ? [] : [log]
  }

  /** What must be added to the key's current element counts to get those of the snapshot. */
  countChanges(key: string): ReturnType<MapView['countChanges']> {
    return [this.#elementCountChanges.forKey(key)]
  }

  hidesElementsOf(key: string): boolean {
    return this.#keysBeingDeleted.includes(key)
  }

  pastDeadlines(key: string): ReadonlyMap<string, number> | undefined {
    return this.#savedDeadlines.get(key)
  }

  /**
   * The size of a collection in the snapshot: the current size, corrected for the elements modified
   * since. A TTL change can also hide or reveal unmodified elements; then all are counted afresh.
   */
  countElements(key: string, tag: PartTag, wallMs: number): number {
    if (this.hidesElementsOf(key)) return 0
    if (isOrderedPartTag(tag)) return getRankIndex(this, key, tag, wallMs).size
    const currentView = createCommittedView(this.committed)
    const savedDeadlines = this.#savedDeadlines.get(key)
    const hasExpiryChanged = keyIncarnationsWithElements(currentView, key).some(
      ({ id, deadline }) => deadline > wallMs !== (savedDeadlines?.get(id) ?? deadline) > wallMs,
    )
    let size = 0
    if (hasExpiryChanged || this.logs(key, 't').length > 0) {
      for (const _ of visibleElements(this, key, tag, wallMs)) size++
      return size
    }
    for (const name of this.#changedSubkeys.withPrefix(subkeyPrefix(key, tag))) {
      if (readMergedValue(this, key, name, wallMs) !== undefined) size++
      if (readMergedValue(currentView, key, name, wallMs) !== undefined) size--
    }
    return size + countVisibleElements(this.committed, key, tag, wallMs)
  }

  /** The keys in a key range that may exist in the snapshot: those stored now or changed since. */
  keysIn(range: UserKeyRange, isReverse: boolean): Iterable<string> {
    const storedKeys = storedKeysIn(this.committed, range, isReverse)
    return mergeSortedKeys(storedKeys, this.#changedKeysIn(range, isReverse), isReverse)
  }

  *#changedKeysIn(
    { prefix, from, before }: UserKeyRange,
    isReverse: boolean,
  ): Generator<string, undefined> {
    if (this.#unsortedKeys.length > 0) {
      this.#sortedKeys = this.#sortedKeys.concat(this.#unsortedKeys).sort()
      this.#unsortedKeys = []
    }
    const keys = this.#sortedKeys
    const first = Math.max(countBelow(keys, prefix), countBelow(keys, from))
    // Each character of a key is one byte, so `\u0100` sorts after every key with the prefix.
    const end = Math.min(countBelow(keys, `${prefix}\u0100`), countBelow(keys, before))
    for (let at = 0; at < end - first; at++) {
      const key = keys[isReverse ? end - 1 - at : first + at]!
      if (prefix.startsWith(DATABASES_PREFIX) || !key.startsWith(DATABASES_PREFIX)) yield key
    }
    return undefined
  }
}

/** The deadline of each key incarnation (one lifetime of a key) that has stored items, by id. */
function keyIncarnationDeadlines(replica: Replica, key: string): Map<string, number> {
  const { incarnations } = replica
  const ofStrings = replica
    .findCondensedSiblings(key)
    .map((item) => incarnations.get(key, keyIncarnationIdOf(item)))
  const deadlines = new Map<string, number>()
  for (const one of [...ofStrings, ...incarnations.listWithElements(key)]) {
    if (one !== undefined && one.valueCount + one.records > 0) deadlines.set(one.id, one.deadline)
  }
  return deadlines
}

function countBelow(sorted: readonly string[], bound: string): number {
  let [low, high] = [0, sorted.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (sorted[middle]! < bound) low = middle + 1
    else high = middle
  }
  return low
}
