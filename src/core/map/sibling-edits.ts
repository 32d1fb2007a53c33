/** The uncommitted changes of one key, as a difference from its stored items. An edit takes O(1). */
import { compareWinnerFirst } from '../items/item.ts'
import type { Item } from '../items/item.ts'
import { ItemSet } from '../items/item-identity.ts'

export class SiblingEdits {
  readonly added: ItemSet
  readonly removed: ItemSet

  constructor(earlier?: SiblingEdits) {
    this.added = new ItemSet(earlier?.added)
    this.removed = new ItemSet(earlier?.removed)
  }

  add(item: Item): void {
    if (!this.removed.delete(item)) this.added.add(item)
  }

  remove(item: Item): void {
    if (!this.added.delete(item)) this.removed.add(item)
  }

  /** Returns `stored` with the edits, the winner first. `isWanted` selects among the added items. */
  applyTo(stored: readonly Item[], isWanted: (added: Item) => boolean = () => true): Item[] {
    const kept = stored.filter((item) => !this.removed.has(item))
    return kept.concat([...this.added].filter(isWanted)).sort(compareWinnerFirst)
  }
}
