/** What the engine provides to its components: time, effect sink, metrics and commit queue. */
import { CommitQueue } from '../commits/commit-queue.ts'
import type { CoreEffect } from '../contract/events.ts'
import type { Now } from '../base/now.ts'
import { UnsyncedCommits } from '../commits/unsynced-commits.ts'
import type { CommitWork } from '../commits/work.ts'
import type { LogRateLimiter } from './log-rate-limiter.ts'

export class EngineHost {
  readonly commits = new CommitQueue()
  readonly unsynced = new UnsyncedCommits((work) => this.commits.submit(work))
  readonly #counters = new Map<string, number>()
  #effects: CoreEffect[] = []
  #now: Now
  /**
   * Rate-limits the log messages of a named map, because untrusted leaves can trigger them at will.
   * Undefined for the map `default` and on a read-only replica.
   */
  logRateLimiter: LogRateLimiter | undefined

  constructor(now: Now) {
    this.#now = now
  }

  // Arrow functions, so that they stay bound when they are passed to components as callbacks.

  readonly now = (): Now => this.#now
  readonly emit = (effect: CoreEffect): void => {
    if (this.logRateLimiter?.shouldEmit(effect, this.#now.mono) !== false)
      this.#effects.push(effect)
  }
  readonly submit = (work: CommitWork): void => this.commits.submit(work)
  readonly count = (name: string, by: number): void => {
    this.#counters.set(name, (this.#counters.get(name) ?? 0) + by)
  }

  /** Sets the time for the events that follow. */
  setNow(now: Now): void {
    this.#now = now
  }

  /** Returns the buffered effects, and clears the buffer. */
  takeEffects(): CoreEffect[] {
    const effects = this.#effects
    this.#effects = []
    return effects
  }

  counters(): Record<string, number> {
    return Object.fromEntries(this.#counters)
  }
}
