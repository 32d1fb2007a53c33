/**
 * A write transaction's view of the map, in three layers: its own mutations, the pending commit,
 * and the committed replica.
 *
 * The view never modifies the lower two layers, so a rejected write leaves no trace.
 */
import { ElementCountChanges } from '../incarnations/key-incarnation.ts'
import type { ElementCountChange } from '../incarnations/key-incarnation.ts'
import type { Change } from '../../map/change.ts'
import type { OrderGuarantee } from '../../map/watermarks/watermarks.ts'
import { compareWinnerFirst } from '../../items/item.ts'
import type { Dot, Item } from '../../items/item.ts'
import { excludeItems, includesItem } from '../../items/item-identity.ts'
import { SiblingEdits } from '../../map/sibling-edits.ts'
import { invariant } from '../../base/invariant.ts'
import { SumItem } from '../counter/sum-item.ts'
import { sharesOf } from '../counter/summary.ts'
import type { CounterSummary } from '../counter/summary.ts'
import type { Replica } from '../../map/replica.ts'
import { ChangedSubkeys, subkeyPrefix, isSubkey, isExpiryRecordSubkey } from '../keys/subkeys.ts'
import type { SubkeyTag } from '../keys/subkeys.ts'
import type { EmptyCollectionCache, MapView } from '../keys/map-view.ts'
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

export class TransactionView implements MapView {
  readonly empty: EmptyCollectionCache = {}
  readonly #change: Change
  readonly #mutations: Mutation[] = []
  /**
   * The current siblings under each internal key that this transaction has changed. A counter with a
   * summary has its edits instead, including those of the pending commit.
   */
  readonly #changedSiblings = new Map<string, readonly Item[] | SiblingEdits>()
  readonly #changedSubkeys = new ChangedSubkeys()
  readonly #countChanges = new ElementCountChanges()
  /**
   * A one-entry cache: a write reads the same internal key several times in a row, and index
   * lookups are slow.
   */
  #lastLookup: { name: string; items: readonly Item[] } | undefined
  #hasNonStringTypes = false

  constructor(change: Change) {
    this.#change = change
  }

  /**
   * The state of the guarantee that other daemons' writes appear atomically and in order: `kept`
   * or `catching-up`.
   */
  get writeOrderStatus(): OrderGuarantee {
    return this.#change.watermarks.orderGuarantee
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
    return this.#hasNonStringTypes || this.#change.subkeys.hasNonStringItems
  }

  siblings(name: string): readonly Item[] {
    const changed = this.#changedSiblings.get(name)
    if (changed instanceof SiblingEdits) return changed.applyTo(this.committed.siblings(name))
    if (changed !== undefined) return changed
    // Fast path: every write checks its key for a TTL or collection elements, and a map with only
    // plain strings has no such internal keys.
    if (isSubkey(name) && !this.#change.subkeys.hasNonStringItems) return NONE
    if (this.#lastLookup?.name !== name) {
      this.#lastLookup = { name, items: this.#change.siblings(name) }
    }
    return this.#lastLookup.items
  }

  /** @param peer a daemon whose items are returned as they are, so that a write may remove them */
  condensedSiblings(name: string, peer?: string): readonly Item[] {
    return (
      this.committed.counters.get(name)?.condense(this.#editsOf(name), peer) ?? this.siblings(name)
    )
  }

  /** The siblings that name a daemon's shards, the winner first. */
  counterShare(name: string, peer: string): readonly Item[] {
    return (
      this.committed.counters.get(name)?.itemsOf(peer, this.#editsOf(name)) ??
      this.siblings(name).filter((item) => sharesOf(item).includes(peer))
    )
  }

  /** See `CounterSummary.headOf`. */
  headOfCounterShare(name: string, peer: string): ReturnType<CounterSummary['headOf']> {
    return this.committed.counters.get(name)?.headOf(peer, this.#editsOf(name))
  }

  /** Some siblings of an item, among them all that name the same shards. */
  relatedSiblings(item: Item): readonly Item[] {
    const summary = this.committed.counters.get(item.key)
    return summary?.itemsOf(sharesOf(item)[0]!, this.#editsOf(item.key)) ?? this.siblings(item.key)
  }

  isStored(item: Item): boolean {
    return includesItem(this.relatedSiblings(item), item)
  }

  #editsOf(name: string): SiblingEdits | undefined {
    const changed = this.#changedSiblings.get(name)
    return changed instanceof SiblingEdits ? changed : this.#change.counterEditsOf(name)
  }

  /** The item of a dot, as it was before this transaction. */
  findItemByDot({ actor, counter }: Dot): Item | undefined {
    return this.#change.findItemByDot(actor, counter)
  }

  *subkeys(key: string, tag: SubkeyTag, after = ''): Generator<string> {
    const change = this.#change
    // If the pending commit deleted an element and this transaction recreated it, both loops find
    // it: `listSubkeys` includes deleted elements. `yielded` prevents the duplicate.
    const yielded = new Set<string>()
    if (change.subkeys.hasNonStringItems) {
      for (const name of change.subkeys.listSubkeys(key, tag, after)) {
        if (this.#changedSiblings.has(name)) yielded.add(name)
        yield name
      }
    }
    if (this.#changedSiblings.size === 0) return
    for (const name of this.#changedSubkeys.withPrefix(subkeyPrefix(key, tag))) {
      if (name > after && !yielded.has(name) && change.siblings(name).length === 0) yield name
    }
  }

  /**
   * Returns the subkeys of `key` with the type tag `tag` that may have uncommitted changes. They
   * come in two sets: one for the pending commit, and one for this transaction.
   */
  changed(key: string, tag: SubkeyTag): readonly ReadonlySet<string>[] {
    // Do not merge the two sets: this runs for every added element, and a commit can add very many.
    return [
      this.#change.subkeys.changedSubkeys(key, tag),
      this.#changedSubkeys.withPrefix(subkeyPrefix(key, tag)),
    ]
  }

  /**
   * The modified subkeys of a collection, in write order. There are up to two append-only logs: one
   * for the pending commit, and one for this transaction.
   */
  logs(key: string, tag: SubkeyTag): readonly (readonly string[])[] {
    const prefix = subkeyPrefix(key, tag)
    return [
      this.#change.subkeys.changeLogFor(prefix),
      this.#changedSubkeys.changeLogFor(prefix),
    ].filter((log) => log !== undefined)
  }

  /** The uncommitted changes to the key's element counts, by key incarnation id. */
  countChanges(key: string): readonly (ReadonlyMap<string, ElementCountChange> | undefined)[] {
    return [this.#change.subkeys.elementCountChanges.forKey(key), this.#countChanges.forKey(key)]
  }

  /** Iterates all internal keys that may have uncommitted changes. */
  *namesChanged(): Generator<string> {
    const { added, removed } = this.#change
    for (const { key } of added) yield key
    for (const { key } of removed) if (!isExpiryRecordSubkey(key)) yield key
    yield* this.#changedSiblings.keys()
  }

  protected append(mutation: Mutation): void {
    this.#mutations.push(mutation)
    const { name, item, gone } = mutation
    invariant(!gone.some((one) => one instanceof SumItem), 'K22 exact-summary', 'a sum is removed')
    this.#replaceSiblings(name, gone, item === undefined ? NONE : [item])
    for (const one of gone) this.#countChanges.recordItemChange(one, -1)
    if (item === undefined) return
    this.#countChanges.recordItemChange(item, 1)
    if (item.hasCounts) this.#hasNonStringTypes = true
  }

  #replaceSiblings(internalKey: string, gone: readonly Item[], added: readonly Item[]): void {
    if (this.committed.counters.get(internalKey) === undefined) {
      const items = excludeItems(this.siblings(internalKey), gone)
      for (const item of added) items.push(item)
      this.#changedSiblings.set(internalKey, items.sort(compareWinnerFirst))
    } else {
      const own = this.#changedSiblings.get(internalKey)
      const edits = own instanceof SiblingEdits ? own : new SiblingEdits(this.#editsOf(internalKey))
      for (const item of gone) edits.remove(item)
      for (const item of added) edits.add(item)
      this.#changedSiblings.set(internalKey, edits)
    }
    if (!isSubkey(internalKey)) return
    this.#hasNonStringTypes = true
    this.#changedSubkeys.add(internalKey)
    this.#invalidateEmptyCollectionCache(internalKey)
  }

  /**
   * Undoes all but the first `keptCount` mutations. Each undo is appended to `logs` as a new
   * change, because a reader of those logs, such as a sorted set's index, may already have applied
   * the undone mutation.
   */
  protected truncateMutations(keptCount: number): void {
    for (const { name, item, gone } of this.#mutations.splice(keptCount).reverse()) {
      if (item !== undefined) this.#countChanges.recordItemChange(item, -1)
      for (const one of gone) this.#countChanges.recordItemChange(one, 1)
      this.#replaceSiblings(name, item === undefined ? NONE : [item], gone)
    }
  }

  /**
   * Drops the cached "collection is empty" results that a write to `subkey` may have made wrong.
   * The write may add an element. It may also change the key's TTL, so that expired elements become
   * visible again.
   */
  #invalidateEmptyCollectionCache(subkey: string): void {
    const { empty } = this
    for (const tag of PART_TAGS) {
      const prefix = empty[tag]
      if (prefix === undefined) continue
      const keyPrefix = prefix.slice(0, -tag.length)
      const isTtl = subkey === `${keyPrefix}t` || subkey.startsWith(`${keyPrefix}e`)
      if (isTtl || subkey.startsWith(prefix)) empty[tag] = undefined
    }
  }
}
