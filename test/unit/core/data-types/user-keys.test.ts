/** User keys on top of subkeys: listing, counting, types and sizes. */
import assert from 'node:assert/strict'
import { userKeyOf, parseSubkey } from '../../../../src/core/data-types/keys/subkeys.ts'
import { WriteTransaction } from '../../../../src/core/data-types/write/transaction.ts'
import type { KeyType } from '../../../../src/core/data-types/read/reading.ts'
import {
  visibleElements,
  isTombstone,
  visibleKeyType,
  readMergedValue,
  createCommittedView,
} from '../../../../src/core/data-types/read/reading.ts'
import { readVisibleValues } from '../../../../src/core/data-types/read/visible-values.ts'
import { DATABASES_PREFIX } from '../../../../src/core/data-types/keys/databases.ts'
import {
  storedKeysFrom,
  countVisibleElements,
  snapshotSetMembers,
} from '../../../../src/core/data-types/keys/user-keys.ts'
import {
  addMember,
  increment,
  removeCollectionElement,
  removeKey,
  makeExpireCommand,
  setField,
  makeSetStringCommand,
} from '../../../../src/core/data-types/index.ts'
import { TOMBSTONE_RETENTION_MS } from '../../../../src/core/data-types/counter/shards.ts'
import { Change } from '../../../../src/core/map/change.ts'
import { Replica } from '../../../../src/core/map/replica.ts'
import { quickHash } from '../../../harness/quick-hash.ts'
import { Seeded } from '../../../harness/seeded.ts'

const NOW = 1_800_000_000_000
const LIMITS = { valueBytes: 1_000, siblings: 64 }
const VALUE = Buffer.from('1')

class UserKeysFixture {
  readonly replica = new Replica(quickHash)
  readonly #writers = ['a', 'b'].map((name) => ({ actor: name.repeat(16), head: 0 }))

  do(command: (txn: WriteTransaction) => unknown, wall = NOW): void {
    const change = new Change(this.replica)
    const clock = { wall, clockInDoubt: false, latestWall: wall }
    const writer = this.#writers.reverse()[0]!
    const host = { change, writer, ...clock, hash: quickHash, limits: LIMITS }
    const txn = new WriteTransaction({ ...host, isWhole: false })
    command(txn)
    txn.apply()
    change.apply()
  }

  /** As who walks through all subkeys finds them. */
  naive(from: string): string[] {
    const items = [...this.replica.fromKey('')].filter(({ key }) => parseSubkey(key)?.tag !== 'e')
    const keys = new Set(items.map(({ key }) => userKeyOf(key)))
    return [...keys]
      .filter(
        (key) =>
          key >= from && (from.startsWith(DATABASES_PREFIX) || !key.startsWith(DATABASES_PREFIX)),
      )
      .sort((a, b) => (a < b ? -1 : 1))
  }
}

/** As who reads all subkeys finds it. */
function naiveKind(txn: WriteTransaction, key: string): KeyType | undefined {
  const value = readMergedValue(txn, key, key, NOW)
  if (value !== undefined) return value.number === undefined ? 'string' : 'counter'
  if ([...visibleElements(txn, key, 'f', NOW)].length > 0) return 'hash'
  return [...visibleElements(txn, key, 'm', NOW)].length > 0 ? 'set' : undefined
}

const KINDS = [
  (txn: WriteTransaction, key: string) => makeSetStringCommand(key, VALUE, 0)(txn),
  (txn: WriteTransaction, key: string) => increment(txn, key, 1n),
  (txn: WriteTransaction, key: string, part: string) => setField(txn, key, part, VALUE),
  (txn: WriteTransaction, key: string, part: string) => increment(txn, key, 1n, part),
  (txn: WriteTransaction, key: string, part: string) => addMember(txn, key, part),
  (txn: WriteTransaction, key: string, part: string) =>
    removeCollectionElement(txn, key, 'f', part),
  (txn: WriteTransaction, key: string, part: string) =>
    removeCollectionElement(txn, key, 'm', part),
  (txn: WriteTransaction, key: string) => removeKey(txn, key),
  (txn: WriteTransaction, key: string) => makeExpireCommand(key, NOW + 1_000)(txn),
]

function someText(random: Seeded, length: number): string {
  const letters = ['\0', '\x01', '\xff', 'a', 'f', 'g', 'm', 't', 'u']
  return Array.from({ length }, () => letters[Math.floor(random.float() * letters.length)]!).join(
    '',
  )
}

describe('reading the keys of a replica', () => {
  it('yields the same listing and counts as a full scan, for random binary keys and any cursor', () => {
    for (let seed = 1; seed <= 12; seed++) {
      const random = new Seeded(seed)
      const world = new UserKeysFixture()
      const prefixes = ['', '', '\0\xffx', DATABASES_PREFIX]
      const some = Array.from({ length: 12 }, () => {
        const prefix = prefixes[Math.floor(random.float() * prefixes.length)]!
        return prefix + someText(random, 1 + Math.floor(random.float() * 3))
      })
      const keys = some.filter((key) => parseSubkey(key) === undefined)
      for (let step = 0; step < 80; step++) {
        const key = keys[Math.floor(random.float() * keys.length)]!
        const command = KINDS[Math.floor(random.float() * KINDS.length)]!
        const part = someText(random, Math.floor(random.float() * 3))
        try {
          world.do((txn) => {
            command(txn, key, part)
            assert.equal(visibleKeyType(txn, key, NOW), naiveKind(txn, key), `seed ${seed}`)
          })
        } catch (error) {
          assert.equal((error as { refusal: { code: string } }).refusal.code, 'WRONG_KIND')
        }
      }
      const loaded = new Replica(quickHash)
      loaded.load([...world.replica.fromDot('', 0)])
      for (const replica of [world.replica, loaded]) {
        for (const from of ['', DATABASES_PREFIX, ...keys, ...keys.map((key) => `${key}\0`)]) {
          // A key that has only an expiry record may be listed too.
          const withValues = new Set(world.naive(from))
          const listed = [...storedKeysFrom(replica, from)]
          const isNeeded = (key: string): boolean => withValues.has(key) || !keys.includes(key)
          assert.deepEqual(listed.filter(isNeeded), [...withValues], `seed ${seed}`)
        }
        const there = [...replica.fromKey('')].filter(
          (item) => !isTombstone(item) && parseSubkey(item.key)?.tag !== 'e',
        )
        const all = new Set(there.map(({ key }) => userKeyOf(key)))
        assert.equal(replica.keys, all.size, `seed ${seed}`)
        for (const key of keys) {
          for (const tag of ['f', 'm'] as const) {
            for (const wall of [NOW, NOW + 1_499, NOW + 1_500, NOW + TOMBSTONE_RETENTION_MS, NOW]) {
              const entries = [...visibleElements(createCommittedView(replica), key, tag, wall)]
              assert.equal(
                countVisibleElements(replica, key, tag, wall),
                entries.length,
                `seed ${seed}`,
              )
              if (tag === 'f') continue
              const members = [...snapshotSetMembers(createCommittedView(replica), key, wall)]
              assert.deepEqual(members, entries.map(({ field }) => field).sort(), `seed ${seed}`)
            }
          }
        }
      }
    }
  })

  it('gets the size of a set or hash without visiting each element, even with a TTL or counter fields', () => {
    const world = new UserKeysFixture()
    for (let i = 0; i < 100; i++) {
      world.do((txn) => addMember(txn, 's', String(i)))
      world.do((txn) => increment(txn, 'h', 1n, String(i)))
      world.do((txn) => increment(txn, 'h', 1n, String(i)))
    }
    for (const key of ['s', 'h']) world.do((txn) => makeExpireCommand(key, NOW + 1_000)(txn))
    let reads = 0
    const siblings = world.replica.siblings.bind(world.replica)
    world.replica.siblings = (key) => {
      reads++
      return siblings(key)
    }
    assert.equal(countVisibleElements(world.replica, 's', 'm', NOW), 100)
    assert.equal(countVisibleElements(world.replica, 'h', 'f', NOW), 100)
    assert.ok(reads < 10, `${reads} subkeys were read`)
  })

  it('takes a snapshot of a set without reading its items, and lists a member with siblings once', () => {
    const [world, other] = [new UserKeysFixture(), new UserKeysFixture()]
    const members = Array.from({ length: 100 }, (_, n) => String(100 + n))
    world.do((txn) => members.forEach((member) => addMember(txn, 's', member)))
    other.do(() => undefined)
    other.do((txn) => addMember(txn, 's', '150'))
    for (const item of other.replica.fromKey('')) world.replica.insert(item)
    assert.equal(world.replica.size, 101)

    let reads = 0
    const fromKey = world.replica.fromKey.bind(world.replica)
    world.replica.fromKey = (key) => Iterator.from(fromKey(key)).filter(() => ++reads)
    const snapshot = snapshotSetMembers(createCommittedView(world.replica), 's', NOW)
    assert.ok(reads < 10, `${reads} items were read`)
    world.do((txn) => removeKey(txn, 's'))
    assert.deepEqual([...snapshot], members)
  })

  it('gets the data type of a hash without visiting the tombstones of its deleted fields', () => {
    const world = new UserKeysFixture()
    for (let i = 0; i < 100; i++) {
      for (const key of ['gone', 'there']) {
        world.do((txn) => increment(txn, key, 1n, String(i)))
        world.do((txn) => removeCollectionElement(txn, key, 'f', String(i)))
      }
    }
    world.do((txn) => increment(txn, 'there', 1n, 'x'))
    let reads = 0
    const siblings = world.replica.siblings.bind(world.replica)
    world.replica.siblings = (key) => {
      reads++
      return siblings(key)
    }
    for (const [key, kind] of [
      ['gone', undefined],
      ['there', 'hash'],
    ] as const) {
      assert.equal(visibleKeyType(createCommittedView(world.replica), key, NOW), kind)
      world.do((txn) => assert.equal(visibleKeyType(txn, key, NOW), kind))
      // Each of these sees the ones before it in the same write.
      world.do((txn) => {
        for (const field of ['x', 'y', 'z']) increment(txn, key, 1n, field)
        assert.equal(visibleKeyType(txn, key, NOW), 'hash')
      })
    }
    assert.ok(reads < 100, `${reads} subkeys were read`)
  })

  it('returns the data type of each key, with the value of a counter or the size of a collection', () => {
    const one = new UserKeysFixture()
    const shown = (key: string, wall = NOW) =>
      readVisibleValues(one.replica, key, wall).map(({ kind, value, size }) => {
        const text = Buffer.from(value).toString()
        return size === undefined ? `${kind} ${text}` : `${kind} of ${size}`
      })
    one.do((txn) => increment(txn, 'n', 5n))
    one.do((txn) => makeSetStringCommand('s', Buffer.from('7'), 0)(txn))
    one.do((txn) => increment(txn, 's', 5n))
    one.do((txn) => setField(txn, 'h', 'a', VALUE))
    one.do((txn) => increment(txn, 'h', 5n, 'b'))
    one.do((txn) => addMember(txn, 'm', 'a'))
    assert.deepEqual(shown('n'), ['counter 5'])
    assert.deepEqual(shown('s'), ['counter 12'])
    assert.deepEqual(shown('h'), ['hash of 2'])
    assert.deepEqual(shown('m'), ['set of 1'])
    one.do((txn) => removeCollectionElement(txn, 'h', 'f', 'b'))
    assert.deepEqual(shown('h'), ['hash of 1'])
    one.do((txn) => removeKey(txn, 'n'))
    assert.deepEqual(shown('n'), [])
    one.do((txn) => makeExpireCommand('m', NOW + 10)(txn))
    assert.deepEqual(shown('m'), ['set of 1'])
    assert.deepEqual(shown('m', NOW + 10), [])
    assert.deepEqual(shown('\0\xffm\0ma'), [], 'a subkey is no key')
  })
})
