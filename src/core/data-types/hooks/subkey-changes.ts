/**
 * Tracks which subkeys and generations one uncommitted change (`map/change.ts`) affects. The change
 * reports each item that it adds or removes.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { CountChanges } from '../../expiry/generation.ts'
import type { Item } from '../../map/item.ts'
import type { Removal } from '../../map/removal-log.ts'
import type { Replica } from '../../map/replica.ts'
import {
  ChangedSubkeys,
  subkeyPrefix,
  subkeysWithPrefix,
  isNonStringItem,
  parseSubkey,
} from '../keys/subkeys.ts'
import type { Tag } from '../keys/subkeys.ts'
import { updateKeyIndexes } from '../read/key-ends.ts'

export { findKeysRewrittenWithSameValue } from '../write/renewed.ts'

export class SubkeyChanges {
  readonly counts = new CountChanges()
  readonly #replica: Replica
  /** Subkeys with items that were added or removed. */
  readonly #names = new ChangedSubkeys()
  #addsKinds = false

  constructor(replica: Replica) {
    this.#replica = replica
  }

  /** Whether the map has any data type other than plain strings, before or after the change. */
  get hasKinds(): boolean {
    return this.#addsKinds || this.#replica.hasKinds
  }

  add(item: Item): void {
    this.#addsKinds ||= isNonStringItem(item)
    this.counts.count(item, 1)
    this.#names.add(item.key)
  }

  remove(item: Item): void {
    this.counts.count(item, -1)
    this.#names.add(item.key)
  }

  /**
   * Names of the subkeys of `key` that have the type tag `tag`, starting after the
   * name `after`. Some of these subkeys may no longer have items.
   */
  *names(key: string, tag: Tag, after = ''): Generator<string> {
    const prefix = subkeyPrefix(key, tag)
    yield* subkeysWithPrefix(this.#replica, prefix, after)
    for (const name of this.#names.namesWithPrefix(prefix)) {
      if (name > after && this.#replica.siblings(name).length === 0) yield name
    }
  }

  /** Names of the key's subkeys of type `tag` that this change has modified. */
  changed(key: string, tag: Tag): ReadonlySet<string> {
    return this.#names.namesWithPrefix(subkeyPrefix(key, tag))
  }

  /** The name of each touched subkey with this prefix, in the order of the changes. */
  log(prefix: string): readonly string[] | undefined {
    return this.#names.changeLogFor(prefix)
  }

  /**
   * Whether readers can observe the removal of a committed item. They cannot if the item expired by
   * `expiredUntil`, because they were already notified of that expiry
   * (E12 events-follow-visibility).
   */
  isRemovalVisible(item: Item, expiredUntil: number): boolean {
    if (item.isFixed) return item.expiry > expiredUntil
    const { generations } = this.#replica
    const subkey = parseSubkey(item.key)
    const isRecord = subkey?.tag === 'e'
    const generation = isRecord ? generations.get(subkey.key, subkey.field) : generations.of(item)
    // An expiry record stores the TTL of one generation of the key. Removing it can make that
    // generation's values expire earlier, so it matters only if there are any.
    if (isRecord && !generation?.values) return false
    return (generation?.deadline ?? Infinity) > expiredUntil
  }

  /** Updates the per-key indexes after the change was applied to the replica. */
  applied(removals: readonly Removal[], wall: number): void {
    updateKeyIndexes(this.#replica, wall)
    for (const removal of removals) this.#replica.subkeyCounts.removedBy(removal, removal.key, wall)
  }
}
