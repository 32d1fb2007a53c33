/** What clients did, and so what every daemon has to show once all have learned everything. It does not know how that is stored. */
import { Big } from 'big.js'
import type { Delta } from '../../../../../src/core/map/delta.ts'
import {
  counterStateOfItem,
  isVisible,
  mergeSiblings,
  createCommittedView,
} from '../../../../../src/core/data-types/read/reading.ts'
import { mergeCounterStates } from '../../../../../src/core/data-types/counter/shards.ts'
import { peerHashOfActor } from '../../../../../src/core/dots/dot.ts'
import type { CounterShards } from '../../../../../src/core/data-types/counter/shards.ts'
import { dotToLookupKey } from '../../../../../src/core/items/item.ts'
import type { Item } from '../../../../../src/core/items/item.ts'
import { CheckFailure } from '../../../../harness/checks/check-failure.ts'
import { COUNTERS, MEMBERS, nameOf, SCORE } from './places.ts'
import type { Place } from './places.ts'
import type { Site } from './site.ts'

interface Increment {
  place: Place
  by: string
  /** Its lane, counter and time, which show who has seen it. */
  actor: string
  counter: number
  ms: number
}

interface Add {
  place: Place
  dots: string[]
  isOver: boolean
}

type Fail = (property: string, what: string) => never

export class Account {
  readonly #increments: Increment[] = []
  readonly #reset = new Set<Increment>()
  readonly #adds: Add[] = []

  /** The daemon has just written the increment. */
  counted(site: Site, place: Place, by: string): void {
    const { actor, head: counter } = site.writer
    const part = counterStateOfItem(site.replica.held(actor, counter)!)
    const lane = [...part.plus.values()].find((each) => each.actor === actor && each.at === counter)
    if (lane === undefined) throw new CheckFailure('count', 'an increment is in no lane')
    const { ms } = lane
    this.#increments.push({ place, by, actor, counter, ms })
  }

  /** The daemon is about to reset the counter. */
  reset(site: Site, place: Place): void {
    for (const each of this.#seen(site, place)) this.#reset.add(each)
  }

  /** The daemon has just written the member. */
  added(site: Site, place: Place): void {
    const { actor, head: counter } = site.writer
    const dots = [dotToLookupKey({ actor, counter })]
    this.#adds.push({ place, dots, isOver: false })
  }

  /** The daemon is about to remove the member, or to add it again. */
  replaced(site: Site, place: Place): void {
    for (const add of this.#adds) if (add.place === place && sees(site, add)) add.isOver = true
  }

  /** An item that is written again has another dot as well, and may give its lanes a time. */
  renewed(deltas: readonly Delta[]): void {
    for (const { dot, item, supersedes } of deltas) {
      if (item === undefined) continue
      for (const { actor, start, at, ms } of counterStateOfItem(item).plus.values()) {
        for (const one of this.#increments) {
          const isInLane = one.actor === actor && start <= one.counter && one.counter <= at
          if (isInLane && nameOf(one.place) === item.key) one.ms = ms
        }
      }
      const gone = supersedes.map(dotToLookupKey)
      for (const { dots } of this.#adds) {
        if (gone.some((text) => dots.includes(text))) dots.push(dotToLookupKey(dot))
      }
    }
  }

  removed(site: Site, items: readonly Item[]): void {
    for (const name of new Set(items.map(({ key }) => key))) {
      const gone = items.filter(({ key }) => key === name)
      const counts = mergeCounterStates(gone.map(counterStateOfItem))
      for (const one of this.#increments) {
        if (nameOf(one.place) === name && isIn(one, counts.plus)) this.#reset.add(one)
      }
      for (const add of this.#adds) {
        if (nameOf(add.place) === name && sees(site, add)) add.isOver = true
      }
    }
  }

  /** Increments that a daemon has seen at a place: those in its lanes, and in what these became. */
  #seen(site: Site, place: Place): Increment[] {
    const view = createCommittedView(site.replica)
    const items = view.siblings(nameOf(place)).filter((item) => isVisible(item, site.wall))
    const { plus } = mergeCounterStates(items.map(counterStateOfItem))
    return this.#increments.filter((one) => one.place === place && isIn(one, plus))
  }

  /** Throws unless all daemons are equal, and have what clients were told. */
  check(sites: readonly Site[], when: string): void {
    const fail: Fail = (property, what) => {
      throw new CheckFailure(property, `${when}: ${what}`)
    }
    const site = sites[0]!
    if (new Set(sites.map((one) => one.state())).size !== 1) fail('convergence', 'replicas differ')
    for (const place of [...COUNTERS, SCORE, ...MEMBERS]) {
      const values = new Set(sites.map((one) => one.value(place)))
      if (values.size !== 1) fail('convergence', `${nameOf(place)} is read in several ways`)
    }
    for (const place of [...COUNTERS, SCORE]) this.#checkCounter(site, place, fail)
    for (const place of MEMBERS) {
      const isThere = site.value(place) !== undefined
      const shouldBe = this.#adds.some((add) => add.place === place && !add.isOver)
      if (isThere && !shouldBe) fail('zombie', 'a member is there, and every add of it was removed')
      if (!isThere && shouldBe) fail('lost', 'a member is gone, and no remove had seen its add')
    }
  }

  #checkCounter(site: Site, place: Place, fail: Fail): void {
    const items = site.replica.siblings(nameOf(place))
    const register = mergeSiblings(items, site.now)?.register
    const base = new Big(Buffer.from(register?.value() ?? []).toString() || '0')
    const left = this.#increments.filter((one) => one.place === place && !this.#reset.has(one))
    const exact = left.reduce((sum, { by }) => sum.plus(by), base).toFixed()
    // A score is the double that is nearest to the exact sum.
    const wanted = place === SCORE ? String(Number(exact)) : exact
    const has = site.value(place) ?? '0'
    if (has !== wanted) fail('count', `${nameOf(place)} is ${has}, and should be ${wanted}`)
  }
}

/** Whether a shard list includes an increment: in its lane, or in the past that includes the lane. */
function isIn({ actor, counter, ms }: Increment, tally: CounterShards): boolean {
  for (const lane of tally.values()) {
    if (lane.actor === actor && lane.start <= counter && counter <= lane.at) return true
    if (lane.actor === peerHashOfActor(actor) && ms < lane.at) return true
  }
  return false
}

function sees(site: Site, { dots }: Add): boolean {
  return dots.some((text) => site.replica.context.covers(text.slice(0, 16), Number(text.slice(16))))
}
