/** Counts how many checks each checker has judged, and how often each entry of `excuses.ts` has saved one. */
import { CheckFailure } from './check-failure.ts'
import type { Checker, Excuse } from './excuses.ts'

/** Whether each of some excuses applies. The first that does is counted. */
export type Excuses = Partial<Record<Excuse, boolean>>

export interface AuditCounts {
  /** Checks while faults last, and those of them to which no excuse applied. */
  checks: Partial<Record<Checker, number>>
  judged: Partial<Record<Checker, number>>
  /** In the whole run. */
  uses: Partial<Record<Excuse, number>>
}

export class Audit {
  readonly counts: AuditCounts = { checks: {}, judged: {}, uses: {} }
  areFaultsOn = false
  /** Whether an excuse applies to the check under way. */
  #isWeakened = false

  /**
   * Runs one check. Under one of the `waivers` it may fail in any way, so it does not count as judged even if it passes. The
   * waiver is used only if it fails.
   */
  judge(checker: Checker, run: () => void, waivers?: Excuses): void {
    const waiver = waivers && firstOf(waivers)
    this.#isWeakened = waiver !== undefined
    try {
      run()
    } catch (error) {
      if (waiver === undefined || !(error instanceof CheckFailure)) throw error
      this.#use(waiver)
    }
    this.#count(checker, !this.#isWeakened)
  }

  /** The check under way does not count as judged if one of these applies, because it would excuse most failures. */
  weaken(excuses: Excuses): void {
    this.#isWeakened ||= firstOf(excuses) !== undefined
  }

  /** For a check that cannot even run under a waiver. Returns whether one applies. */
  skips(checker: Checker, waivers: Excuses): boolean {
    const isWaived = this.excuses(waivers)
    if (isWaived) this.#count(checker, false)
    return isWaived
  }

  /** Ask only when the property is violated, so that a count of zero means that nothing needs the excuse. */
  excuses(candidates: Excuses): boolean {
    const excuse = firstOf(candidates)
    if (excuse !== undefined) this.#use(excuse)
    return excuse !== undefined
  }

  #use(excuse: Excuse): void {
    this.#isWeakened = true
    this.counts.uses[excuse] = (this.counts.uses[excuse] ?? 0) + 1
  }

  #count(checker: Checker, isJudged: boolean): void {
    if (!this.areFaultsOn) return
    const { checks, judged } = this.counts
    checks[checker] = (checks[checker] ?? 0) + 1
    if (isJudged) judged[checker] = (judged[checker] ?? 0) + 1
  }
}

export function firstOf(candidates: Excuses): Excuse | undefined {
  return (Object.keys(candidates) as Excuse[]).find((name) => candidates[name])
}
