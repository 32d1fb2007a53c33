/**
 * Bounds how stale the local data is, compared to members that are not directly connected. A
 * fleet-wide convergence check (`core/convergence/fleet-convergence-check.ts`) holds for the moment
 * when it began. Reads share checks, and only one check runs at a time.
 */
import type { FleetConvergenceResult } from '../../core/contract/query-results.ts'
import type { Now } from '../../core/base/now.ts'
import { settlesWithin } from '../../util/settles-within.ts'
import { readSystemClocks } from '../base/now.ts'

/** The reasons for a failed check that the next check will probably not meet. */
const TRANSIENT_REASONS: ReadonlySet<string> = new Set(['link-lost', 'linked-meanwhile'])
/** How many checks that failed for such reasons one read passes over. */
const RETRIES_MAX = 3

export interface TimedConvergenceCheck {
  began: Now
  result: FleetConvergenceResult
}

export class ConvergenceCheckCache {
  readonly #runCheck: (withinMs: number) => Promise<FleetConvergenceResult>
  #latest: TimedConvergenceCheck | undefined
  #running: Promise<TimedConvergenceCheck> | undefined

  constructor(runCheck: (withinMs: number) => Promise<FleetConvergenceResult>) {
    this.#runCheck = runCheck
  }

  /**
   * A check that began at `requestedAt` or later, or one at most `staleMs` older whose result
   * `suffices`. Undefined if the time runs out while the check of another read is running.
   * A check that failed only because links changed is repeated while there is time.
   */
  async getOrRunCheck(
    requestedAt: Now,
    { staleMs, timeoutMs }: { staleMs: number; timeoutMs: number },
    suffices: (result: FleetConvergenceResult) => boolean,
  ): Promise<TimedConvergenceCheck | undefined> {
    let failed: TimedConvergenceCheck | undefined
    for (let retries = 0; ;) {
      const latest = this.#latest
      const leftMs = requestedAt.mono + timeoutMs - performance.now()
      if (latest !== undefined && latest !== failed) {
        if (latest.began.mono >= requestedAt.mono) {
          if (!isTransientFailure(latest.result) || leftMs <= 0 || retries++ === RETRIES_MAX)
            return latest
          failed = latest
        } else if (convergenceCheckAgeMs(latest, requestedAt) <= staleMs && suffices(latest.result))
          return latest
      }
      if (this.#running === undefined) await this.#startConvergenceCheck(Math.max(0, leftMs))
      else if (!(await settlesWithin(this.#running, leftMs))) return failed
    }
  }

  async #startConvergenceCheck(withinMs: number): Promise<TimedConvergenceCheck> {
    const began = readSystemClocks()
    this.#running = this.#runCheck(withinMs)
      .then((result) => (this.#latest = { began, result }))
      .finally(() => (this.#running = undefined))
    return this.#running
  }
}

function isTransientFailure({ laggards }: FleetConvergenceResult): boolean {
  return laggards.length > 0 && laggards.every(({ why }) => TRANSIENT_REASONS.has(why))
}

/** Uses both clocks, because the monotonic one stops while the machine sleeps. */
export function convergenceCheckAgeMs({ began }: TimedConvergenceCheck, requestedAt: Now): number {
  if (began.mono >= requestedAt.mono) return 0
  return Math.max(requestedAt.mono - began.mono, Math.abs(requestedAt.wall - began.wall))
}
