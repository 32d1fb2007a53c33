/**
 * Looks up generations by key and id.
 *
 * Nearly every key has one generation, which costs only one Map entry. A key that repeatedly
 * expires and is recreated while a member is away may have thousands, so no lookup scans them.
 */
interface Entry {
  readonly key: string
  readonly id: string
  readonly subkeys: object | undefined
}

const NONE: readonly never[] = []

/** The generations of a key that has more than one, by id. */
class GenerationsById<T> extends Map<string, T> {
  withSubkeys: readonly T[] = NONE
}

export class GenerationTable<T extends Entry> {
  readonly #byKey = new Map<string, T | GenerationsById<T>>()
  #size = 0

  get size(): number {
    return this.#size
  }

  *all(): Generator<T, undefined> {
    for (const found of this.#byKey.values()) {
      if (found instanceof GenerationsById) yield* found.values()
      else yield found
    }
    return undefined
  }

  has(key: string): boolean {
    return this.#byKey.has(key)
  }

  get(key: string, id: string): T | undefined {
    const found = this.#byKey.get(key)
    if (found instanceof GenerationsById) return found.get(id)
    return found?.id === id ? found : undefined
  }

  /** The generations of a key that have fields or members. */
  collectionGenerations(key: string): readonly T[] {
    const found = this.#byKey.get(key)
    if (found instanceof GenerationsById) return found.withSubkeys
    return found?.subkeys === undefined ? NONE : [found]
  }

  /** Adds a generation, which must not have hash fields or set members yet. */
  add(entry: T): void {
    this.#size++
    const found = this.#byKey.get(entry.key)
    if (found === undefined) this.#byKey.set(entry.key, entry)
    else if (found instanceof GenerationsById) found.set(entry.id, entry)
    else {
      const several = new GenerationsById<T>().set(found.id, found).set(entry.id, entry)
      several.withSubkeys = this.collectionGenerations(entry.key)
      this.#byKey.set(entry.key, several)
    }
  }

  /**
   * Must be called when a generation gains its first hash field or set member, or loses its last.
   */
  onSubkeysChanged(entry: T): void {
    const found = this.#byKey.get(entry.key)
    if (!(found instanceof GenerationsById)) return
    const others = found.withSubkeys.filter((one) => one !== entry)
    found.withSubkeys = entry.subkeys === undefined ? others : [...others, entry]
  }

  /** Removes a generation, which must have no hash fields or set members left. */
  delete({ key, id }: T): void {
    this.#size--
    const found = this.#byKey.get(key)
    if (!(found instanceof GenerationsById)) return void this.#byKey.delete(key)
    found.delete(id)
    if (found.size === 1) for (const last of found.values()) this.#byKey.set(key, last)
  }
}
