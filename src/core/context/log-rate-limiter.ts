/**
 * Rate-limits a map's log lines, and the dot conflicts that it saves to `conflicts.jsonl`. An
 * untrusted leaf daemon can trigger both at will (N4 map-isolation). Metrics still count every
 * occurrence.
 *
 * Rules: docs/internals/maps.md#writers
 */
import type { CoreEffect } from '../contract/events.ts'
import { estimateItemBytes } from '../items/item.ts'
import type { MemoryLimiter } from '../memory/memory-limiter.ts'

const PERIOD_MS = 10 * 60_000
/**
 * How often the same log text may be logged per period. Each text has its own count, so a frequent
 * one cannot crowd out the others.
 */
const LINES_MAX = 10

export class LogRateLimiter {
  readonly #memory: MemoryLimiter
  readonly #lineCounts = new Map<string, number>()
  #conflictBytes = 0
  /** Monotonic time when the current rate-limit period ends. */
  #periodEndsAt = -Infinity

  constructor(memory: MemoryLimiter) {
    this.#memory = memory
  }

  shouldEmit(effect: CoreEffect, mono: number): boolean {
    if (effect.type !== 'log' && effect.type !== 'twin') return true
    if (mono >= this.#periodEndsAt) {
      this.#periodEndsAt = mono + PERIOD_MS
      this.#lineCounts.clear()
      this.#conflictBytes = 0
    }
    if (effect.type === 'twin') {
      if (this.#conflictBytes > this.#memory.plan.hardLimit) return false
      this.#conflictBytes += estimateItemBytes(effect.kept) + estimateItemBytes(effect.lost)
      return true
    }
    const lines = this.#lineCounts.get(effect.message) ?? 0
    this.#lineCounts.set(effect.message, lines + 1)
    return lines < LINES_MAX
  }
}
