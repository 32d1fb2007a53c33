/** What the engine provides to its components: time, effect sink, metrics and commit queue. */
import { CommitQueue } from './commit-queue.ts'
import type { CoreEffect } from './events.ts'
import type { Now } from './now.ts'
import { Unsynced } from './unsynced.ts'
import type { Work } from './work.ts'
import type { ReportLimit } from './report-limit.ts'

export class EngineHost {
  readonly commits = new CommitQueue()
  readonly unsynced = new Unsynced((work) => this.commits.submit(work))
  readonly #counters = new Map<string, number>()
  #effects: CoreEffect[] = []
  #now: Now
  /** Rate-limits log messages. Undefined for the map `default`, and on a read-only replica. */
  reportLimit: ReportLimit | undefined

  constructor(now: Now) {
    this.#now = now
  }

  // Arrow functions, so that they stay bound when they are passed to components as callbacks.

  readonly now = (): Now => this.#now
  readonly emit = (effect: CoreEffect): void => {
    if (this.reportLimit?.allows(effect, this.#now.mono) !== false) this.#effects.push(effect)
  }
  readonly submit = (work: Work): void => this.commits.submit(work)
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
