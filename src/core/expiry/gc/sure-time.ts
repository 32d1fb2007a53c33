/**
 * A time that has surely passed: the last time of a trusted clock, plus the time for which this daemon
 * has run since. A daemon that is cut off doubts its clock after a restart, and still frees what had expired by then.
 */
import type { EngineContext } from '../../context/engine-context.ts'

/** A restart loses up to this much of the running time. */
const STORE_EVERY_MS = 60_000

export class SureTime {
  readonly #engine: EngineContext
  /** The sure time minus the monotonic time. */
  #offset: number
  /** Undefined while the clock is trusted, because the time of the latest commit then serves. */
  stored: number | undefined

  constructor(engine: EngineContext, stored: number | undefined, latestCommitAt: number) {
    this.#engine = engine
    this.stored = stored
    this.#offset = (stored ?? latestCommitAt) - engine.now().mono
  }

  get now(): number {
    return Math.max(0, Math.floor(this.#engine.now().mono + this.#offset))
  }

  /** Called for each commit. Returns whether `stored` has changed. */
  update(): boolean {
    const { wall, mono } = this.#engine.now()
    const before = this.stored
    if (!this.#engine.isClockInDoubt()) {
      this.#offset = wall - mono
      this.stored = undefined
    } else if (this.now >= (before ?? -Infinity) + STORE_EVERY_MS) this.stored = this.now
    return this.stored !== before
  }
}
