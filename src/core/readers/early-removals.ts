/**
 * A member's changes can remove an expiry record before its values, or the tombstone of a reset before a part that it cancels. A
 * peer writes such an item again (E9, K19). A reader makes no dots, so it keeps the item itself while that is needed (L7).
 *
 * Kept items are in `replica.kept`, which digests and removals leave out. After a restart they are ordinary items, until
 * anti-entropy removes them once more.
 *
 * Rules: docs/internals/maps.md#readers
 */
import { keyOfCell } from '../data-types/cells/cells.ts'
import { resetsRemovedEarly } from '../data-types/counter/forgetting.ts'
import { recordsRemovedEarly } from '../expiry/gc/deleting.ts'
import type { Change } from '../map/change.ts'
import type { Item } from '../map/item.ts'
import type { Replica } from '../map/replica.ts'
import type { Work } from '../work.ts'

export class EarlyRemovals {
  readonly #kept: Set<Item>
  readonly #submit: (work: Work) => void
  /** The kept items by the key of their cell. */
  readonly #byKey = new Map<string, Item[]>()
  /** Kept items that the commit in the making removes for good. */
  #released = new Set<Item>()

  constructor({ kept }: Replica, submit: (work: Work) => void) {
    this.#kept = kept
    this.#submit = submit
  }

  /** Takes back the early removals of a change, and removes the kept items that it makes needless. Call it last. */
  keep(change: Change): void {
    const released = this.#released
    if (released.size > 0) this.#released = new Set()
    if (!change.cells.hasKinds || change.forgetsDeadDots) return
    for (const { key: name } of this.#kept.size > 0 ? [...change.added, ...change.removed] : []) {
      for (const item of this.#byKey.get(keyOfCell(name)) ?? []) change.remove(item)
    }
    for (const item of [...recordsRemovedEarly(change), ...resetsRemovedEarly(change)]) {
      // An item whose dot has another content now cannot stay beside it (R14).
      if (released.has(item) || change.held(item.actor, item.counter) !== undefined) continue
      change.restore(item)
      if (this.#kept.has(item)) continue
      const key = keyOfCell(item.key)
      this.#kept.add(item)
      this.#byKey.set(key, [...(this.#byKey.get(key) ?? []), item])
    }
  }

  /** The expiry records that a change removes from over their values, which may show again. Call it before `apply`. */
  uncovering(change: Change): string[] {
    return change.cells.hasKinds ? Array.from(recordsRemovedEarly(change), ({ key }) => key) : []
  }

  committed({ removed }: Change): void {
    if (this.#kept.size === 0) return
    for (const item of removed) {
      if (!this.#kept.delete(item)) continue
      const key = keyOfCell(item.key)
      const rest = this.#byKey.get(key)!.filter((other) => other !== item)
      if (rest.length === 0) this.#byKey.delete(key)
      else this.#byKey.set(key, rest)
    }
  }

  /** The member has the same as this reader without the kept items. So it shows their values without them too. */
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
