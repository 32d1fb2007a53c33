import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import * as fc from 'fast-check'
import { compareBinaryStrings } from '../../../../src/core/dots/bytes.ts'
import { RangeIndex } from '../../../../src/core/items/range-index.ts'
import type { HashWords } from '../../../../src/core/items/range-index.ts'

interface Item {
  readonly key: number
  readonly lane0: number
  readonly lane1: number
  readonly lane2: number
  readonly lane3: number
}

const compare = (a: Item, b: Item): number => a.key - b.key
const OPTIONS = { compare, lanesOf: (one: Item) => one }

/** From the code under test: a node with this many used slots is split, and one with less than a quarter is refilled. */
const NODE_SLOTS = 128
const SPARE_SLOTS_MAX = 16

function itemOf(key: number): Item {
  const hash = createHash('md5').update(`${key}`).digest()
  return {
    key,
    lane0: hash.readInt32BE(0),
    lane1: hash.readInt32BE(4),
    lane2: hash.readInt32BE(8),
    lane3: hash.readInt32BE(12),
  }
}

const made = new Map<number, Item>()
function item(key: number): Item {
  let known = made.get(key)
  if (known === undefined) made.set(key, (known = itemOf(key)))
  return known
}

const at =
  (key: number) =>
  (entry: Item): number =>
    entry.key - key

function sumOf(items: readonly Item[]): HashWords {
  const lane = (read: (entry: Item) => number): number =>
    Number(
      BigInt.asIntN(
        32,
        items.reduce((sum, entry) => sum + BigInt(read(entry)), 0n),
      ),
    )
  return [
    lane((entry) => entry.lane0),
    lane((entry) => entry.lane1),
    lane((entry) => entry.lane2),
    lane((entry) => entry.lane3),
  ]
}

type Node = RangeIndex<Item>['root']

/** Walks through the whole tree and checks what must be true at every node. Returns its items. */
function walk(index: RangeIndex<Item>, lanes = true): Item[] {
  const leaves: Node[] = []
  const depths = new Set<number>()
  const visit = (node: Node, depth: number): Item[] => {
    const { children, length, slots } = node
    assert.ok(length < NODE_SLOTS, `a node has room for one more, not ${length}`)
    if (node !== index['root']) {
      assert.ok(length >= NODE_SLOTS / 4, `at least a quarter full, not ${length}`)
    }
    assert.ok(slots.length - length <= SPARE_SLOTS_MAX, 'no room kept that is not soon used')
    for (const spare of slots.slice(length)) assert.equal(spare, undefined, 'nothing kept alive')
    let below: Item[]
    if (children === undefined) {
      leaves.push(node)
      depths.add(depth)
      below = slots.slice(0, length)
    } else {
      assert.ok(length >= 2, 'an inner node has a choice')
      assert.ok(children.length - length <= SPARE_SLOTS_MAX)
      for (const spare of children.slice(length)) assert.equal(spare, undefined)
      below = children.slice(0, length).flatMap((child, i) => {
        assert.equal(slots[i], child.slots[0], 'a slot is the least item of its child')
        return visit(child, depth + 1)
      })
    }
    assert.equal(node.count, below.length)
    assert.deepEqual(
      [node.lane0, node.lane1, node.lane2, node.lane3],
      lanes ? sumOf(below) : [0, 0, 0, 0],
    )
    return below
  }
  const items = visit(index['root'], 0)
  assert.equal(depths.size, 1, 'all leaves are at the same depth')
  leaves.forEach((leaf, i) => assert.equal(leaf.next, leaves[i + 1], 'leaves are chained'))
  for (let i = 1; i < items.length; i++) assert.ok(items[i - 1]!.key < items[i]!.key, 'ascending')
  return items
}

/** Compares every answer about a few bounds with a sorted array. */
function checkAnswers(index: RangeIndex<Item>, keys: ReadonlySet<number>, bounds: number[]): void {
  const sorted = [...keys].sort((a, b) => a - b).map(item)
  assert.equal(index.size, sorted.length)
  assert.equal(index.min, sorted[0])
  assert.equal(index.max, sorted.at(-1))
  for (const bound of bounds) {
    const below = sorted.filter((entry) => entry.key < bound)
    const rest = sorted.slice(below.length)
    assert.equal(index.rank(at(bound)), below.length)
    assert.equal(index.at(below.length), rest[0])
    assert.equal(index.has(item(bound)), keys.has(bound))
    assert.equal(index.get(item(bound)), keys.has(bound) ? item(bound) : undefined)
    assert.deepEqual([...index.from(at(bound))], rest)
    const above = rest.filter((entry) => entry.key !== bound)
    assert.deepEqual([...index.from(at(bound), { inclusive: false })], above)
    assert.deepEqual(index.countAndHashRange(at(bound)), { count: rest.length, lanes: sumOf(rest) })
    assert.deepEqual(index.countAndHashRange(undefined, at(bound)), {
      count: below.length,
      lanes: sumOf(below),
    })
    for (const other of bounds) {
      const between = sorted.filter((entry) => bound <= entry.key && entry.key < other)
      const expected = { count: between.length, lanes: sumOf(between) }
      assert.deepEqual(index.countAndHashRange(at(bound), at(other)), expected)
    }
  }
  assert.deepEqual(index.countAndHashRange(), { count: sorted.length, lanes: sumOf(sorted) })
}

/**
 * Inserts or deletes `count` keys from `start` on, `stride` apart, in either direction. After the last key it continues at
 * the first.
 */
interface Step {
  readonly insert: boolean
  readonly start: number
  readonly stride: number
  readonly count: number
}

const KEYS = 4001

function apply(index: RangeIndex<Item>, keys: Set<number>, step: Step): void {
  let key = step.start
  for (let i = 0; i < step.count; i++) {
    if (step.insert) {
      assert.equal(index.insert(item(key)), !keys.has(key))
      keys.add(key)
    } else {
      // An equal item, not the same one.
      assert.equal(index.delete({ ...item(key) }), keys.delete(key))
    }
    key = (key + step.stride + KEYS) % KEYS
  }
}

const anyStep: fc.Arbitrary<Step> = fc.record({
  insert: fc.boolean(),
  start: fc.nat(KEYS - 1),
  stride: fc.oneof(fc.constantFrom(1, -1, 2, 1009), fc.integer({ min: -KEYS + 1, max: KEYS - 1 })),
  count: fc.oneof(fc.nat(5), fc.nat(300), fc.nat(KEYS)),
})

/** A small generator, so that the long run is the same everywhere. */
function randomFrom(seed: number): () => number {
  let state = seed
  return () => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
    return state / 2 ** 32
  }
}

describe('range index', () => {
  it('behaves like a sorted array, whatever was inserted and deleted', async () => {
    await fc.assert(
      fc.property(
        fc.array(anyStep, { maxLength: 8 }),
        fc.array(fc.integer({ min: -1, max: KEYS }), { minLength: 1, maxLength: 4 }),
        (steps, bounds) => {
          const index = new RangeIndex<Item>(OPTIONS)
          const keys = new Set<number>()
          for (const step of steps) {
            apply(index, keys, step)
            walk(index)
          }
          checkAnswers(index, keys, bounds)
        },
      ),
      { numRuns: 60 },
    )
  })

  it('keeps its B-tree invariants while it grows to three levels and shrinks to empty', () => {
    const random = randomFrom(20_261_122)
    const index = new RangeIndex<Item>(OPTIONS)
    const keys = new Set<number>()
    const space = 60_000
    let deepest = 0
    // The share of inserts among the operations of a phase.
    for (const inserts of [1, 0.9, 0.5, 0.2, 0.7, 0.1, 0]) {
      for (let i = 0; i < 30_000; i++) {
        const key = Math.floor(random() * space)
        if (random() < inserts) {
          assert.equal(index.insert(item(key)), !keys.has(key))
          keys.add(key)
        } else {
          assert.equal(index.delete(item(key)), keys.delete(key))
        }
      }
      const items = walk(index)
      assert.equal(items.length, keys.size)
      assert.ok(items.every((entry) => keys.has(entry.key)))
      let depth = 1
      for (let node = index['root']; node.children !== undefined; node = node.children[0]!) depth++
      deepest = Math.max(deepest, depth)
    }
    assert.equal(deepest, 3)
    for (const key of keys) assert.ok(index.delete(item(key)))
    assert.deepEqual(walk(index), [])
    assert.equal(index['root'].children, undefined, 'an empty tree is one leaf')
    assert.deepEqual([...index], [])
  })

  it('replaces items in place', () => {
    const random = randomFrom(1)
    const count = 20_000
    const items = Array.from({ length: count }, (_, i) => item(2 * i))
    const index = RangeIndex.fromSorted(items, OPTIONS)
    for (let i = 0; i < count; i++) {
      const at = Math.floor(random() * count)
      const other = item(4 * at + 1 - items[at]!.key)
      assert.ok(index.replace(items[at]!, other))
      assert.ok(!index.replace(items[at]!, other), 'it is gone')
      items[at] = other
    }
    assert.deepEqual(walk(index), items)
  })

  it('keeps its B-tree invariants when filled and emptied in order, from either end', () => {
    const count = 20_000
    for (const up of [true, false]) {
      const index = new RangeIndex<Item>(OPTIONS)
      for (let i = 0; i < count; i++) assert.ok(index.insert(item(up ? i : count - 1 - i)))
      assert.equal(walk(index).length, count)
      for (let i = 0; i < count; i++) {
        assert.ok(index.delete(item(up ? i : count - 1 - i)))
        if (i === count - 1) break
        assert.equal(index.min, item(up ? i + 1 : 0))
        assert.equal(index.max, item(up ? count - 1 : count - 2 - i))
        if (i % 1999 === 0) assert.equal(walk(index).length, count - 1 - i)
      }
      assert.equal(index.size, 0)
    }
  })

  it('merges or rebalances an underfull node', () => {
    // Two leaves of 112 items. One shrinks to `kept`, and the other to less than a quarter.
    for (const small of [0, 112]) {
      for (let kept = 32; kept <= 112; kept++) {
        const items = Array.from({ length: 224 }, (_, i) => item(i))
        const index = RangeIndex.fromSorted(items, OPTIONS)
        const gone = new Set<Item>()
        for (let i = kept; i < 112; i++) gone.add(item(112 - small + i))
        for (let i = 0; i < 81; i++) gone.add(item(small + i))
        for (const entry of gone) assert.ok(index.delete(entry))
        const left = items.filter((entry) => !gone.has(entry))
        assert.deepEqual(walk(index), left)
      }
    }
  })

  it('is bulk-loaded from any number of sorted items, and stays mutable', () => {
    const counts = [0, 1, 2, 111, 112, 113, 127, 128, 224, 225, 5000, 12_544, 12_545, 20_000]
    for (const count of counts) {
      const items = Array.from({ length: count }, (_, i) => item(2 * i))
      const index = RangeIndex.fromSorted(items, OPTIONS)
      assert.deepEqual(walk(index), items)
      const keys = new Set(items.map(({ key }) => key))
      checkAnswers(index, keys, [-1, 0, count, 2 * count])
      for (let key = 1; key < 400; key += 2) assert.ok(index.insert(item(key)))
      for (let key = 0; key < 400; key += 2) assert.equal(index.delete(item(key)), keys.has(key))
      walk(index)
    }
  })

  it('rejects a bulk load of unsorted or duplicate items', () => {
    for (const keys of [
      [1, 3, 2],
      [1, 2, 2],
    ]) {
      assert.throws(() => RangeIndex.fromSorted(keys.map(item), OPTIONS), {
        name: 'TypeError',
        message: 'items are not in strictly ascending order at position 2',
      })
    }
  })

  it('reports the neighbours of each inserted item', () => {
    const random = randomFrom(1)
    const index = new RangeIndex<Item>(OPTIONS)
    for (let i = 0; i < 5_000; i++) {
      const key = Math.floor(random() * 1e9)
      const met: Item[] = []
      assert.ok(index.insert(item(key), (neighbour) => met.push(neighbour)))
      const rank = index.rank((entry) => entry.key - key)
      const neighbours = [index.at(rank - 1), index.at(rank + 1)]
      assert.deepEqual(
        met,
        neighbours.filter((one) => one !== undefined),
      )
    }
  })

  it('keeps the first of two equal items', () => {
    const index = new RangeIndex<Item>(OPTIONS)
    const first = item(1)
    assert.ok(index.insert(first))
    assert.ok(!index.insert({ ...first, lane0: first.lane0 + 1 }))
    assert.equal(index.get({ ...first }), first)
    assert.deepEqual(index.countAndHashRange(), { count: 1, lanes: sumOf([first]) })
  })

  it('keeps its hash sum correct if delete() gets an equal item with a different hash', () => {
    const index = RangeIndex.fromSorted([item(1), item(2)], OPTIONS)
    assert.ok(index.delete({ key: 1, lane0: 9, lane1: 9, lane2: 9, lane3: 9 }))
    assert.deepEqual(index.countAndHashRange(), { count: 1, lanes: sumOf([item(2)]) })
  })

  it('accepts a search bound that matches several consecutive keys', () => {
    const index = new RangeIndex<Item>(OPTIONS)
    for (let key = 0; key < 3000; key++) index.insert(item(key))
    // All keys of one hundred are equal to this bound.
    const hundred =
      (n: number) =>
      (entry: Item): number =>
        Math.floor(entry.key / 100) - n
    assert.equal(index.from(hundred(7)).next().value?.key, 700)
    assert.equal(index.from(hundred(7), { inclusive: false }).next().value?.key, 800)
    assert.equal(index.rank(hundred(7)), 700)
    assert.equal(index.countAndHashRange(hundred(7), hundred(9)).count, 200)
  })

  it('sorts and counts plain strings when range hashing is turned off', () => {
    const index = new RangeIndex<string>({ compare: (a, b) => (a < b ? -1 : a === b ? 0 : 1) })
    const words = Array.from({ length: 2000 }, (_, i) => `word ${(i * 7919) % 2000}`)
    for (const word of words) assert.ok(index.insert(word))
    assert.deepEqual([...index], words.toSorted())
    const below = words.filter((word) => word < 'word 5').length
    const bound = (word: string): number => (word < 'word 5' ? -1 : 1)
    assert.deepEqual(index.countAndHashRange(undefined, bound), {
      count: below,
      lanes: [0, 0, 0, 0],
    })
    for (const word of words) assert.ok(index.delete(word))
    assert.equal(index.size, 0)
  })

  it('returns nothing for ranks that do not exist', () => {
    const index = RangeIndex.fromSorted([item(1)], OPTIONS)
    for (const rank of [-1, 1, 0.5, Number.NaN, Infinity]) assert.equal(index.at(rank), undefined)
    assert.equal(new RangeIndex<Item>(OPTIONS).max, undefined)
    assert.equal(new RangeIndex<Item>(OPTIONS).min, undefined)
  })

  it('keeps returning done from an exhausted iterator', () => {
    const cursor = RangeIndex.fromSorted([item(1)], OPTIONS).from()
    assert.equal(cursor.next().value, item(1))
    for (let i = 0; i < 3; i++) assert.deepEqual(cursor.next(), { done: true, value: undefined })
  })
})

describe('a range index with abbreviated keys', () => {
  /** Keys that share prefixes of many lengths, end early, and have the least and greatest bytes. */
  const stem = fc.constantFrom('', 'a', 'a\0', 'user:000', 'user:000\xff\xff\xff\xff')
  const batch = fc.record({
    stem,
    isInsert: fc.boolean(),
    start: fc.nat(2_000),
    stride: fc.constantFrom(1, -1, 37),
    count: fc.nat(1_500),
  })

  it('answers as a sorted array does, through splits and merges', async () => {
    await fc.assert(
      fc.property(fc.array(batch, { maxLength: 10 }), (batches) => {
        const index = new RangeIndex<string>({ compare: compareBinaryStrings, keyOf: (key) => key })
        const model = new Set<string>()
        for (const { stem, isInsert, start, stride, count } of batches) {
          for (let i = 0; i < count; i++) {
            const key = stem + Math.abs(start + i * stride).toString(4)
            if (isInsert) assert.equal(index.insert(key), !model.has(key))
            else assert.equal(index.delete(key), model.has(key))
            model[isInsert ? 'add' : 'delete'](key)
          }
          const sorted = [...model].sort()
          assert.deepEqual([...index], sorted)
          const some = sorted.filter((_, i) => i % 29 === 0)
          for (const key of [
            stem,
            `${stem}\u0100z`,
            ...some.flatMap((k) => [k, `${k}\0`, `${k}\u0100`]),
          ]) {
            const found = index.from((one) => compareBinaryStrings(one, key), { key }).nextItem()
            assert.equal(
              found,
              sorted.find((one) => one >= key),
            )
            const only = index.from((one) => compareBinaryStrings(one, key), {
              key,
              wantsOnlyKey: true,
            })
            assert.equal(only.nextItem() === key, model.has(key))
          }
        }
      }),
      { numRuns: 40 },
    )
  })

  it('reports a neighbour with the same key, also in the next leaf', () => {
    const keyOf = (entry: string): string => entry.slice(0, -1)
    const keys = Array.from({ length: 2_000 }, (_, i) => `${10_000 + i}`)
    for (const suffix of ['a', 'c']) {
      const index = RangeIndex.fromSorted(
        keys.map((key) => `${key}b`),
        { compare: compareBinaryStrings, keyOf },
      )
      for (const key of keys) {
        const met: string[] = []
        index.insert(key + suffix, (neighbour) => met.push(neighbour))
        assert.ok(met.includes(`${key}b`), key)
      }
    }
  })

  it('reads only the items whose abbreviations tie', () => {
    const keys = Array.from({ length: 20_000 }, (_, i) => `user:${100_000 + i}`)
    const index = RangeIndex.fromSorted(keys, {
      compare: compareBinaryStrings,
      keyOf: (key) => key,
    })
    let reads = 0
    const key = 'user:112345'
    const bound = (one: string): number => {
      reads++
      return compareBinaryStrings(one, key)
    }
    const cursor = index.from(bound, { key })
    assert.deepEqual([cursor.nextItem(), reads], [key, 1])
  })
})
