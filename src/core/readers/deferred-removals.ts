/**
 * Defers removals that reach a read-only leaf too early. Two kinds of removal would do harm:
 * - A key's TTL item is removed while the key's values remain. The values would lose their TTL.
 * - The tombstone of a counter reset is removed while an increment from before the reset remains.
 *   The increment would count again.
 *
 * A writable replica rewrites such an item under a new dot (E9 keep-last-record,
 * K19 keep-needed-tombstone). A read-only leaf cannot write, so it retains the item for as long as
 * the item is needed (L7 defer-early-removals).
 *
 * Digests leave out retained items, and anti-entropy does not try to remove them a second time.
 * After a restart they are ordinary items, until anti-entropy reports their removal again.
 *
 * Rules: docs/internals/maps.md#readers
 */
import type { EngineContext } from '../context/engine-context.ts'
import { findTombstonesRemovedTooEarly } from '../data-types/counter/tombstone-commands.ts'
import { userKeyOf } from '../data-types/keys/subkeys.ts'
import { findExpiryRecordsRemovedTooEarly } from '../expiry/gc/write-commands.ts'
import type { Change } from '../map/change.ts'
import type { Item } from '../items/item.ts'
import { isSameItem, ItemSet } from '../items/item-identity.ts'

export class DeferredRemovals {
  readonly #retained: Set<Item>
  readonly #engine: EngineContext
  /** The items whose removal is deferred, by the user key that they belong to. */
  readonly #retainedByUserKey = new Map<string, Item[]>()
  /** The items that the current commit finally removes. Their removal is not deferred again. */
  #beingRemoved = new ItemSet()

  constructor(engine: EngineContext) {
    this.#retained = engine.replica.kept
    this.#engine = engine
  }

  /**
   * Keeps `change` from removing a TTL item or counter tombstone that stored values still need.
   * Such a removal is taken out of `change` and deferred. Also applies earlier deferred removals
   * that have become safe. Must be the last step of the change.
   */
  deferPrematureRemovals(change: Change): void {
    const beingRemoved = this.#beingRemoved
    if (beingRemoved.size > 0) this.#beingRemoved = new ItemSet()
    if (!change.subkeys.hasNonStringItems || change.isContextReset) return
    for (const { key: name } of this.#retained.size > 0
      ? [...change.added, ...change.removed]
      : []) {
      for (const item of this.#retainedByUserKey.get(userKeyOf(name)) ?? []) change.remove(item)
    }
    for (const item of [
      ...findExpiryRecordsRemovedTooEarly(change),
      ...findTombstonesRemovedTooEarly(change),
    ]) {
      // Do not defer a removal that `applyAll` forces, or that of an item which another item with
      // the same dot replaces (R14 dot-conflict).
      if (beingRemoved.has(item) || change.findItemByDot(item.actor, item.counter) !== undefined)
        continue
      change.undoRemoval(item)
      if (this.#retained.has(item)) continue
      const key = userKeyOf(item.key)
      item.detach()
      this.#retained.add(item)
      this.#retainedByUserKey.set(key, [...(this.#retainedByUserKey.get(key) ?? []), item])
    }
  }

  /**
   * Returns the internal keys of the TTL items that are being removed while their values remain.
   * Watchers must be notified, because an expired value becomes visible again without its TTL. Must
   * be called before `change.apply`.
   */
  findKeysWhoseTtlIsRemoved(change: Change): string[] {
    return change.subkeys.hasNonStringItems
      ? Array.from(findExpiryRecordsRemovedTooEarly(change), ({ key }) => key)
      : []
  }

  onCommitted({ removed }: Change): void {
    if (this.#retained.size === 0) return
    for (const item of removed) {
      if (!this.#retained.delete(item)) continue
      const key = userKeyOf(item.key)
      const rest = this.#retainedByUserKey.get(key)!.filter((other) => !isSameItem(other, item))
      if (rest.length === 0) this.#retainedByUserKey.delete(key)
      else this.#retainedByUserKey.set(key, rest)
    }
  }

  /**
   * Applies all deferred removals. Called when this leaf's digest equals its upstream's. The leaf
   * then has all of the upstream's changes, so none of these removals is too early any more.
   */
  applyAll(): void {
    if (this.#retained.size === 0) return
    const items = [...this.#retained]
    this.#engine.submit({
      bytes: 0,
      needsSync: true,
      run: (change) => {
        for (const item of items) {
          if (!this.#retained.has(item)) continue
          change.remove(item)
          this.#beingRemoved.add(item)
        }
      },
      done: () => undefined,
    })
  }
}
