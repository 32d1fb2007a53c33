/** Draws a history from a seed, and records it as a scenario. */
import { Seeded } from '../../../harness/seeded.ts'
import type { History } from './history.ts'
import type { LostHubSteps } from './lost-hub.ts'
import type { Scenario, Script } from './script.ts'

type Weights = Partial<Record<keyof (History['steps'] & LostHubSteps['steps']), number>>

const USUAL: Weights = {
  meet: 12,
  invite: 3,
  join: 3,
  withdraw: 6,
  give: 3,
  changeKey: 2,
  backUp: 1,
  resize: 2,
  grantWriting: 4,
  bootBoxedDevice: 4,
}

const ACCIDENTS: Weights = {
  shareKey: 2,
  restore: 2,
  recover: 1,
  steal: 2,
  setClock: 1,
  review: 1,
  replaceHub: 2,
  bootBatchInPartition: 1,
  takeOverTwice: 1,
  undoTheft: 2,
}

const repeatByWeight = (weights: Weights): string[] =>
  Object.entries(weights).flatMap(([name, weight]) => Array.from({ length: weight }, () => name))

export class DrawnScript implements Script {
  readonly scenario: Scenario
  readonly #random: Seeded
  readonly #length: number

  constructor(seed: number) {
    this.#random = new Seeded(seed, 'roster')
    this.#length = this.#random.int(10, 45)
    this.scenario = { keys: seed, isCalm: this.#random.chance(0.1), steps: [] }
  }

  *steps(): Iterable<string> {
    const usual = repeatByWeight(USUAL)
    const all = [...usual, ...repeatByWeight(ACCIDENTS)]
    yield this.#begin('found')
    const recoveryKeyAt = this.#random.int(0, 8)
    for (let at = 0; at < this.#length; at++) {
      if (at === recoveryKeyAt) yield this.#begin('makeRecoveryKey')
      const isSafe = this.scenario.isCalm === true || at < recoveryKeyAt
      yield this.#begin(this.#random.pick(isSafe ? usual : all))
    }
    yield this.#begin('heal')
  }

  pick(choice: string, options: readonly string[]): number {
    const index = this.#random.int(0, options.length - 1)
    this.#record(choice, options[index]!)
    return index
  }

  chance(choice: string, probability: number): boolean {
    const isYes = this.#random.chance(probability)
    this.#record(choice, isYes ? 'yes' : 'no')
    return isYes
  }

  #begin(step: string): string {
    this.scenario.steps.push(step)
    return step
  }

  #record(choice: string, option: string): void {
    const { steps } = this.scenario
    steps.push(`${steps.pop()} ${choice}=${option}`)
  }
}
