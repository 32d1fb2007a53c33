/** Clients that count, add, remove and reset, at any daemon. */
import { OperationBatch } from '../../../../../src/core/data-types/write/operation-batch.ts'
import { RefusedWrite } from '../../../../../src/core/data-types/write/refusals.ts'
import {
  addMember,
  increment,
  removeCollectionElement,
  removeKey,
  setField,
  makeSetStringCommand,
} from '../../../../../src/core/data-types/index.ts'
import { incrementFloat } from '../../../../../src/core/data-types/types/counter.ts'
import { incrementScore, setScore } from '../../../../../src/core/data-types/types/sorted-set.ts'
import type { Dot } from '../../../../../src/core/items/item.ts'
import { check } from '../../../../harness/checks/check-failure.ts'
import type { Seeded } from '../../../../harness/seeded.ts'
import type { Account } from './account.ts'
import { COUNTER, COUNTERS, MEMBERS, SCORE } from './places.ts'
import type { Place } from './places.ts'
import type { Site } from './site.ts'

/** Their sums are often whole. With doubles they would be wrong, and the large ones would swallow the small ones. */
const FLOATS = ['0.5', '0.5', '-0.5', '1.5', '2', '0.1', '0.9', '-0.1']
const EXTREMES = ['1e21', '-1e21', '1e-17']

interface Surroundings {
  random: Seeded
  account: Account
  resetRate: number
  say: (site: Site, text: string) => void
}

export class Clients {
  readonly #random: Seeded
  readonly #account: Account
  readonly #resetRate: number
  readonly #say: Surroundings['say']
  /** What a client has seen of the counter, and may give back as a version token, to any daemon. */
  #token: Dot[] = []

  constructor({ random, account, resetRate, say }: Surroundings) {
    this.#random = random
    this.#account = account
    this.#resetRate = resetRate
    this.#say = say
  }

  operate(site: Site): void {
    const random = this.#random
    if (random.chance(0.25)) return this.#operateSet(site)
    const place = random.pick([...COUNTERS, SCORE])
    if (random.chance(this.#resetRate)) return this.#resetCounter(site, place)
    if (place.field === undefined && random.chance(0.1)) return this.#writeObserved(site)
    if (place === SCORE || random.chance(0.5)) return this.#incrementFloat(site, place)
    const by = random.chance(0.2) ? -2n : BigInt(random.int(1, 3))
    this.#increment(site, place, by)
  }

  #increment(site: Site, place: Place, by: bigint): void {
    const was = site.value(place) ?? '0'
    const value = unlessRefused(() =>
      site.write((txn) => increment(txn, place.key, by, place.field)),
    )
    const isWhole = /^-?\d{1,18}$/.test(was)
    check(isWhole === (value !== undefined), 'whole', () => `INCR of ${was} gives ${value}`)
    if (value === undefined) return
    this.#account.counted(site, place, String(by))
    this.#say(site, `incr ${place.key} ${place.field} by ${by} is ${value}`)
  }

  #incrementFloat(site: Site, place: Place): void {
    const { key, field } = place
    const by = this.#random.pick(this.#random.chance(0.05) ? EXTREMES : FLOATS)
    site.write((txn) =>
      place === SCORE
        ? incrementScore(txn, key, field!, Number(by))
        : incrementFloat(txn, key, by, field),
    )
    this.#account.counted(site, place, by)
    this.#say(site, `incrfloat ${key} ${field} by ${by} is ${site.value(place)}`)
  }

  #resetCounter(site: Site, place: Place): void {
    const random = this.#random
    this.#account.reset(site, place)
    const isSet = random.chance(0.4)
    const was = site.value(place)
    const number = 100 * random.int(0, 2) + random.pick([0, 0.5])
    const value = Buffer.from(String(number))
    const { key, field } = place
    site.write((txn) => {
      if (field === undefined) {
        if (isSet) makeSetStringCommand(key, value, 0)(txn)
        else removeKey(txn, key)
      } else if (place === SCORE) {
        if (isSet) setScore(txn, key, field, number)
        else removeCollectionElement(txn, key, 'score', field)
      } else if (isSet) setField(txn, key, field, value)
      else removeCollectionElement(txn, key, 'f', field)
    })
    this.#say(site, `${isSet ? `set ${value.toString()}` : 'del'} ${key} ${field} was ${was}`)
  }

  /** A write with a version token. It is refused while anything is counted, so it resets nothing. */
  #writeObserved(site: Site): void {
    const random = this.#random
    const value = Buffer.from(String(100 * random.int(0, 2)))
    const target = { key: COUNTER, observed: this.#token }
    const mutation = random.chance(0.7)
      ? { op: 'put' as const, ...target, value }
      : { op: 'delete' as const, ...target }
    if (
      unlessRefused(() => site.write(new OperationBatch([mutation]).toWriteRequest().run)) !==
      undefined
    ) {
      this.#say(site, `${mutation.op} ${value.toString()} with a token`)
    }
    const held = site.replica.siblings(COUNTER)
    this.#token = held.map(({ actor, counter }) => ({ actor, counter }))
  }

  #operateSet(site: Site): void {
    const random = this.#random
    const place = random.pick(MEMBERS)
    const x = random.float()
    this.#account.replaced(site, place)
    if (x >= 0.8) {
      this.#say(site, `remove ${place.key} ${place.field}`)
      site.write((txn) => removeCollectionElement(txn, place.key, 'm', place.field!))
      return
    }
    site.write((txn) => addMember(txn, place.key, place.field!))
    this.#account.added(site, place)
    this.#say(site, `add ${place.key} ${place.field}`)
  }
}

function unlessRefused<T>(write: () => T): T | undefined {
  try {
    return write()
  } catch (error) {
    if (error instanceof RefusedWrite) return undefined
    throw error
  }
}
