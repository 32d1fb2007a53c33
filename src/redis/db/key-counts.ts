/** The keys of each database, for INFO. Counting reads every key, and clients send INFO with each new connection. */
import { DATABASE_COUNT } from '../../core/data-types/index.ts'
import type { IndexedView } from './read-view.ts'
import { shownKeys } from './shown-keys.ts'
import { endOf } from './values.ts'

/** The count of a large map is reused for this many times the CPU time that it took. */
const REUSE_FACTOR = 20

export interface KeyCount {
  database: number
  keys: number
  /** Keys with an expiry. */
  expires: number
  /** Of all those together. */
  ttlMs: number
}

export class KeyCounts {
  /** Of the databases that have keys. */
  latest: readonly KeyCount[] = []
  readonly #view: () => IndexedView
  #counting: Promise<void> | undefined
  #reusedUntil = -Infinity

  constructor(view: () => IndexedView) {
    this.#view = view
  }

  /** A small map is counted at once. For a large one, `latest` is new when the promise resolves. */
  refresh(): Promise<void> | undefined {
    if (this.#counting !== undefined || performance.now() < this.#reusedUntil) return this.#counting
    const steps = countKeys(this.#view())
    const first = steps.next()
    if (first.done === true) this.latest = first.value
    else this.#counting = this.#finish(steps)
    return this.#counting
  }

  async #finish(steps: Generator<void, KeyCount[]>): Promise<void> {
    for (let tookMs = 0; ;) {
      await new Promise((resolve) => setImmediate(resolve))
      const began = performance.now()
      const step = steps.next()
      tookMs += performance.now() - began
      if (step.done !== true) continue
      this.latest = step.value
      this.#reusedUntil = performance.now() + REUSE_FACTOR * tookMs
      this.#counting = undefined
      return
    }
  }
}

function* countKeys(view: IndexedView): Generator<void, KeyCount[]> {
  const counts: KeyCount[] = []
  for (let database = 0; database < DATABASE_COUNT; database++) {
    const count = { database, keys: 0, expires: 0, ttlMs: 0 }
    for (const key of shownKeys(view, database)) {
      if (key === undefined) {
        yield
        continue
      }
      count.keys++
      const end = endOf(view, key)
      if (end === 0) continue
      count.expires++
      count.ttlMs += end - view.wall
    }
    if (count.keys > 0) counts.push(count)
  }
  return counts
}
