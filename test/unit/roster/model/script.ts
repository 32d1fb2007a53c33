/** Where a history gets its steps and their choices: from a seed (`generator.ts`), or from a stored scenario. */
import assert from 'node:assert/strict'

export interface Scenario {
  /** Seeds the keys and the ticket ids, and nothing else. */
  keys: number
  /** A calm fleet has one admin machine and no accident, so it must never raise an alarm. */
  isCalm?: boolean
  /**
   * Each is the name of a step of `history.ts` or `lost-hub.ts`, followed by its choices:
   * `withdraw on=hub kind=ticket ticket=leaf2`. A choice that is left out takes its first option, or `no`.
   * The second machine with the name `hub` is `hub#2`. The last step is `heal`.
   */
  steps: string[]
}

export interface Script {
  /** The steps so far, in the notation of a stored scenario. */
  readonly scenario: Scenario
  /** The name of each step. The choices until the next one belong to it. */
  steps(): Iterable<string>
  /** Returns an index of `options`. A seed draws each entry equally often, so a repeated option has more weight. */
  pick(choice: string, options: readonly string[]): number
  chance(choice: string, probability: number): boolean
}

/** Fails if a stored choice is no longer offered, so that a scenario cannot turn into another one unnoticed. */
export class StoredScript implements Script {
  readonly scenario: Scenario
  readonly #stored: readonly string[]
  /** The choices of the current step that are still to be made. */
  #left: string[] = []

  constructor(stored: Scenario) {
    this.scenario = { ...stored, steps: [] }
    this.#stored = stored.steps
  }

  *steps(): Iterable<string> {
    for (const step of this.#stored) {
      const [name, ...choices] = step.split(' ')
      this.#left = choices
      this.scenario.steps.push(step)
      yield name!
      assert.deepEqual(this.#left, [], `"${step}" has choices that were not offered`)
    }
  }

  pick(choice: string, options: readonly string[]): number {
    const at = this.#left.findIndex((one) => one.startsWith(`${choice}=`))
    if (at === -1) return 0
    const stored = this.#left.splice(at, 1)[0]!
    const index = options.indexOf(stored.slice(choice.length + 1))
    assert.ok(index !== -1, `${stored} is not offered, only ${options.join(', ')}`)
    return index
  }

  chance(choice: string): boolean {
    return this.pick(choice, ['no', 'yes']) === 1
  }
}
