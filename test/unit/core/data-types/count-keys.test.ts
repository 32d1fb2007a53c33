/** The count of a range from the indexes is the length of its listing. */
import assert from 'node:assert/strict'
import {
  addMember,
  updateKeyIndexes,
  countKeysFromIndexes,
  increment,
  storedKeysIn,
  databasePrefix,
  RefusedWrite,
  removeKey,
  removeCollectionElement,
  makeExpireCommand,
  setField,
  makeSetStringCommand,
  readVisibleValues,
} from '../../../../src/core/data-types/index.ts'
import type { UserKeyRange } from '../../../../src/core/data-types/index.ts'
import { putString } from '../../../../src/core/data-types/write/item-writes.ts'
import { WriteTransaction } from '../../../../src/core/data-types/write/transaction.ts'
import { Change } from '../../../../src/core/map/change.ts'
import { Replica } from '../../../../src/core/map/replica.ts'
import { quickHash } from '../../../harness/quick-hash.ts'
import { Seeded } from '../../../harness/seeded.ts'

const NOW = 1_800_000_000_000
const VALUE = Buffer.from('1')
const ALL = { prefix: '', from: '', before: '\u0100' }
const NAMES = ['\0', '\0a', '\x01', 'a', 'a\0', 'ab', 'b', '\xff']
const KEYS = [...NAMES, ...NAMES.slice(2, 6).map((name) => databasePrefix(3) + name)]

type Write = (txn: WriteTransaction, key: string) => unknown

const WRITES: Write[] = [
  (txn, key) => makeSetStringCommand(key, VALUE, 0)(txn),
  (txn, key) => makeSetStringCommand(key, VALUE, NOW + 1_000)(txn),
  (txn, key) => makeSetStringCommand(key, VALUE, { fixed: NOW + 2_000 })(txn),
  // A sibling, also beside a collection.
  (txn, key) => putString(txn, key, VALUE, 0, []),
  (txn, key) => increment(txn, key, 1n),
  (txn, key) => setField(txn, key, 'f', VALUE),
  (txn, key) => increment(txn, key, 1n, 'g'),
  (txn, key) => addMember(txn, key, 'm'),
  (txn, key) => removeCollectionElement(txn, key, 'f', 'g'),
  (txn, key) => removeKey(txn, key),
  (txn, key) => makeExpireCommand(key, NOW + 1_000)(txn),
]

class KeyCountFixture {
  readonly replica = new Replica(quickHash)
  readonly #writers = ['a', 'b', 'c'].map((name) => ({ actor: name.repeat(16), head: 0 }))

  write(write: Write, key: string): void {
    const change = new Change(this.replica)
    const writer = this.#writers.shift()!
    this.#writers.push(writer)
    const clock = { wall: NOW, clockInDoubt: false, latestWall: NOW }
    const limits = { valueBytes: 1_000, siblings: 64 }
    const host = { change, writer, ...clock, hash: quickHash, limits, isWhole: false }
    const txn = new WriteTransaction(host)
    try {
      write(txn, key)
    } catch (error) {
      if (error instanceof RefusedWrite) return
      throw error
    }
    txn.apply()
    change.apply()
    updateKeyIndexes(this.replica, NOW)
  }

  reloaded(): Replica {
    const loaded = new Replica(quickHash)
    loaded.load([...this.replica.fromDot('', 0)])
    updateKeyIndexes(loaded, NOW)
    return loaded
  }
}

function listed(replica: Replica, range: UserKeyRange, wall: number): number {
  const keys = [...storedKeysIn(replica, range, false)]
  return keys.filter((key) => readVisibleValues(replica, key, wall).length > 0).length
}

describe('the key count of a range', () => {
  it(`equals the number of listed keys at any time and after a reload`, () => {
    for (let seed = 1; seed <= 5; seed++) {
      const random = new Seeded(seed)
      const pick = <T>(all: readonly T[]): T => all[Math.floor(random.float() * all.length)]!
      const world = new KeyCountFixture()
      for (let step = 0; step < 80; step++) {
        world.write(pick(WRITES), pick(KEYS))
        const replica = step % 8 === 0 ? world.reloaded() : world.replica
        const prefix = pick(['', databasePrefix(3)])
        const [from, before] = [prefix + pick(NAMES), prefix + pick(NAMES)]
        const wall = NOW + pick([0, 999, 1_000, 2_000])
        for (const part of [{ prefix }, { prefix: from }, { prefix, from, before }, { before }]) {
          const range = { ...ALL, ...part }
          const where = `seed ${seed}, step ${step}, ${JSON.stringify(part)}`
          assert.equal(
            countKeysFromIndexes(replica, range, wall),
            listed(replica, range, wall),
            where,
          )
        }
      }
    }
  })

  it('is not available from the indexes while a value has a data type from a later release', () => {
    const world = new KeyCountFixture()
    world.write((txn, key) => txn.replaceItems(key, [], { kind: 7 }), 'next')
    assert.equal(countKeysFromIndexes(world.replica, ALL, NOW), undefined)
    world.write((txn, key) => txn.replaceItems(key, txn.siblings(key)), 'next')
    assert.equal(countKeysFromIndexes(world.replica, ALL, NOW), 0)
  })

  it('cannot be computed from the indexes if the range contains a key with a reserved prefix', () => {
    const world = new KeyCountFixture()
    for (const key of ['\0\xffx', 'a']) world.write(WRITES[0]!, key)
    assert.equal(countKeysFromIndexes(world.replica, ALL, NOW), undefined)
    assert.equal(countKeysFromIndexes(world.replica, { ...ALL, from: '\x01' }, NOW), 1)
  })
})
