/** A replica returns the items that it was given, although it keeps them as records. */
import assert from 'node:assert/strict'
import { fromBinaryString, toBinaryString } from '../../../../src/core/dots/bytes.ts'
import {
  compareDots,
  decodeItem,
  makeItem,
  NEVER,
  newKeyLifetime,
} from '../../../../src/core/items/item.ts'
import { makeRegister } from '../../../harness/registers.ts'
import type { Item } from '../../../../src/core/items/item.ts'
import { ItemMap, ItemSet, isSameItem } from '../../../../src/core/items/item-identity.ts'
import {
  compareBounds,
  itemToBound,
  rangeBoundAtTime,
} from '../../../../src/core/items/range-bound.ts'
import { Replica } from '../../../../src/core/map/replica.ts'
import { Envelope } from '../../../../src/core/wire/messages.ts'
import { hash } from '../../../harness/fleet.ts'
import { SCALE } from '../../../harness/scale.ts'
import { Seeded } from '../../../harness/seeded.ts'

const ACTOR = 'a'.repeat(16)

function register(counter: number, bytes = 10): Item {
  const at = { actor: ACTOR, counter, ms: counter, tick: 0, expiry: 0 }
  const key = `key ${String(counter).padStart(6, '0')}`
  return makeRegister({ ...at, key, value: new Uint8Array(bytes).fill(counter) }, hash)
}

/** An item as a release writes it, with numbers and lengths around those where a varint grows. */
function drawItem(random: Seeded): Item {
  const number = (bits: number): number => 2 ** random.int(1, bits - 1) + random.int(-1, 1)
  const sometimes = (bits: number): number => (random.chance(0.3) ? number(bits) : 0)
  const text = (length: number): string => toBinaryString(random.bytes(length))
  const prefix = random.pick(['', 'k', 'key:', '\xff'.repeat(127), '\0'.repeat(1000)])
  const incarnation = random.pick(['', text(24)])
  return makeItem(
    random.pick([1, 1, 1, 2, 3, 0, 127, 128, 255, 256, 2 ** 32 - 1]),
    {
      actor: String.fromCharCode(random.int(0, 40) * 6).repeat(16),
      counter: number(52),
      key: prefix + text(random.int(1, 2)),
      ms: random.chance(0.9) ? number(48) : 0,
      tick: sometimes(16),
      expiry: sometimes(53),
      value: random.bytes(random.pick([0, 1, 16, 127, 128, random.int(1900, 2100)])),
      lifetime: random.chance(0.4) ? { incarnation, deadline: sometimes(53) || NEVER } : undefined,
      isFixed: random.chance(0.2),
      ...(random.chance(0.2) && { tallies: random.bytes(random.int(0, 9)) }),
    },
    hash,
  )
}

/** Encodings that no release writes. The result may be malformed. */
function distort(random: Seeded, { envelope, key }: Item): number[] {
  const bytes = [...envelope]
  const field = random.pick([
    [(5 << 3) | 2, 1, 0x66],
    [(4 << 3) | 2, 1, 0x6b],
    [(4 << 3) | 2, key.length, ...fromBinaryString(key)],
    [2 << 3, 0x81, 0x80, 0],
    [3 << 3, 2],
    [15 << 3, 1],
    // A truncated varint, which the decoder accepts at the end of its input.
    [8 << 3, 0x81, 0x81, 0x81, 0x81],
  ])
  return random.pick([
    () => [...bytes, ...field],
    () => [...field, ...bytes],
    () => [...bytes.slice(18), ...bytes.slice(0, 18)],
    () => [bytes[0]!, 0x90, 0, ...bytes.slice(2)],
    () => bytes.with(random.int(0, Math.min(bytes.length, 60) - 1), random.int(0, 255)),
    () => bytes.slice(0, -random.int(1, 9)),
  ])()
}

/** Items with distinct dots, in dot order. */
function drawItems(random: Seeded, count: number): Item[] {
  return Array.from({ length: count }, () => drawItem(random))
    .flatMap((item) => {
      const bytes = random.chance(0.5) ? item.envelope : Uint8Array.from(distort(random, item))
      return decodeItem(bytes, hash) ?? []
    })
    .sort(compareDots)
    .filter((item, at, all) => at === 0 || compareDots(all[at - 1]!, item) < 0)
}

function describeItem(item: Item): object {
  const { envelope, envelopeBytes, field, hasCounts, isFixed } = item
  const read = { value: item.value(), content: item.content(), deadline: item.deadline() }
  return Object.assign({ envelope, envelopeBytes, field, hasCounts, isFixed, read }, item)
}

function assertHolds(replica: Replica, items: readonly Item[]): void {
  assert.deepEqual([...replica.fromDot('', 0)].map(describeItem), items.map(describeItem))
  const byKey = items.toSorted((a, b) => (a.key === b.key ? 0 : a.key < b.key ? -1 : 1))
  assert.deepEqual([...replica.fromKey('')], byKey)
  const byBound = items.toSorted((a, b) => compareBounds(itemToBound(a), itemToBound(b)))
  assert.deepEqual([...replica.fromBound(rangeBoundAtTime(0, 0))], byBound)
  for (const prefix of ['k', 'key:', '\xff'.repeat(127), '\0'.repeat(3), '\0'.repeat(1000)]) {
    const { length } = items.filter(({ key }) => key.startsWith(prefix))
    assert.equal(replica.ranksWith(prefix).count, length)
  }
  let sum = 0
  for (const [rank, item] of byBound.entries()) {
    const { count, lanes } = replica.sum(undefined, itemToBound(item))
    assert.deepEqual([count, lanes[3]], [rank, sum])
    sum = (sum + item.lane3) | 0
    assert.ok(replica.siblings(item.key).some((one) => isSameItem(one, item)))
    assert.deepEqual(item.value(), Envelope.decode(item.envelope).value ?? new Uint8Array(0))
  }
}

/** Slabs are compacted one commit later. */
function compact(replica: Replica): void {
  for (let commits = 0; commits < 2; commits++) replica.settle()
}

describe('the stored items of a replica', () => {
  for (let seed = 1; seed <= 4 * SCALE; seed++) {
    it(`come back byte for byte and in order, however they are encoded (seed ${seed})`, () => {
      const random = new Seeded(seed)
      const items = drawItems(random, 600)
      const replica = new Replica(hash)
      if (seed % 2 === 0) replica.load([...items])
      else for (const item of random.some(items, items.length)) replica.insert(item)
      assertHolds(replica, items)

      const kept = new ItemSet(random.some(items, items.length >> 2))
      for (const item of items) if (!kept.has(item)) replica.remove(item)
      compact(replica)
      assertHolds(replica, [...kept].sort(compareDots))
    })
  }

  it('stay readable after compaction has freed their slabs', () => {
    const replica = new Replica(hash)
    const items = Array.from({ length: 2_000 }, (_, i) => register(i + 1, 2 * i))
    replica.load([...items])
    const copies = [...replica.fromDot('', 0)]
    for (const item of copies) if (item.counter % 7 !== 0) replica.remove(item)
    compact(replica)
    assert.deepEqual(copies.map(describeItem), items.map(describeItem))
    const values = [...replica.fromDot('', 0)].map((item) => item.value())
    const buffers = new Set(values.map(({ buffer }) => buffer))
    const taken = [...buffers].reduce((sum, { byteLength }) => sum + byteLength, 0)
    assert.ok(taken <= 2 * replica.slabs.liveBytes + 64 * 1024, `${taken} bytes`)
  })

  it('are each visited once by an iteration during which others are removed and moved', () => {
    const iterations = [
      (replica: Replica) => replica.fromKey(''),
      (replica: Replica) => replica.fromDot('', 0),
      (replica: Replica) => replica.fromBound(rangeBoundAtTime(0, 0)),
    ]
    for (const iterate of iterations) {
      const replica = new Replica(hash)
      const items = Array.from({ length: 3_000 }, (_, i) => register(i + 1))
      replica.load([...items])
      const visited = []
      for (const item of iterate(replica)) {
        visited.push(item)
        for (const next of items.slice(item.counter, item.counter + 2)) replica.remove(next)
        if (item.counter % 2 === 0) replica.remove(item)
        replica.settle()
      }
      assert.deepEqual(
        visited,
        items.filter((_, i) => i % 3 === 0),
      )
    }
  })

  it('show the id of the key incarnation that they began', () => {
    const replica = new Replica(hash)
    const at = { actor: ACTOR, counter: 258, key: 'k', ms: 1, tick: 0, expiry: 0 }
    const lifetime = newKeyLifetime(0)
    replica.insert(makeRegister({ ...at, value: new Uint8Array(0), lifetime }, hash))
    assert.equal(replica.held(ACTOR, 258)!.incarnation, `${ACTOR}\0\0\0\0\0\0\x01\x02`)
  })

  it('keep their actors when the number of an actor without items is reused', () => {
    const replica = new Replica(hash)
    const fields = { counter: 1, key: 'k', ms: 1, tick: 0, expiry: 0, value: new Uint8Array(0) }
    const [a, b, c] = ['z', 'm', 'a'].map((letter) =>
      makeRegister({ ...fields, actor: letter.repeat(16) }, hash),
    ) as [Item, Item, Item]
    for (const item of [a, b]) replica.insert(item)
    replica.remove(a)
    for (const item of [c, a]) replica.insert(item)
    assertHolds(replica, [c, b, a])
  })

  it('get their own buffer when cached after removal, so that their slab can be garbage-collected', () => {
    const replica = new Replica(hash)
    replica.insert(register(1))
    const item = replica.held(ACTOR, 1)!
    replica.remove(item)
    replica.dropped.add(item)
    assert.equal(item.value().buffer.byteLength, item.envelopeBytes)
    assert.deepEqual(item.envelope, register(1).envelope)
  })

  it('do not alias the message buffer in which they arrived', () => {
    const message = new Uint8Array(10_000)
    const ways: ((replica: Replica, item: Item) => void)[] = [
      (replica, item) => replica.insert(item),
      (replica, item) => replica.load([item]),
    ]
    for (const keep of ways) {
      for (const { envelope } of [register(1, 10), register(1, 3_000)]) {
        const replica = new Replica(hash)
        message.set(envelope)
        keep(replica, decodeItem(message.subarray(0, envelope.length), hash)!)
        message.fill(0)
        assert.deepEqual(replica.held(ACTOR, 1)!.envelope, envelope)
      }
    }
  })
})

describe('sets and maps of items', () => {
  /** The first word of the hash is the same for all. */
  const colliding = (counter: number, lastByte = 0): Item =>
    decodeItem(register(counter).envelope, () => new Uint8Array(16).fill(lastByte, 15))!

  it('recognize copies, and tell apart other dots and other contents of a dot', () => {
    const set = new ItemSet([colliding(1), colliding(2), colliding(1), colliding(1, 7)])
    assert.deepEqual([...set], [colliding(1), colliding(2), colliding(1, 7)])
    assert.deepEqual([set.delete(colliding(1)), set.delete(colliding(1))], [true, false])
    assert.deepEqual([set.has(colliding(1)), set.has(colliding(2))], [false, true])

    const map = new ItemMap<string>().set(colliding(1), 'a').set(colliding(2), 'b')
    map.set(colliding(1), 'c').delete(colliding(2))
    assert.deepEqual([map.size, map.get(colliding(1)), map.has(colliding(2))], [1, 'c', false])
  })
})
