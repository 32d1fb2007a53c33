/**
 * Bounds how stale the local data is, compared to members that are not directly connected. A
 * fleet-wide convergence check (`core/convergence/fleet-convergence-check.ts`) holds for the moment
 * when it began. Reads share checks, and only one check runs at a time.
 */
import type { FleetConvergenceResult } from '../../core/query-results.ts'
import type { Now } from '../../core/now.ts'
import { settlesWithin } from '../../util/settles-within.ts'
import { readSystemClocks } from '../now.ts'

export interface FleetEcho {
  began: Now
  result: FleetConvergenceResult
}

export class FleetFreshness {
  readonly #ask: (withinMs: number) => Promise<FleetConvergenceResult>
  #latest: FleetEcho | undefined
  #running: Promise<FleetEcho> | undefined

  constructor(ask: (withinMs: number) => Promise<FleetConvergenceResult>) {
    this.#ask = ask
  }

  /**
   * A check that began at `requestedAt` or later, or one at most `staleMs` older whose result
   * `suffices`. Undefined if the time runs out while the check of another read is running.
   */
  async getRecentFleetCheck(
    asked: Now,
    { staleMs, timeoutMs }: { staleMs: number; timeoutMs: number },
    suffices: (result: FleetConvergenceResult) => boolean,
  ): Promise<FleetEcho | undefined> {
    for (;;) {
      const latest = this.#latest
      if (latest !== undefined) {
        if (latest.began.mono >= asked.mono) return latest
        if (ageOf(latest, asked) <= staleMs && suffices(latest.result)) return latest
      }
      const leftMs = asked.mono + timeoutMs - performance.now()
      if (this.#running === undefined) return this.#startFleetCheck(Math.max(0, leftMs))
      if (!(await settlesWithin(this.#running, leftMs))) return undefined
    }
  }

  async #startFleetCheck(withinMs: number): Promise<FleetEcho> {
    const began = readSystemClocks()
    this.#running = this.#ask(withinMs)
      .then((result) => (this.#latest = { began, result }))
      .finally(() => (this.#running = undefined))
    return this.#running
  }
}

/** Uses both clocks, because the monotonic one stops while the machine sleeps. */
export function ageOf({ began }: FleetEcho, asked: Now): number {
  if (began.mono >= asked.mono) return 0
  return Math.max(asked.mono - began.mono, Math.abs(asked.wall - began.wall))
}
