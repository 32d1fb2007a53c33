/**
 * Counters and sets in whole simulated fleets, with the engine, its store, gossip and repair: messages are lost, links are cut, and nodes
 * crash. `counting.ts` has the harder histories, of replicas without an engine.
 *
 * The fleet agrees at the end of each round, and the next one begins with a reset. So this has seen exactly what was counted until then,
 * and the counter is the sum of what was acknowledged since, with or without writes that were not answered.
 */
import { cellName } from '../../src/core/data-types/cells/cells.ts'
import type { Command } from '../../src/core/data-types/write/transaction.ts'
import { readCell } from '../../src/core/data-types/read/reading.ts'
import { addMember, increment, removePart, removeKey } from '../../src/core/data-types/index.ts'
import { check } from '../support/checks/check-failure.ts'
import { binary, Fleet } from '../support/fleet.ts'
import { stateOf } from '../support/fleet-text.ts'
import type { SimNode } from '../support/fleet.ts'
import { Seeded } from '../support/seeded.ts'

const COUNTER = binary('counter')
const HASH = binary('hash')
const FIELD = binary('field')
const SET = binary('set')
const ROUNDS = 4
const STEPS_MAX = 120
const STEP_MS_MAX = 400
const AGREE_MS = 10 * 60_000
/** Above those that the fleet gives to writes. */
const FIRST_ID = 2 ** 32

interface Asked {
  /** The name of a counter or a member. */
  name: string
  by: number
  isAnswered: boolean
}

class CountingFleet {
  readonly #fleet: Fleet
  readonly #random: Seeded
  readonly #members = new Map<number, Asked>()
  #counted = new Map<number, Asked>()
  #ids = FIRST_ID

  constructor(seed: number) {
    this.#random = new Seeded(seed, 'counting fleet')
    this.#fleet = new Fleet({ seed, nodes: this.#random.int(2, 4) })
    this.#fleet.observers.push({
      after: (_node, _event, effects) => {
        for (const effect of effects) {
          if (effect.type !== 'commanded' || !effect.outcome.ok) continue
          const asked = this.#counted.get(effect.id) ?? this.#members.get(effect.id)
          if (asked !== undefined) asked.isAnswered = true
        }
      },
    })
  }

  run(): void {
    const random = this.#random
    const fleet = this.#fleet
    fleet.startAll()
    this.#agree()
    for (let round = 0; round < ROUNDS; round++) {
      this.#reset(random.pick(fleet.nodes))
      fleet.faults = {
        ...fleet.faults,
        gossipLoss: random.pick([0, 0.3, 1]),
        gossipDuplicate: random.pick([0, 0.3]),
        linkReset: random.pick([0, 0.05]),
      }
      for (let left = random.int(10, STEPS_MAX); left > 0; left--) {
        this.#step(random.pick(fleet.nodes))
        fleet.pass(random.int(0, STEP_MS_MAX))
      }
      fleet.heal()
      this.#agree()
      for (const node of fleet.nodes) this.#check(node)
    }
  }

  #reset(node: SimNode): void {
    this.#counted = new Map()
    const value = new Uint8Array([48])
    if (this.#random.chance(0.5)) this.#fleet.write(node, [{ op: 'put', key: COUNTER, value }])
    else this.#fleet.command(node, (txn) => removeKey(txn, COUNTER))
    this.#fleet.command(node, (txn) => removePart(txn, HASH, 'f', FIELD))
    // It must be durable: a crash would undo it.
    this.#fleet.pass(1_000)
  }

  #step(node: SimNode): void {
    const random = this.#random
    const fleet = this.#fleet
    const x = random.float()
    const [a, b] = random.some(fleet.nodes, 2) as [SimNode, SimNode]
    if (x < 0.05) fleet.partition(a, b)
    else if (x < 0.08) fleet.connect(a, b)
    else if (node.engine === undefined) fleet.restart(node)
    else if (x < 0.12) fleet.crash(node)
    else if (x < 0.45) this.#count(node, COUNTER)
    else if (x < 0.8) this.#count(node, cellName(HASH, 'f', FIELD), FIELD)
    else {
      const member = String(this.#ids)
      const name = cellName(SET, 'm', member)
      this.#members.set(this.#ids, { name, by: 0, isAnswered: false })
      this.#ask(node, (txn) => addMember(txn, SET, member))
    }
  }

  #count(node: SimNode, name: string, field?: string): void {
    const by = this.#random.int(1, 5)
    this.#counted.set(this.#ids, { name, by, isAnswered: false })
    const key = field === undefined ? name : HASH
    this.#ask(node, (txn) => increment(txn, key, BigInt(by), field))
  }

  #ask(node: SimNode, run: Command<unknown>): void {
    const event = { type: 'command', id: this.#ids++, run, bytes: 0, isWhole: false } as const
    this.#fleet.dispatch(node, event)
  }

  #agree(): void {
    this.#fleet.pass(50)
    const isEqual = (): boolean => new Set(this.#fleet.nodes.map(stateOf)).size === 1
    check(this.#fleet.until(isEqual, AGREE_MS), 'convergence', () => 'the fleet does not agree')
  }

  #check(node: SimNode): void {
    const { replica } = node.live
    const { wall } = this.#fleet.now(node)
    for (const name of [COUNTER, cellName(HASH, 'f', FIELD)]) {
      const cell = readCell(replica.siblings(name), wall)
      const has = Number(cell?.number ?? 0)
      const asked = [...this.#counted.values()].filter((one) => one.name === name)
      let sums = new Set([0])
      for (const { by, isAnswered } of asked) {
        const more = Array.from(sums, (sum) => sum + by)
        sums = new Set(isAnswered ? more : [...sums, ...more])
      }
      check(sums.has(has), 'count', () => {
        return `${node.id} has ${has} in ${name}, and not ${[...sums].join(' or ')}`
      })
    }
    for (const { name, isAnswered } of this.#members.values()) {
      const isThere = !isAnswered || replica.siblings(name).length > 0
      check(isThere, 'lost', () => `${node.id} has lost ${name}`)
    }
  }
}

/** Throws a `CheckFailure`. */
export function countInFleet(seed: number): void {
  new CountingFleet(seed).run()
}
