/** The read interface through which the data types access the map. */
import type { Format, Item } from '../../map/item.ts'
import type { Replica } from '../../map/replica.ts'
import { subkeyPrefix, subkeysWithPrefix, isSubkey } from './subkeys.ts'
import type { Tag } from './subkeys.ts'
import type { PartTag } from '../../../api/data-types.ts'
import type { CountChange } from '../../expiry/generation.ts'

/**
 * A negative cache: for each collection type, the name prefix of the collection that was most
 * recently found empty.
 */
export type EmptyCollections = { [Tag in PartTag]?: string | undefined }

/** A view of the map: the replica, an uncommitted change, or a write transaction. */
export interface MapView {
  /** The concurrent items stored under the internal key `name`, the winner first. */
  siblings(name: string): readonly Item[]
  /**
   * Names of the subkeys of `key` that have the type tag `tag`, starting after the
   * name `after`. Some of these subkeys may no longer have items.
   */
  subkeys(key: string, tag: Tag, after?: string): Iterable<string>
  /** The committed state, without this view's pending changes. */
  readonly committed: Replica
  /** Names of the key's subkeys of type `tag` that may have uncommitted changes. */
  changed(key: string, tag: Tag): readonly ReadonlySet<string>[]
  /**
   * The names that `changed` returns, as append-only logs in the order of the writes
   * (`ChangedSubkeys.changeLogFor`).
   */
  logs(key: string, tag: Tag): readonly (readonly string[])[]
  /** Uncommitted changes to the number of items in each TTL generation of the key. */
  countChanges(key: string): readonly (ReadonlyMap<string, CountChange> | undefined)[]
  /**
   * The expiry time that each TTL generation of the key had when the snapshot was taken. Undefined
   * if the key has not changed since. Only snapshot views implement this.
   */
  pastDeadlines?(key: string): ReadonlyMap<string, number> | undefined
  /** Whether the map may contain anything other than plain strings. */
  readonly hasKinds: boolean
  readonly format: Format
  /** A cache of empty collections. Only a view that can invalidate it has one. */
  readonly empty?: EmptyCollections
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

  get format(): Format {
    return this.committed.format
  }

  siblings(name: string): readonly Item[] {
    // Skip the lookup: a map of only plain strings has no collection elements or TTL entries.
    return isSubkey(name) && !this.hasKinds ? NONE : this.committed.siblings(name)
  }

  subkeys(key: string, tag: Tag, after?: string): Iterable<string> {
    return subkeysWithPrefix(this.committed, subkeyPrefix(key, tag), after)
  }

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
 * How many non-matching items a scan skips before it checks that it is still within the subkey
 * prefix. Reading an item's key takes several times as long as reading its expiry.
 */
const SKIPPED_MAX = 100

/** The subkeys of a key with one tag, after the name `after`. */
interface SubkeyRange {
  key: string
  tag: Tag
  after?: string | undefined
}

type Wanted = (item: Item) => boolean

/**
 * Iterates the names of the subkeys that have an item matching `isWanted`, or an uncommitted change.
 * New subkeys come last, unsorted: a write often needs only the first name, and sorting for each
 * write of a commit would take quadratic time.
 */
export function* findSubkeys(
  view: MapView,
  range: SubkeyRange,
  isWanted: Wanted,
): Generator<string> {
  yield* findCommittedSubkeys(view, range, isWanted)
  yield* findUncommittedSubkeys(view, range)
}

/** Like `findSubkeys`, but in byte order. */
export function* findSubkeysSorted(
  view: MapView,
  range: SubkeyRange,
  isWanted: Wanted,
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
 * Iterates the matching committed subkeys. A key can have a million subkeys of which few match, so the
 * others are skipped as cheaply as possible.
 */
function* findCommittedSubkeys(
  view: MapView,
  { key, tag, after = '' }: SubkeyRange,
  isWanted: Wanted,
): Generator<string> {
  const { committed } = view
  const prefix = subkeyPrefix(key, tag)
  const changed = view.changed(key, tag)
  const isChanged = (name: string): boolean => changed.some((names) => names.has(name))
  const skippedMax = changed.every(({ size }) => size === 0) ? SKIPPED_MAX : 0
  let skipped = 0
  let last = ''
  for (const item of committed.fromKey(after >= prefix ? `${after}\0` : prefix)) {
    const isOne = isWanted(item)
    if (!isOne && skipped++ < skippedMax) continue
    skipped = 0
    const name = item.key
    if (!name.startsWith(prefix)) break
    if (name === last || (!isOne && !isChanged(name))) continue
    last = name
    yield name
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
      if (isNew && view.committed.siblings(name).length === 0) yield name
    }
  }
}
