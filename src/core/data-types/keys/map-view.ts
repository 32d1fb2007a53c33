/** The read interface through which the data types access the map. */
import type { Item } from '../../items/item.ts'
import type { Replica } from '../../map/replica.ts'
import { subkeyPrefix, subkeysWithPrefix, isSubkey } from './subkeys.ts'
import type { SubkeyTag } from './subkeys.ts'
import type { PartTag } from '../../../api/data-types.ts'
import type { ElementCountChange } from '../incarnations/key-incarnation.ts'

/**
 * A negative cache: for each collection type, the subkey prefix of the collection that was most
 * recently found empty.
 */
export type EmptyCollectionCache = { [Tag in PartTag]?: string | undefined }

/** A view of the map: the replica, an uncommitted change, or a write transaction. */
export interface MapView {
  /** The concurrent items stored under an internal key, the winner first. */
  siblings(internalKey: string): readonly Item[]
  /**
   * Few items that merge into the same value as all of `siblings`, the winner first
   * (K22 exact-summary). A write must not remove them, because some are sums.
   */
  condensedSiblings(internalKey: string): readonly Item[]
  /**
   * Iterates the subkeys (internal keys) of a collection's elements, starting after the subkey
   * `after`. `tag` selects the collection type. The result may include deleted elements.
   */
  subkeys(key: string, tag: SubkeyTag, after?: string): Iterable<string>
  /** The committed state, without this view's pending changes. */
  readonly committed: Replica
  /**
   * The subkeys of `key` with the type tag `tag` that may differ from the committed state. There is
   * one set for each layer of changes, such as the pending commit and the transaction.
   */
  changed(key: string, tag: SubkeyTag): readonly ReadonlySet<string>[]
  /**
   * The modified subkeys of a collection, in write order: one log for the pending commit, and one
   * for the transaction. The logs are append-only, so the rank index of a sorted set or list
   * (`rank-access.ts`) can catch up by reading just the new entries.
   */
  logs(key: string, tag: SubkeyTag): readonly (readonly string[])[]
  /**
   * How uncommitted writes change the key's element counts. The pending commit and the transaction
   * each contribute one Map, keyed by key incarnation id, or undefined if they changed no element
   * of the key.
   */
  countChanges(key: string): readonly (ReadonlyMap<string, ElementCountChange> | undefined)[]
  /**
   * Implemented only by snapshot views: the key's deadlines when the snapshot was taken, by key
   * incarnation id. Undefined if the key has not changed since.
   */
  pastDeadlines?(key: string): ReadonlyMap<string, number> | undefined
  /**
   * Whether readers must not see the key's elements, because their removal has begun
   * (K25 hide-first). A write transaction lacks this method, since it has to find them.
   */
  hidesElementsOf?(key: string): boolean
  /**
   * Whether the map may hold other kinds of data than plain strings, such as counters, collections
   * or separate TTL items. If false, reads can skip looking for those.
   */
  readonly hasKinds: boolean
  /**
   * Remembers collections that a scan found empty, so that the scan is not repeated. Only a write
   * transaction has this cache, because it sees every write that invalidates an entry.
   */
  readonly empty?: EmptyCollectionCache
}

const NONE: readonly never[] = []

/** The view of the committed map. It has a single field, so it is cheap to allocate per read. */
export class CommittedView implements MapView {
  readonly committed: Replica

  constructor(replica: Replica) {
    this.committed = replica
  }

  get hasKinds(): boolean {
    return this.committed.hasKinds
  }

  siblings(internalKey: string): readonly Item[] {
    // If the map holds only plain strings (`hasKinds` is false), no subkey exists, so a subkey
    // needs no lookup.
    return isSubkey(internalKey) && !this.hasKinds ? NONE : this.committed.siblings(internalKey)
  }

  condensedSiblings(internalKey: string): readonly Item[] {
    return this.committed.counters.get(internalKey)?.condense() ?? this.siblings(internalKey)
  }

  subkeys(key: string, tag: SubkeyTag, after?: string): Iterable<string> {
    return subkeysWithPrefix(this.committed, subkeyPrefix(key, tag), after)
  }

  hidesElementsOf(key: string): boolean {
    return this.committed.isBeingDeleted(key)
  }

  /** No subkeys are modified: this view has no uncommitted changes. */
  changed(): readonly never[] {
    return NONE
  }

  logs(): readonly never[] {
    return NONE
  }

  countChanges(): readonly never[] {
    return NONE
  }
}

export function createCommittedView(replica: Replica): MapView {
  return new CommittedView(replica)
}

/**
 * How many unwanted items a scan skips between two checks for the end of the collection. A check
 * must decode the item's key, which is several times slower than skipping the item.
 */
const SKIPS_PER_END_CHECK = 100

/** The elements of `key` with the type tag `tag`, starting after the internal key `after`. */
interface SubkeyRange {
  key: string
  tag: SubkeyTag
  after?: string | undefined
  /** Whether the filter rejects every tombstone, so that the scan may seek past them. */
  skipsTombstones?: boolean
}

type ItemPredicate = (item: Item) => boolean

/**
 * Iterates the subkeys of a collection's elements, filtered by `isWanted`: one of an element's
 * committed items must match. Elements with uncommitted changes in `view` bypass the filter.
 *
 * Elements that exist only in uncommitted changes come last, unsorted. A commit can call this
 * function once per write, so sorting them in each call would take quadratic time.
 */
export function* findSubkeys(
  view: MapView,
  range: SubkeyRange,
  isWanted: ItemPredicate,
): Generator<string> {
  yield* findCommittedSubkeys(view, range, isWanted)
  yield* findUncommittedSubkeys(view, range)
}

/** Like `findSubkeys`, but yields all subkeys in byte order, including the uncommitted ones. */
export function* findSubkeysSorted(
  view: MapView,
  range: SubkeyRange,
  isWanted: ItemPredicate,
): Generator<string> {
  const added = [...findUncommittedSubkeys(view, range)].sort()
  let next = 0
  for (const name of findCommittedSubkeys(view, range, isWanted)) {
    while (next < added.length && added[next]! < name) yield added[next++]!
    yield name
  }
  yield* added.slice(next)
}

/**
 * Scans the committed elements of a collection. Yields an element's subkey if one of its items
 * matches `isWanted`, or if `view` has an uncommitted change to the element. A collection can have
 * a million elements of which few match, so skipping must be cheap.
 */
function* findCommittedSubkeys(
  view: MapView,
  { key, tag, after = '', skipsTombstones = false }: SubkeyRange,
  isWanted: ItemPredicate,
): Generator<string> {
  const { committed } = view
  const prefix = subkeyPrefix(key, tag)
  const changed = view.changed(key, tag)
  const isChanged = (name: string): boolean => changed.some((names) => names.has(name))
  const isUnchanged = changed.every(({ size }) => size === 0)
  const source = isUnchanged && skipsTombstones ? committed.tombstoneRuns : committed
  const skippedMax = isUnchanged ? SKIPS_PER_END_CHECK : 0
  let skipped = 0
  let last = ''
  let start: string | undefined = after >= prefix ? `${after}\0` : prefix
  while (start !== undefined) {
    const items: Iterable<Item> = source.fromKey(start)
    start = undefined
    for (const item of items) {
      const isMatch = isWanted(item)
      if (!isMatch && skipped++ < skippedMax) continue
      skipped = 0
      const name = item.key
      if (!name.startsWith(prefix)) return
      if (name === last || (!isMatch && !isChanged(name))) continue
      last = name
      yield name
      if (committed.counters.get(name) === undefined) continue
      // A large counter has an item for each daemon, so the scan seeks past them.
      start = `${name}\0`
      break
    }
  }
}

function* findUncommittedSubkeys(
  view: MapView,
  { key, tag, after = '' }: SubkeyRange,
): Generator<string> {
  const changed = view.changed(key, tag)
  for (const [at, names] of changed.entries()) {
    for (const name of names) {
      const isNew =
        name > after && !changed.some((others, before) => before < at && others.has(name))
      if (isNew && view.committed.countItems(name) === 0) yield name
    }
  }
}
