/**
 * How old the data here may be, compared to members that are no neighbours. A wave over the whole fleet
 * (`core/convergence/fleet-wave.ts`) proves it for the moment when the wave began. Readers share waves, and one runs at a time.
 */
import type { FleetConvergence } from '../../core/answers.ts'
import type { Now } from '../../core/now.ts'
import { settlesWithin } from '../../settles-within.ts'
import { nowOfProcess } from '../now.ts'

export interface Wave {
  began: Now
  result: FleetConvergence
}

export class FleetFreshness {
  readonly #ask: (withinMs: number) => Promise<FleetConvergence>
  #latest: Wave | undefined
  #running: Promise<Wave> | undefined

  constructor(ask: (withinMs: number) => Promise<FleetConvergence>) {
    this.#ask = ask
  }

  /**
   * A wave that began at most `staleMs` before `asked`; an earlier one only if `suffices`. Undefined if the waves of other
   * readers take all the time.
   */
  async since(
    asked: Now,
    { staleMs, timeoutMs }: { staleMs: number; timeoutMs: number },
    suffices: (result: FleetConvergence) => boolean,
  ): Promise<Wave | undefined> {
    for (;;) {
      const latest = this.#latest
      if (latest !== undefined) {
        if (latest.began.mono >= asked.mono) return latest
        if (ageOf(latest, asked) <= staleMs && suffices(latest.result)) return latest
      }
      const leftMs = asked.mono + timeoutMs - performance.now()
      if (this.#running === undefined) return this.#begin(Math.max(0, leftMs))
      if (!(await settlesWithin(this.#running, leftMs))) return undefined
    }
  }

  async #begin(withinMs: number): Promise<Wave> {
    const began = nowOfProcess()
    this.#running = this.#ask(withinMs)
      .then((result) => (this.#latest = { began, result }))
      .finally(() => (this.#running = undefined))
    return this.#running
  }
}

/** By both clocks: the monotonic one stops while the machine sleeps. */
export function ageOf({ began }: Wave, asked: Now): number {
  if (began.mono >= asked.mono) return 0
  return Math.max(asked.mono - began.mono, Math.abs(asked.wall - began.wall))
}
