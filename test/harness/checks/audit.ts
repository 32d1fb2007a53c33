/**
 * Applies each entry of `excuses.ts` only to the checkers that it lists. Counts how many checks each checker has judged, and how
 * often each entry has saved one.
 */
import assert from 'node:assert/strict'
import { CheckFailure } from './check-failure.ts'
import { reaches } from './excuses.ts'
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
  /** Of the check under way. */
  #checker: Checker | undefined

  /**
   * Runs one check. Under one of the `waivers` it may fail in any way, so it does not count as judged even if it passes. The
   * waiver is used only if it fails.
   */
  judge(checker: Checker, run: () => void, waivers?: Excuses): void {
    const waiver = waivers && firstOf(waivers, checker)
    const outer = this.#checker
    this.#checker = checker
    this.#isWeakened = waiver !== undefined
    try {
      run()
    } catch (error) {
      if (waiver === undefined || !(error instanceof CheckFailure)) throw error
      this.#use(waiver)
    } finally {
      this.#checker = outer
    }
    this.#count(checker, !this.#isWeakened)
  }

  /** The check under way does not count as judged if one of these applies, because it would excuse most failures. */
  weaken(excuses: Excuses): void {
    this.#isWeakened ||= firstOf(excuses, this.#judging) !== undefined
  }

  /** For a check that cannot even run under a waiver. Returns whether one applies. */
  skips(checker: Checker, waivers: Excuses): boolean {
    const isWaived = this.excusesFor(checker, waivers)
    if (isWaived) this.#count(checker, false)
    return isWaived
  }

  /** Ask only when the property is violated, so that a count of zero means that nothing needs the excuse. */
  excuses(candidates: Excuses): boolean {
    return this.excusesFor(this.#judging, candidates)
  }

  /** `excuses` for a check that runs outside of `judge`. */
  excusesFor(checker: Checker, candidates: Excuses): boolean {
    const excuse = firstOf(candidates, checker)
    if (excuse !== undefined) this.#use(excuse)
    return excuse !== undefined
  }

  get #judging(): Checker {
    assert.ok(this.#checker !== undefined, 'outside of judge, excusesFor must name the checker')
    return this.#checker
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

export function firstOf(candidates: Excuses, checker?: Checker): Excuse | undefined {
  return (Object.keys(candidates) as Excuse[]).find(
    (name) => candidates[name] && (checker === undefined || reaches(name, checker)),
  )
}
