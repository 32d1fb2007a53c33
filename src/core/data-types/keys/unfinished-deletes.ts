/**
 * The collections that a DEL or SET removes in several commits (K25 hide-first).
 *
 * Such a command keeps a marker (`write/marker.ts`) under its key. A marker counts only while its
 * actor is the one under which this replica wrote last. So it never counts on a peer, which cannot
 * tell the old elements from concurrent ones.
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import type { ActorId } from '../../dots/bytes.ts'
import type { Item } from '../../items/item.ts'
import { isTombstone } from '../counter/item-state.ts'

/** The value of the marker. Those of other markers are longer. */
export const DELETE_MARKER = Uint8Array.of(0)

export function isDeleteMarker(item: Item): boolean {
  return isTombstone(item) && item.value().length === DELETE_MARKER.length
}

export class DeleteMarkerIndex {
  readonly #actorsByKey = new Map<string, ActorId[]>()

  recordItemChange({ key, actor }: Item, delta: 1 | -1): void {
    const actors = this.#actorsByKey.get(key) ?? []
    if (delta > 0) actors.push(actor)
    else actors.splice(actors.indexOf(actor), 1)
    if (actors.length > 0) this.#actorsByKey.set(key, actors)
    else this.#actorsByKey.delete(key)
  }

  hasAny(key: string): boolean {
    return this.#actorsByKey.size > 0 && this.#actorsByKey.has(key)
  }

  has(key: string, actor: ActorId | undefined): boolean {
    return actor !== undefined && this.hasAny(key) && this.#actorsByKey.get(key)!.includes(actor)
  }

  keys(): Iterable<string> {
    return this.#actorsByKey.keys()
  }
}
