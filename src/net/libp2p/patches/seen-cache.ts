/**
 * What gossipsub remembers of the payloads that it has seen, for a time.
 *
 * Its own cache goes by the wall clock: after that was set back by an hour, nothing is forgotten for an hour. This one goes by the
 * monotonic clock, and has the same methods.
 */
export class SeenCache<T> {
  readonly #validMs: number
  readonly #mono: () => number
  /** In the order in which they expire. */
  readonly #entries = new Map<string, { value: T; until: number }>()

  constructor(validMs: number, mono: () => number = () => performance.now()) {
    this.#validMs = validMs
    this.#mono = mono
  }

  get size(): number {
    return this.#entries.size
  }

  /** Returns whether the key was there already. Its expiry then stays as it is. */
  put(key: string, value: T): boolean {
    if (this.#entries.has(key)) return true
    this.#entries.set(key, { value, until: this.#mono() + this.#validMs })
    return false
  }

  has(key: string): boolean {
    return this.#entries.has(key)
  }

  get(key: string): T | undefined {
    const entry = this.#entries.get(key)
    return entry !== undefined && entry.until >= this.#mono() ? entry.value : undefined
  }

  prune(): void {
    const now = this.#mono()
    for (const [key, { until }] of this.#entries) {
      if (until >= now) break
      this.#entries.delete(key)
    }
  }

  clear(): void {
    this.#entries.clear()
  }
}
