/** The steps of a scenario while it is generated. */
import type { Action, Step } from '../scenario.ts'

export class Timeline {
  readonly #steps: Step[] = []
  /** The time of the latest step, or a later one until which the faults must last. */
  endMs = 0

  /** Returns the step's id, by which other steps refer to it. */
  add(at: number, action: Action): number {
    const id = this.#steps.length
    this.#steps.push({ id, at, ...action })
    this.extendTo(at)
    return id
  }

  extendTo(ms: number): void {
    this.endMs = Math.max(this.endMs, ms)
  }

  steps(): Step[] {
    return this.#steps.toSorted((a, b) => a.at - b.at)
  }
}
