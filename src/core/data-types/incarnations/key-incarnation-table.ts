import { LazyDeleteMap } from '../../base/lazy-delete-map.ts'

/**
 * What `KeyIncarnationTable` needs to know of a key incarnation (one lifetime of a key).
 *
 * The table is optimized for two cases. Nearly every key has a single incarnation, so that case
 * takes just one Map entry. But while an absent member delays garbage collection, a key that keeps
 * expiring and being recreated can have thousands, so lookups must not scan a key's incarnations.
 */
interface KeyIncarnationEntry {
  readonly key: string
  readonly id: string
  readonly subkeys: object | undefined
}

const NONE: readonly never[] = []

/** The key incarnations (lifetimes) of one key, by id. Used only if the key has several. */
class KeyIncarnationsById<T> extends Map<string, T> {
  withElements: readonly T[] = NONE
}

export class KeyIncarnationTable<T extends KeyIncarnationEntry> {
  #byKey = new LazyDeleteMap<T | KeyIncarnationsById<T>>()
  #size = 0
  #keyBytes = 0

  get size(): number {
    return this.#size
  }

  /** The total length of the keys of all entries. */
  get keyBytes(): number {
    return this.#keyBytes
  }

  *all(): Generator<T, undefined> {
    for (const found of this.#byKey.values()) {
      if (found instanceof KeyIncarnationsById) yield* found.values()
      else yield found
    }
    return undefined
  }

  hasKey(key: string): boolean {
    return this.#byKey.get(key) !== undefined
  }

  get(key: string, id: string): T | undefined {
    const found = this.#byKey.get(key)
    if (found instanceof KeyIncarnationsById) return found.get(id)
    return found?.id === id ? found : undefined
  }

  /** The key incarnations (lifetimes of a key) in which this key has collection elements. */
  listWithElements(key: string): readonly T[] {
    const found = this.#byKey.get(key)
    if (found instanceof KeyIncarnationsById) return found.withElements
    return found?.subkeys === undefined ? NONE : [found]
  }

  add(entry: T): void {
    this.#size++
    this.#keyBytes += entry.key.length
    const found = this.#byKey.get(entry.key)
    if (found === undefined) return this.#byKey.set(entry.key, entry)
    if (found instanceof KeyIncarnationsById) found.set(entry.id, entry)
    else {
      const several = new KeyIncarnationsById<T>().set(found.id, found).set(entry.id, entry)
      several.withElements = this.listWithElements(entry.key)
      this.#byKey.set(entry.key, several)
    }
    if (entry.subkeys !== undefined) this.updateHasElementsIndex(entry)
  }

  /**
   * Keeps the cached result of `listWithElements` current. Call it when a key incarnation gains its
   * first collection element, or loses its last.
   */
  updateHasElementsIndex(entry: T): void {
    const found = this.#byKey.get(entry.key)
    if (!(found instanceof KeyIncarnationsById)) return
    const others = found.withElements.filter((one) => one !== entry)
    found.withElements = entry.subkeys === undefined ? others : [...others, entry]
  }

  delete({ key, id, subkeys }: T): void {
    this.#size--
    this.#keyBytes -= key.length
    // Each lone collection passes through here, and V8 would promote what an old Map once held.
    if (this.#size === 0) return void (this.#byKey = new LazyDeleteMap())
    const found = this.#byKey.get(key)
    if (!(found instanceof KeyIncarnationsById)) return this.#byKey.delete(key)
    found.delete(id)
    if (subkeys !== undefined)
      found.withElements = found.withElements.filter((one) => one.id !== id)
    if (found.size === 1) for (const last of found.values()) this.#byKey.set(key, last)
  }
}
