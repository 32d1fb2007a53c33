/**
 * Keys that expire, persist and begin again on both sides of a partition, in whole simulated fleets.
 *
 * While the fleet is partitioned, each node is alone, and its clients see a key as one Redis would show it: a small model of each
 * side is enough. What a side holds without a TTL, because it persisted the key or began it again after an end, must be there
 * when the fleet agrees, and hours later, whatever the other side did.
 */
import { cellName } from '../../src/core/data-types/cells/cells.ts'
import type { WriteTransaction } from '../../src/core/data-types/write/transaction.ts'
import { entriesOf, kindOf, readCellOf, viewOf } from '../../src/core/data-types/read/reading.ts'
import { isOver, keyTtlOf } from '../../src/core/data-types/format1/expiry.ts'
import {
  addMember,
  increment,
  removePart,
  removeKey,
  setExpiry,
  setField,
} from '../../src/core/data-types/index.ts'
import { check } from '../support/checks/check-failure.ts'
import { binary, Fleet } from '../support/fleet.ts'
import { stateOf } from '../support/fleet-text.ts'
import type { SimNode } from '../support/fleet.ts'
import { Seeded } from '../support/seeded.ts'

const MINUTE_MS = 60_000
const ROUNDS = 3
const STEPS_MAX = 24
/** All keys that have an end are gone after this time, and what they had left is deleted. */
const LONG_MS = 120 * MINUTE_MS
/** Longer than an item that has expired on one side stays (`expiry.skew` and `expiry.grace`). */
const AGREE_MS = 15 * MINUTE_MS
/** For at least this time a daemon knows that a key has expired (`expiry.grace`). */
const KNOWN_MS = 10 * MINUTE_MS

const SET = binary('set')
const HASH = binary('hash')
const COUNTER = binary('counter')
const KEYS = [SET, HASH, COUNTER]
const NAMES = ['a', 'b', 'c'].map(binary)
const COUNTS = binary('n')

/** A key as clients of one side see it. */
class Side {
  until = 0
  /** Whether this side has said, since the partition, that the key has no end. */
  isEndless = false
  /** Its members or fields, and how often each was incremented here since the partition. */
  readonly held = new Map<string, number>()
  /** This side knows until then that the key has had an end. */
  #knownUntil = 0

  expireAt(until: number): void {
    this.until = until
    this.isEndless = until === 0
    if (until !== 0) this.#knownUntil = Math.max(this.#knownUntil, until + KNOWN_MS)
  }

  add(name: string, wall: number): void {
    // Without any knowledge of an end, this may be the same generation as on the other side, which gets an end there.
    if (this.held.size === 0) this.isEndless = wall < this.#knownUntil
    this.held.set(name, (this.held.get(name) ?? 0) + 1)
  }

  clear(): void {
    this.held.clear()
    this.until = 0
    this.isEndless = false
  }
}

class LivingFleet {
  readonly #fleet: Fleet
  readonly #random: Seeded
  readonly #sides = new Map<SimNode, Map<string, Side>>()
  readonly #log: string[] = []

  constructor(seed: number) {
    this.#random = new Seeded(seed, 'lives')
    this.#fleet = new Fleet({ seed, nodes: 2, format: 1, trace: false })
  }

  run(): void {
    const fleet = this.#fleet
    const [a, b] = fleet.nodes as [SimNode, SimNode]
    fleet.startAll()
    this.#agree()
    for (let round = 0; round < ROUNDS; round++) {
      this.#begin(a)
      fleet.partition(a, b)
      for (let left = this.#random.int(4, STEPS_MAX); left > 0; left--) {
        this.#operate(this.#random.pick(fleet.nodes), this.#random.pick(KEYS))
        fleet.pass(this.#random.int(50, 2 * MINUTE_MS))
      }
      fleet.heal()
      this.#agree()
      this.#check('after the cut')
      fleet.pass(LONG_MS)
      this.#agree()
      this.#check('hours later')
      this.#checkLeftovers()
    }
  }

  /** Both sides know some of the keys, with an end. Other keys are as the last round has left them. */
  #begin(node: SimNode): void {
    const random = this.#random
    for (const key of KEYS) {
      if (random.chance(0.7)) this.#add(node, key, random.pick(NAMES))
      if (random.chance(0.7)) this.#setExpiry(node, key, random.int(1, 10))
    }
    this.#agree()
    for (const each of this.#fleet.nodes) {
      const view = viewOf(each.live.replica)
      const { wall } = this.#fleet.now(each)
      const sides = KEYS.map((key): [string, Side] => {
        const side = new Side()
        for (const name of this.#shown(each, key)) side.held.set(name, 0)
        const until = isOver(view, key, wall) ? 0 : (keyTtlOf(view, key)?.until ?? 0)
        if (until !== 0) side.expireAt(until)
        return [key, side]
      })
      this.#sides.set(each, new Map(sides))
    }
  }

  #operate(node: SimNode, key: string): void {
    const random = this.#random
    const side = this.#sides.get(node)!.get(key)!
    const { wall } = this.#fleet.now(node)
    if (side.until !== 0 && side.until <= wall) side.clear()
    const name = random.pick(NAMES)
    const x = random.float()
    if (x < 0.5) {
      side.add(this.#add(node, key, name), wall)
    } else if (side.held.size === 0) {
      return
    } else if (x < 0.7) {
      const minutes = random.int(1, 30)
      this.#setExpiry(node, key, minutes)
      side.expireAt(wall + minutes * MINUTE_MS)
    } else if (x < 0.8) {
      this.#setExpiry(node, key, 0)
      side.expireAt(0)
    } else if (x < 0.85 || key === COUNTER) {
      this.#do(node, `delete ${key}`, (txn) => removeKey(txn, key))
      side.clear()
    } else {
      const tag = key === SET ? 'm' : 'f'
      this.#do(node, `remove ${key} ${name}`, (txn) => removePart(txn, key, tag, name))
      side.held.delete(name)
      if (side.held.size === 0) side.clear()
    }
  }

  /** Returns the name of what is there now. */
  #add(node: SimNode, key: string, name: string): string {
    const counts = key === COUNTER || (key === HASH && name === NAMES[0])
    const written = counts ? COUNTS : name
    this.#do(node, `add ${key} ${written}`, (txn) => {
      if (key === COUNTER) increment(txn, key, 1n)
      else if (counts) increment(txn, key, 1n, COUNTS)
      else if (key === HASH) setField(txn, key, name, new Uint8Array(1))
      else addMember(txn, key, name)
    })
    return written
  }

  #setExpiry(node: SimNode, key: string, minutes: number): void {
    const until = minutes === 0 ? 0 : this.#fleet.now(node).wall + minutes * MINUTE_MS
    this.#do(node, `expire ${key} in ${minutes}`, (txn) => setExpiry(txn, key, until, {}))
  }

  #do(node: SimNode, what: string, run: (txn: WriteTransaction) => unknown): void {
    this.#log.push(`${(this.#fleet.time / MINUTE_MS).toFixed(2)} ${node.id} ${what}`)
    this.#fleet.command(node, run)
    this.#fleet.pass(50)
  }

  #shown(node: SimNode, key: string): string[] {
    const view = viewOf(node.live.replica)
    const { wall } = this.#fleet.now(node)
    if (key === COUNTER) return kindOf(view, key, wall) === undefined ? [] : [COUNTS]
    const tag = key === SET ? 'm' : 'f'
    if (isOver(view, key, wall)) return []
    return Array.from(entriesOf(view, key, tag, wall), ({ field }) => field)
  }

  #agree(): void {
    this.#fleet.pass(50)
    const isEqual = (): boolean => new Set(this.#fleet.nodes.map(stateOf)).size === 1
    const isDone = this.#fleet.until(isEqual, AGREE_MS)
    check(isDone, 'convergence', () => `the fleet does not agree\n${this.#log.join('\n')}`)
  }

  #check(when: string): void {
    for (const [from, sides] of this.#sides) {
      for (const [key, { isEndless, held }] of sides) {
        if (!isEndless) continue
        for (const [name, count] of held) {
          // A reset elsewhere has seen all that was counted before the partition.
          if (name === COUNTS && count === 0) continue
          for (const node of this.#fleet.nodes)
            this.#checkOne({ when, from, node, key, name, count })
        }
      }
    }
  }

  #checkLeftovers(): void {
    for (const node of this.#fleet.nodes) {
      const { replica } = node.live
      const shown = KEYS.filter((key) => this.#shown(node, key).length > 0).length
      check(replica.keys === shown, 'leftovers', () => {
        return `${node.id} shows ${shown} keys and counts ${replica.keys}\n${this.#log.join('\n')}`
      })
    }
  }

  #checkOne(held: {
    when: string
    from: SimNode
    node: SimNode
    key: string
    name: string
    count: number
  }): void {
    const { when, from, node, key, name, count } = held
    const cell = key === COUNTER ? key : cellName(key, key === SET ? 'm' : 'f', name)
    const shown = readCellOf(viewOf(node.live.replica), key, cell, this.#fleet.now(node).wall)
    const isThere = shown !== undefined && (name !== COUNTS || Number(shown.number) >= count)
    check(isThere, 'lost', () => {
      const has = shown === undefined ? 'nothing' : String(shown.number)
      const what = `${when} ${node.id} has ${has} of ${name} in ${key}, which ${from.id} holds for ever`
      return `${what}\n${this.#log.join('\n')}`
    })
  }
}

/** Throws a `CheckFailure`. */
export function liveInFleet(seed: number): void {
  new LivingFleet(seed).run()
}
