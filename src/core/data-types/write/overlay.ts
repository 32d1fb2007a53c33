/**
 * A write transaction's view of the map, in three layers: its own mutations, the pending commit,
 * and the committed replica.
 *
 * The view never modifies the lower two layers, so a rejected write leaves no trace.
 */
import { CountChanges } from '../../expiry/generation.ts'
import type { CountChange } from '../../expiry/generation.ts'
import type { Change } from '../../map/change.ts'
import type { OrderVerdict } from '../../order/watermarks.ts'
import { compareWinnerFirst } from '../../map/item.ts'
import type { Dot, Format, Item } from '../../map/item.ts'
import type { Replica } from '../../map/replica.ts'
import { ChangedSubkeys, subkeyPrefix, isSubkey, isExpiryRecordName } from '../keys/subkeys.ts'
import type { Tag } from '../keys/subkeys.ts'
import type { EmptyCollections, MapView } from '../keys/map-view.ts'
import { PART_TAGS } from '../../../api/data-types.ts'

/**
 * One write, identified by one dot. It removes the items `gone` from the internal key `name`, and
 * adds `item`. A delete has no `item`.
 */
export interface Mutation {
  name: string
  dot: Dot
  item: Item | undefined
  gone: readonly Item[]
  isIncrement: boolean
}

const NONE: readonly Item[] = []

export class Overlay implements MapView {
  readonly format: Format
  readonly empty: EmptyCollections = {}
  readonly #change: Change
  readonly #mutations: Mutation[] = []
  /** The current siblings under each internal key that this transaction has changed. */
  readonly #subkeys = new Map<string, readonly Item[]>()
  readonly #names = new ChangedSubkeys()
  readonly #counts = new CountChanges()
  /**
   * A one-entry cache: a write reads the same internal key several times in a row, and index
   * lookups are slow.
   */
  #lastLookup: { name: string; items: readonly Item[] } | undefined
  #hasKinds = false

  constructor(change: Change) {
    this.#change = change
    this.format = change.format
  }

  /** Whether this view shows the writes of other daemons atomically and in order. */
  get order(): OrderVerdict {
    return this.#change.watermarks.verdict
  }

  /** The mutations so far, in the order of their dots. */
  get mutations(): readonly Mutation[] {
    return this.#mutations
  }

  get committed(): Replica {
    return this.#change.replica
  }

  /** Whether the map may contain anything other than plain strings. */
  get hasKinds(): boolean {
    return this.#hasKinds || this.#change.subkeys.hasKinds
  }

  siblings(name: string): readonly Item[] {
    const changed = this.#subkeys.get(name)
    if (changed !== undefined) return changed
    // Fast path: every write checks its key for a TTL or collection elements, and a map with only
    // plain strings has no such internal keys.
    if (isSubkey(name) && !this.#change.subkeys.hasKinds) return NONE
    if (this.#lastLookup?.name !== name) {
      this.#lastLookup = { name, items: this.#change.siblings(name) }
    }
    return this.#lastLookup.items
  }

  /** The item of a dot, as it was before this transaction. */
  held({ actor, counter }: Dot): Item | undefined {
    return this.#change.held(actor, counter)
  }

  /** An alias of `subkeys`, kept for library users: releases up to 0.4.0 had this name. */
  cells(key: string, tag: Tag, after?: string): Generator<string> {
    return this.subkeys(key, tag, after)
  }

  *subkeys(key: string, tag: Tag, after = ''): Generator<string> {
    const change = this.#change
    // The pending commit also lists elements that an earlier write in it has deleted. If this
    // transaction has recreated such an element, the second loop must not yield it again.
    const yielded = new Set<string>()
    if (change.subkeys.hasKinds) {
      for (const name of change.subkeys.names(key, tag, after)) {
        if (this.#subkeys.has(name)) yielded.add(name)
        yield name
      }
    }
    if (this.#subkeys.size === 0) return
    for (const name of this.#names.namesWithPrefix(subkeyPrefix(key, tag))) {
      if (name > after && !yielded.has(name) && change.siblings(name).length === 0) yield name
    }
  }

  /** The internal keys of the key's elements of type `tag` that may have uncommitted changes. */
  changed(key: string, tag: Tag): readonly ReadonlySet<string>[] {
    // Do not merge the two sets: this runs for every added element, and a commit can add very many.
    return [
      this.#change.subkeys.changed(key, tag),
      this.#names.namesWithPrefix(subkeyPrefix(key, tag)),
    ]
  }

  /** The same internal keys as `changed` returns, as append-only logs in write order. */
  logs(key: string, tag: Tag): readonly (readonly string[])[] {
    const prefix = subkeyPrefix(key, tag)
    return [this.#change.subkeys.log(prefix), this.#names.changeLogFor(prefix)].filter(
      (log) => log !== undefined,
    )
  }

  /** The uncommitted changes to the key's element counts, by key generation id. */
  countChanges(key: string): readonly (ReadonlyMap<string, CountChange> | undefined)[] {
    return [this.#change.subkeys.counts.of(key), this.#counts.of(key)]
  }

  /** Iterates all internal keys that may have uncommitted changes. */
  *namesChanged(): Generator<string> {
    const { added, removed } = this.#change
    for (const { key } of added) yield key
    for (const { key } of removed) if (!isExpiryRecordName(key)) yield key
    yield* this.#subkeys.keys()
  }

  /** Appends a mutation. Call `setSiblings` after the last mutation of an internal key. */
  protected append(mutation: Mutation): void {
    this.#mutations.push(mutation)
    const { item, gone } = mutation
    for (const one of gone) this.#counts.count(one, -1)
    if (item === undefined) return
    this.#counts.count(item, 1)
    if (item.hasCounts) this.#hasKinds = true
  }

  protected setSiblings(name: string, items: readonly Item[]): void {
    this.#subkeys.set(name, items.length > 1 ? items.toSorted(compareWinnerFirst) : items)
    if (!isSubkey(name)) return
    this.#hasKinds = true
    this.#names.add(name)
    this.#invalidateEmptyCollectionCache(name)
  }

  /**
   * Undoes all but the first `keptCount` mutations. Each undo is appended to the logs of changed
   * keys, so that the rank indexes, which replay those logs, stay consistent.
   */
  protected truncate(count: number): void {
    for (const { name, item, gone } of this.#mutations.splice(count).reverse()) {
      if (item !== undefined) this.#counts.count(item, -1)
      for (const one of gone) this.#counts.count(one, 1)
      const others = this.siblings(name).filter((one) => one !== item && !gone.includes(one))
      this.setSiblings(name, others.concat(gone))
    }
  }

  /**
   * Invalidates the cache of empty collections: a change to an element or to the key's TTL can make
   * a collection visible.
   */
  #invalidateEmptyCollectionCache(name: string): void {
    const { empty } = this
    for (const tag of PART_TAGS) {
      const prefix = empty[tag]
      if (prefix === undefined) continue
      const ofKey = prefix.slice(0, -tag.length)
      const isTtl = name === `${ofKey}t` || name.startsWith(`${ofKey}e`)
      if (isTtl || name.startsWith(prefix)) empty[tag] = undefined
    }
  }
}
