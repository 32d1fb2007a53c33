/**
 * Tracks which collection elements and TTLs an uncommitted `Change` (`map/change.ts`) has modified,
 * so that later writes in the same commit see the new state. The `Change` reports every added or
 * removed item to this class.
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { ElementCountChanges } from '../incarnations/key-incarnation.ts'
import type { Item } from '../../items/item.ts'
import type { Removal } from '../../map/removal-log.ts'
import type { Replica } from '../../map/replica.ts'
import {
  ChangedSubkeys,
  subkeyPrefix,
  subkeysWithPrefix,
  isNonStringItem,
  parseSubkey,
} from '../keys/subkeys.ts'
import type { SubkeyTag } from '../keys/subkeys.ts'
import { updateKeyIndexes } from '../read/key-expiry.ts'

export { findKeysRewrittenWithSameValue } from '../write/no-op-rewrites.ts'

export class SubkeyChanges {
  readonly elementCountChanges = new ElementCountChanges()
  readonly #replica: Replica
  readonly #changedSubkeys = new ChangedSubkeys()
  #addsNonStringItem = false

  constructor(replica: Replica) {
    this.#replica = replica
  }

  /** Whether the map has anything other than strings, before or after the change. */
  get hasNonStringItems(): boolean {
    return this.#addsNonStringItem || this.#replica.hasKinds
  }

  recordAddedItem(item: Item): void {
    this.#addsNonStringItem ||= isNonStringItem(item)
    this.elementCountChanges.recordItemChange(item, 1)
    this.#changedSubkeys.add(item.key)
  }

  recordRemovedItem(item: Item): void {
    this.elementCountChanges.recordItemChange(item, -1)
    this.#changedSubkeys.add(item.key)
  }

  /**
   * Iterates the internal keys of the elements of `key` with the type tag `tag`, committed or added
   * by this change, starting after `after`. The change may have deleted some of them.
   */
  *listSubkeys(key: string, tag: SubkeyTag, after = ''): Generator<string> {
    const prefix = subkeyPrefix(key, tag)
    yield* subkeysWithPrefix(this.#replica, prefix, after)
    for (const name of this.#changedSubkeys.withPrefix(prefix)) {
      if (name > after && this.#replica.countItems(name) === 0) yield name
    }
  }

  /** The subkeys of `key` with the type tag `tag` that this change has modified. */
  changedSubkeys(key: string, tag: SubkeyTag): ReadonlySet<string> {
    return this.#changedSubkeys.withPrefix(subkeyPrefix(key, tag))
  }

  /** The modified internal keys with this prefix, in write order: one entry per modification. */
  changeLogFor(prefix: string): readonly string[] | undefined {
    return this.#changedSubkeys.changeLogFor(prefix)
  }

  /**
   * Whether watchers must be notified of the removal of a committed item. If they were already
   * notified that the item expired, the removal is silent (E12 events-follow-visibility).
   */
  shouldNotifyOfRemoval(item: Item, expiriesNotifiedUntil: number): boolean {
    if (item.isFixed) return item.expiry > expiriesNotifiedUntil
    const { incarnations } = this.#replica
    const subkey = parseSubkey(item.key)
    if (subkey !== undefined && this.#areElementsHidden(subkey.key)) return false
    if (subkey?.tag !== 'e') return incarnations.deadlineOf(item) > expiriesNotifiedUntil
    // An expiry record only sets the deadline of the values of one key incarnation. If none of
    // those values is stored, watchers cannot notice the record's removal.
    const { valueCount = 0, deadline = 0 } = incarnations.get(subkey.key, subkey.field) ?? {}
    return valueCount > 0 && deadline > expiriesNotifiedUntil
  }

  /** Whether a large DEL or SET hides the elements that it removes. Its marker names the key at the end (K25 hide-first). */
  #areElementsHidden(key: string): boolean {
    const replica = this.#replica
    if (!replica.deleteMarkers.hasAny(key)) return false
    return replica.isBeingDeleted(key) || !replica.hasOnlyTombstones(key)
  }

  /** Updates the per-key indexes after the change was applied to the replica. */
  updateIndexesAfterApply(removals: readonly Removal[], wall: number): void {
    updateKeyIndexes(this.#replica, wall)
    for (const removal of removals)
      this.#replica.subkeyCounts.recordElementRemoval(removal, removal.key, wall)
  }
}
