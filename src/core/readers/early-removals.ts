/**
 * Defers removals that reach a read-only leaf (reader) too early. Replication can remove the record
 * that holds a key's TTL while the key's values remain. It can also remove the tombstone of a
 * counter reset while an update that the reset cancels remains. A writable replica rewrites the
 * removed item (E9 keep-last-record, K19 keep-needed-tombstone). A reader cannot write, so it
 * retains the item for as long as it is needed (L7 defer-early-removals).
 *
 * Retained items are in `replica.kept`, and are excluded from digests and removals. After a restart
 * they are ordinary items until anti-entropy removes them again.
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
  /** The retained items, by the client-visible key that they belong to. */
  readonly #byKey = new Map<string, Item[]>()
  /** Retained items whose deferred removal takes effect in the commit that is being built. */
  #released = new Set<Item>()

  constructor({ kept }: Replica, submit: (work: Work) => void) {
    this.#kept = kept
    this.#submit = submit
  }

  /**
   * Undoes the premature removals of a change, and removes the kept items that are no longer
   * needed. Must be the last step of the change.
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
   * The storage keys of the TTL records that a change removes while their values remain. Without
   * its record, an expired value would become visible again. Must be called before `apply`.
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
   * Applies all deferred removals. Called when this replica's digest equals its member's, which
   * shows that the member serves the same values without the retained items.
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
