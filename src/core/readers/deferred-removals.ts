/**
 * Defers removals that a read-only leaf cannot safely apply yet. Replication can remove:
 * - the item that stores a key's TTL, while the key's values remain. The values would lose their
 *   TTL.
 * - the tombstone of a counter reset, while an increment from before the reset remains. The
 *   increment would count again.
 *
 * A writable replica rewrites such an item under a new dot (E9 keep-last-record,
 * K19 keep-needed-tombstone). A read-only leaf cannot write, so it retains the removed item for as
 * long as the item is needed (L7 defer-early-removals).
 *
 * The replica excludes retained items from digests and from further removals. After a restart they
 * are ordinary items until anti-entropy removes them again.
 *
 * Rules: docs/internals/maps.md#readers
 */
import { userKeyOf } from '../data-types/keys/subkeys.ts'
import { findTombstonesRemovedTooEarly } from '../data-types/counter/tombstone-commands.ts'
import { findExpiryRecordsRemovedTooEarly } from '../expiry/gc/write-commands.ts'
import type { Change } from '../map/change.ts'
import type { Item } from '../map/item.ts'
import type { Replica } from '../map/replica.ts'
import type { CommitWork } from '../work.ts'

export class DeferredRemovals {
  readonly #retained: Set<Item>
  readonly #submit: (work: CommitWork) => void
  /** The items whose removal is deferred, by the user key that they belong to. */
  readonly #retainedByUserKey = new Map<string, Item[]>()
  /** Items that the current commit finally removes. Their removal must not be deferred again. */
  #beingRemoved = new Set<Item>()

  constructor({ kept }: Replica, submit: (work: CommitWork) => void) {
    this.#retained = kept
    this.#submit = submit
  }

  /**
   * Restores each TTL item or counter tombstone that `change` removes although remaining values
   * depend on it. Also applies the deferred removals that have become safe. Must be the last step
   * of the change.
   */
  deferPrematureRemovals(change: Change): void {
    const beingRemoved = this.#beingRemoved
    if (beingRemoved.size > 0) this.#beingRemoved = new Set()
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
      // Do not restore an item that has lost a dot conflict (R14 dot-conflict).
      if (beingRemoved.has(item) || change.findItemByDot(item.actor, item.counter) !== undefined)
        continue
      change.undoRemoval(item)
      if (this.#retained.has(item)) continue
      const key = userKeyOf(item.key)
      this.#retained.add(item)
      this.#retainedByUserKey.set(key, [...(this.#retainedByUserKey.get(key) ?? []), item])
    }
  }

  /**
   * Finds the keys whose TTL `change` removes while their values remain. Returns the internal keys
   * of those TTLs. Watchers must be notified, because removing a TTL makes an expired value visible
   * again. Must be called before `change.apply`.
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
      const rest = this.#retainedByUserKey.get(key)!.filter((other) => other !== item)
      if (rest.length === 0) this.#retainedByUserKey.delete(key)
      else this.#retainedByUserKey.set(key, rest)
    }
  }

  /**
   * Applies all deferred removals. Called when this leaf's digest equals its upstream's. The
   * upstream then has the same values and has made these removals, so they are safe here too.
   */
  applyAll(): void {
    if (this.#retained.size === 0) return
    const items = [...this.#retained]
    this.#submit({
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
