/**
 * The memory of the caches that can be built again: the indexes of all maps. They get what the maps leave free, and the monitor
 * counts their memory as free, so they never cause a refusal. The least recently used is dropped first.
 */
import { addFootprint } from '../core/memory/request-memory.ts'
import type { MemoryFootprint } from '../core/memory/request-memory.ts'

/** Caches grow only into this share of their room, so that the next write does not drop what was just built. */
const GROWTH_SHARE = 7 / 8
/** About what one step adds to an index. */
const STEP_BYTES = 128 * 1024

export interface Cache {
  readonly footprint: MemoryFootprint
  /** Calls `release`. */
  drop(): void
}

export class CacheBudget {
  /** The size of each cache when it was last counted. The least recently used comes first. */
  readonly #sizes = new Map<Cache, number>()
  readonly #onGarbage: (bytes: number) => void
  #bytes = 0
  #roomBytes = 0

  constructor(onGarbage: (bytes: number) => void) {
    this.#onGarbage = onGarbage
  }

  get footprint(): MemoryFootprint {
    const all = { heap: 0, external: 0 }
    for (const { footprint } of this.#sizes.keys()) addFootprint(all, footprint, 1)
    return all
  }

  setRoom(bytes: number): void {
    for (const cache of this.#sizes.keys()) this.#count(cache)
    this.#shrinkTo((this.#roomBytes = bytes))
  }

  /** A map has grown since the room was set. */
  takeRoom(bytes: number): void {
    if (bytes > 0) this.#shrinkTo((this.#roomBytes -= bytes))
  }

  /** Whether caches may grow by a step. For that it drops any but these. */
  makeRoom(kept: readonly Cache[]): boolean {
    return this.#shrinkTo(GROWTH_SHARE * this.#roomBytes - STEP_BYTES, kept)
  }

  /** Counts a cache, as the most recently used one. */
  use(cache: Cache): void {
    this.#forget(cache)
    this.#count(cache)
  }

  release(cache: Cache): void {
    this.#onGarbage(this.#forget(cache))
  }

  /** Returns whether there was a cache. */
  dropAll(): boolean {
    const hasAny = this.#sizes.size > 0
    this.#shrinkTo(-1)
    return hasAny
  }

  #count(cache: Cache): void {
    const { heap, external } = cache.footprint
    this.#bytes += heap + external - (this.#sizes.get(cache) ?? 0)
    this.#sizes.set(cache, heap + external)
  }

  #forget(cache: Cache): number {
    const bytes = this.#sizes.get(cache) ?? 0
    this.#sizes.delete(cache)
    this.#bytes -= bytes
    return bytes
  }

  #shrinkTo(bytes: number, kept: readonly Cache[] = []): boolean {
    for (const cache of this.#sizes.keys()) {
      if (this.#bytes <= bytes) break
      if (!kept.includes(cache)) cache.drop()
    }
    return this.#bytes <= bytes
  }
}
