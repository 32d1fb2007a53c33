/**
 * What the process may still take before the kernel kills it.
 *
 * The limits of maps and requests count live memory, each for itself. On a small machine their sum, with garbage and the buffers
 * of clients, is more than there is. So whatever is large also asks here, where everything counts.
 */
import type { MapSizeLimits } from '../core/memory/memory-limiter.ts'
import type { ProcessMemory } from './process-memory.ts'

const MiB = 1024 * 1024
/** The reserves below are for a machine of at least this size, and shrink with a smaller one. */
const SMALL_MACHINE_BYTES = 256 * MiB
/** Code, the store's buffers, and what the allocator keeps. On a large machine the default limit leaves more. */
const NATIVE_BYTES = 40 * MiB
/** For what cannot ask first: a peer's largest value as it arrives, and small requests. */
const UNASKED_BYTES = 32 * MiB
/** What maps leave to requests. Changes of peers may take half of it. */
const REQUESTS_BYTES = 32 * MiB
/** A collection is repeated when the process has grown by this share of the machine, or after a pause. */
const GROWTH_SHARE = 1 / 32
const PAUSE_MS_MIN = 1_000
/** The pause is at least so many times as long as the collection. */
const PAUSE_FACTOR = 10

export class MachineRoom {
  readonly #memory: ProcessMemory
  readonly #machineBytes: number
  readonly #scale: number
  readonly #dropCaches: () => boolean
  /** What was free after the latest collection, and when its pause ends. */
  #collected = { free: Infinity, pauseUntil: -Infinity }

  /** @param dropCaches returns whether it has freed anything */
  constructor(memory: ProcessMemory, dropCaches: () => boolean) {
    this.#dropCaches = dropCaches
    this.#memory = memory
    this.#machineBytes = memory.machineMemory()
    this.#scale = Math.min(1, this.#machineBytes / SMALL_MACHINE_BYTES)
  }

  /** Collects garbage first, if less than `wanted` is free and that may help. If that is not enough, it drops the caches. */
  readonly free = (wanted: number): number => {
    const free = this.#measure()
    if (free >= wanted) return free
    const hasGrown = free < this.#collected.free - GROWTH_SHARE * this.#machineBytes
    const isPaused = !hasGrown && performance.now() < this.#collected.pauseUntil
    const found = isPaused ? free : this.#collect()
    return found < wanted && this.#dropCaches() ? this.#collect() : found
  }

  #collect(): number {
    const began = performance.now()
    this.#memory.collect()
    // V8 counts dead buffers until its next collection begins.
    this.#memory.collect('young')
    const now = performance.now()
    const pauseUntil = now + Math.max(PAUSE_MS_MIN, PAUSE_FACTOR * (now - began))
    this.#collected = { free: this.#measure(), pauseUntil }
    return this.#collected.free
  }

  /** By how much the maps may grow. Garbage counts, and is not collected. Caches would make room. */
  mapGrowth(cacheBytes: number): MapSizeLimits {
    const [free, requests] = [this.#measure() + cacheBytes, this.#scale * REQUESTS_BYTES]
    return { writes: free - requests, peers: free - requests / 2 }
  }

  #measure(): number {
    const reserve = this.#scale * (NATIVE_BYTES + UNASKED_BYTES)
    return this.#machineBytes - reserve - this.#memory.footprint()
  }
}
