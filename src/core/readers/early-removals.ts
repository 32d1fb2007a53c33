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
import { findPrematurelyRemovedTombstones } from '../data-types/counter/forgetting.ts'
import { findPrematurelyRemovedExpiryRecords } from '../expiry/gc/deleting.ts'
import type { Change } from '../map/change.ts'
import type { Item } from '../map/item.ts'
import type { Replica } from '../map/replica.ts'
import type { Work } from '../work.ts'
import type { Part } from '../life-cycle.ts'

export class EarlyRemovals implements Part {
  readonly #kept: Set<Item>
  readonly #submit: (work: Work) => void
  /** The items whose removal is deferred, by the user key that they belong to. */
  readonly #byKey = new Map<string, Item[]>()
  /** Items that the current commit finally removes. Their removal must not be deferred again. */
  #released = new Set<Item>()

  constructor({ kept }: Replica, submit: (work: Work) => void) {
    this.#kept = kept
    this.#submit = submit
  }

  /**
   * Restores each TTL item or counter tombstone that `change` removes although remaining values
   * depend on it. Also applies the deferred removals that have become safe. Must be the last step
   * of the change.
   */
  deferRemovals(change: Change): void {
    const released = this.#released
    if (released.size > 0) this.#released = new Set()
    if (!change.subkeys.hasKinds || change.forgetsDeadDots) return
    for (const { key: name } of this.#kept.size > 0 ? [...change.added, ...change.removed] : []) {
      for (const item of this.#byKey.get(userKeyOf(name)) ?? []) change.remove(item)
    }
    for (const item of [
      ...findPrematurelyRemovedExpiryRecords(change),
      ...findPrematurelyRemovedTombstones(change),
    ]) {
      // Do not restore an item that has lost a dot conflict (R14 dot-conflict).
      if (released.has(item) || change.held(item.actor, item.counter) !== undefined) continue
      change.restore(item)
      if (this.#kept.has(item)) continue
      const key = userKeyOf(item.key)
      this.#kept.add(item)
      this.#byKey.set(key, [...(this.#byKey.get(key) ?? []), item])
    }
  }

  /**
   * The internal keys of the TTL items that a change removes while their values remain. Watchers
   * must be notified, because an expired value becomes visible again without its TTL. Must be
   * called before `change.apply`.
   */
  findExpiryRecordsStillNeeded(change: Change): string[] {
    return change.subkeys.hasKinds
      ? Array.from(findPrematurelyRemovedExpiryRecords(change), ({ key }) => key)
      : []
  }

  onCommitted({ removed }: Change): void {
    if (this.#kept.size === 0) return
    for (const item of removed) {
      if (!this.#kept.delete(item)) continue
      const key = userKeyOf(item.key)
      const rest = this.#byKey.get(key)!.filter((other) => other !== item)
      if (rest.length === 0) this.#byKey.delete(key)
      else this.#byKey.set(key, rest)
    }
  }

  /**
   * Applies all deferred removals. Called when this leaf's digest equals its upstream's: the
   * upstream then serves the same values without the items whose removal was deferred here.
   */
  release(): void {
    if (this.#kept.size === 0) return
    const items = [...this.#kept]
    this.#submit({
      bytes: 0,
      needsSync: true,
      run: (change) => {
        for (const item of items) {
          if (!this.#kept.has(item)) continue
          change.remove(item)
          this.#released.add(item)
        }
      },
      done: () => undefined,
    })
  }
}
