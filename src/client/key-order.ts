/**
 * Keeps a FIFO queue of writes for each key. A *turn* is the place of one write in the queues of all its keys. It joins
 * them at once, so two turns have the same order in each queue that they share, and cannot deadlock.
 */
import assert from 'node:assert/strict'

interface Place<Owner> {
  key: string
  turn: Turn<Owner>
  previous: Place<Owner> | undefined
  next: Place<Owner> | undefined
}

export class KeyOrder<Owner> {
  /** The last place of each key. A key without turns has no entry. */
  readonly #last = new Map<string, Place<Owner>>()

  get isEmpty(): boolean {
    return this.#last.size === 0
  }

  take(keys: readonly string[], owner: Owner): Turn<Owner> {
    return new Turn(this.#last, keys, owner)
  }
}

export class Turn<Owner> {
  readonly owner: Owner
  /** Called when the last earlier turn is released. */
  onFirst: (() => void) | undefined
  readonly #last: Map<string, Place<Owner>>
  #places: readonly Place<Owner>[]
  /** Counts the queues in which another turn is ahead of this one. */
  #blocked = 0

  constructor(last: Map<string, Place<Owner>>, keys: readonly string[], owner: Owner) {
    this.owner = owner
    this.#last = last
    this.#places = (keys.length === 1 ? keys : [...new Set(keys)]).map((key) => {
      const previous = last.get(key)
      const place = { key, turn: this, previous, next: undefined }
      if (previous !== undefined) {
        previous.next = place
        this.#blocked++
      }
      last.set(key, place)
      return place
    })
  }

  get isFirst(): boolean {
    return this.#blocked === 0
  }

  get hasFollowers(): boolean {
    return this.#places.some(({ next }) => next !== undefined)
  }

  /** Yields the turns that wait behind this one, key by key and in the order of each queue. */
  *followers(): Generator<Turn<Owner>> {
    for (const place of this.#places)
      for (let later = place.next; later !== undefined; later = later.next) yield later.turn
  }

  /** Removes the turn from its queues, even if it is not first. A second call does nothing. */
  release(): void {
    const unblocked: Turn<Owner>[] = []
    for (const { key, previous, next } of this.#places) {
      if (previous !== undefined) previous.next = next
      if (next !== undefined) next.previous = previous
      else if (previous !== undefined) this.#last.set(key, previous)
      else this.#last.delete(key)
      if (previous !== undefined || next === undefined) continue
      assert(next.turn.#blocked > 0, 'a turn behind another is not counted as blocked')
      if (--next.turn.#blocked === 0) unblocked.push(next.turn)
    }
    this.#places = []
    for (const turn of unblocked) turn.onFirst?.()
  }
}
