/** What the engine provides to its parts: the time, a sink for effects, counters, and the commit queue. */
import { Commits } from './commits.ts'
import type { CoreEffect } from './events.ts'
import type { Now } from './now.ts'
import type { Work } from './work.ts'

export class EngineHost {
  readonly commits = new Commits()
  readonly #counters = new Map<string, number>()
  #effects: CoreEffect[] = []
  #now: Now

  constructor(now: Now) {
    this.#now = now
  }

  // Functions of their own, because the parts get them one by one.

  readonly now = (): Now => this.#now
  readonly emit = (effect: CoreEffect): void => void this.#effects.push(effect)
  readonly submit = (work: Work): void => this.commits.submit(work)
  readonly count = (name: string, by: number): void => {
    this.#counters.set(name, (this.#counters.get(name) ?? 0) + by)
  }

  /** The next event happens now. */
  begin(now: Now): void {
    this.#now = now
  }

  /** The effects of the event. */
  end(): CoreEffect[] {
    const effects = this.#effects
    this.#effects = []
    return effects
  }

  counters(): Record<string, number> {
    return Object.fromEntries(this.#counters)
  }
}
