/**
 * A `Map` for large indexes in which one key may be deleted and set again with each commit.
 *
 * V8 leaves a deleted entry in its hash chain until the table is rebuilt, which is the rarer the
 * larger the table is. So the chain of such a key grows with the size of the map, and each miss walks
 * all of it. This map only empties a deleted entry, and removes the empty ones in batches.
 */

/** A batch has at most this many entries. A map with fewer live entries deletes at once. */
export const EMPTY_ENTRIES_MAX = 1024

export class LazyDeleteMap<V extends object> {
  readonly #entries = new Map<string, V | undefined>()
  #emptyKeys: Set<string> | undefined

  get size(): number {
    return this.#entries.size - (this.#emptyKeys?.size ?? 0)
  }

  get(key: string): V | undefined {
    return this.#entries.get(key)
  }

  set(key: string, value: V): void {
    const { size } = this.#entries
    if (this.#entries.set(key, value).size === size) this.#emptyKeys?.delete(key)
  }

  delete(key: string): void {
    if (this.size > EMPTY_ENTRIES_MAX && (this.#emptyKeys?.size ?? 0) < EMPTY_ENTRIES_MAX) {
      if (this.#entries.get(key) === undefined) return
      this.#entries.set(key, undefined)
      ;(this.#emptyKeys ??= new Set()).add(key)
      return
    }
    for (const empty of this.#emptyKeys ?? []) this.#entries.delete(empty)
    this.#emptyKeys = undefined
    this.#entries.delete(key)
  }

  *keys(): Generator<string, undefined> {
    for (const [key, value] of this.#entries) if (value !== undefined) yield key
  }

  *values(): Generator<V, undefined> {
    for (const value of this.#entries.values()) if (value !== undefined) yield value
  }
}
