/** Ends the load of a map that does not fit into the heap with MEMORY_FULL. Otherwise V8 would abort the process. */
import { FILL_SHARES } from '../core/memory/memory-shares.ts'
import { HearsayError } from '../errors.ts'
import { processMemory } from './process-memory.ts'
import type { ProcessMemory } from './process-memory.ts'

const MiB = 1024 * 1024
/** A garbage collection is worth its time when this much more of the limit is in use than after the last one. */
const LOAD_STEP = 0.03

export class LoadGuard {
  readonly #path: string
  readonly #memory: ProcessMemory
  readonly #limit: number
  #next: number

  constructor(path: string, memory = processMemory) {
    this.#path = path
    this.#memory = memory
    this.#limit = memory.heapLimit()
    this.#next = FILL_SHARES.load * this.#limit
  }

  /** Call it after each small step of a load. `bytesToCome`: what a later step will take at once. */
  readonly check = (bytesToCome = 0): void => {
    for (const collection of ['young', 'full'] as const) {
      if (this.#usedHeapBytes() + bytesToCome < this.#next) return
      this.#memory.collect(collection)
    }
    const needed = this.#usedHeapBytes() + bytesToCome
    this.#next = Math.max(FILL_SHARES.load * this.#limit, needed + LOAD_STEP * this.#limit)
    if (needed < FILL_SHARES.load * this.#limit) return
    const has = Math.round(this.#limit / MiB)
    throw new HearsayError(
      'MEMORY_FULL',
      `the map in ${this.#path} does not fit into the memory of this process (${has} MiB of heap). Start hearsayd with more memory, ` +
        `for example NODE_OPTIONS=--max-old-space-size=${2 * has}. Nothing was changed`,
    )
  }

  /** Young objects count: those of a load survive, and one collection may move more of them than the old generation can take. */
  #usedHeapBytes(): number {
    return this.#memory.heapUsed() + this.#memory.youngUsed()
  }
}
