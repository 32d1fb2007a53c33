/** The radix sort agrees with the language's own stable sort. */
import assert from 'node:assert/strict'
import { sortedByKey } from '../../../../src/core/map/key-sort.ts'
import { Seeded } from '../../../harness/seeded.ts'
import { SCALE } from '../../../harness/scale.ts'

interface Keyed {
  key: string
}

const KEYS = {
  keyByte: ({ key }: Keyed, at: number) => (at < key.length ? key.charCodeAt(at) : -1),
  compareKeys: (a: Keyed, b: Keyed) => (a.key === b.key ? 0 : a.key < b.key ? -1 : 1),
}

function check(keys: string[]): void {
  const items = keys.map((key, position) => ({ key, position }))
  assert.deepEqual(sortedByKey(items, KEYS), items.toSorted(KEYS.compareKeys))
}

describe('the radix sort of items by key', () => {
  it('matches the built-in stable sort for keys with duplicates, shared prefixes, and the bytes 0x00 and 0xff', () => {
    const prefixes = ['', 'a', 'user:', 'user:session:', '\0\xff'.repeat(100)]
    for (let seed = 0; seed < 100; seed++) {
      const random = new Seeded(seed)
      const rest = (): string =>
        Array.from({ length: random.int(0, 8) }, () => '\0\x01a\xff'[random.int(0, 3)]).join('')
      check(Array.from({ length: 3 * seed }, () => prefixes[random.int(0, seed % 5)] + rest()))
    }
  })

  it('sorts keys of up to 4,096 bytes that are prefixes of each other', () => {
    // The sort takes three bytes in one step, so every third length makes it recurse as deep as all do.
    const apart = Math.ceil(3 / SCALE)
    check(Array.from({ length: Math.ceil(4096 / apart) }, (_, i) => 'k'.repeat(4096 - apart * i)))
  })

  it('leaves sorted keys unchanged', () => check(['a', 'a', 'a\0', 'b']))
})
