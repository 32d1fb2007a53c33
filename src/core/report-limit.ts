/**
 * Rate-limits a map's log lines and its entries in the conflicts file, because an untrusted leaf
 * daemon can trigger both at will (N4 map-isolation). The counters still count every occurrence.
 *
 * Rules: docs/internals/maps.md#writers
 */
import type { CoreEffect } from './events.ts'
import { estimateItemBytes } from './map/item.ts'
import type { MemoryBound } from './map/memory-bound.ts'

const PERIOD_MS = 10 * 60_000
/** Log lines per period for each message, so that one message cannot crowd out another. */
const LINES_MAX = 10

export class ReportLimit {
  readonly #memory: MemoryBound
  readonly #lines = new Map<string, number>()
  #twinBytes = 0
  /** Monotonic time when the current rate-limit period ends. */
  #periodEndsAt = -Infinity

  constructor(memory: MemoryBound) {
    this.#memory = memory
  }

  allows(effect: CoreEffect, mono: number): boolean {
    if (effect.type !== 'log' && effect.type !== 'twin') return true
    if (mono >= this.#periodEndsAt) {
      this.#periodEndsAt = mono + PERIOD_MS
      this.#lines.clear()
      this.#twinBytes = 0
    }
    if (effect.type === 'twin') {
      if (this.#twinBytes > this.#memory.bufferBytes) return false
      this.#twinBytes += estimateItemBytes(effect.kept) + estimateItemBytes(effect.lost)
      return true
    }
    const lines = this.#lines.get(effect.message) ?? 0
    this.#lines.set(effect.message, lines + 1)
    return lines < LINES_MAX
  }
}
