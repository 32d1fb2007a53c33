/**
 * Tracks how one uncommitted change (`map/change.ts`) affects collection elements and TTLs, so that
 * later writes of the same commit can read them. The change passes in each item that it adds or
 * removes.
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
  readonly #names = new ChangedSubkeys()
  #addsKinds = false

  constructor(replica: Replica) {
    this.#replica = replica
  }

  /** Whether the map has anything other than strings, before or after the change. */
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
   * Iterates the internal keys of the elements of `key` with the type tag `tag`, committed or added
   * by this change, starting after `after`. The change may have deleted some of them.
   */
  *names(key: string, tag: Tag, after = ''): Generator<string> {
    const prefix = subkeyPrefix(key, tag)
    yield* subkeysWithPrefix(this.#replica, prefix, after)
    for (const name of this.#names.namesWithPrefix(prefix)) {
      if (name > after && this.#replica.siblings(name).length === 0) yield name
    }
  }

  /** The subkeys of `key` with the type tag `tag` that this change has modified. */
  changed(key: string, tag: Tag): ReadonlySet<string> {
    return this.#names.namesWithPrefix(subkeyPrefix(key, tag))
  }

  /** The modified internal keys with this prefix, in write order: one entry per modification. */
  log(prefix: string): readonly string[] | undefined {
    return this.#names.changeLogFor(prefix)
  }

  /**
   * Whether watchers must be notified of the removal of a committed item. If they were already
   * notified that the item expired, the removal is silent (E12 events-follow-visibility).
   */
  isRemovalVisible(item: Item, expiredUntil: number): boolean {
    if (item.isFixed) return item.expiry > expiredUntil
    const { generations } = this.#replica
    const subkey = parseSubkey(item.key)
    const isRecord = subkey?.tag === 'e'
    const generation = isRecord ? generations.get(subkey.key, subkey.field) : generations.of(item)
    // Removing an item written by EXPIRE or PERSIST can only change when the values that it applies
    // to expire. If no such values are stored, watchers see no difference.
    if (isRecord && !generation?.values) return false
    return (generation?.deadline ?? Infinity) > expiredUntil
  }

  /** Updates the per-key indexes after the change was applied to the replica. */
  applied(removals: readonly Removal[], wall: number): void {
    updateKeyIndexes(this.#replica, wall)
    for (const removal of removals) this.#replica.subkeyCounts.removedBy(removal, removal.key, wall)
  }
}
