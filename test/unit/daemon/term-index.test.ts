import assert from 'node:assert/strict'
import { ALL, IntervalSet } from '../../../src/daemon/indexes/intervals.ts'
import { ANY, TermIndex } from '../../../src/daemon/indexes/term-index.ts'
import { SEED } from '../../harness/seed.ts'
import { Seeded } from '../../harness/seeded.ts'

const digits = (n: number): string => String(n).padStart(5, '0')

describe('an index of terms', () => {
  it('finds the first key with a term, while its blocks split, shrink and empty', () => {
    const random = new Seeded(SEED)
    const keys = Array.from({ length: 30_000 }, (_, n) => digits(n))
    const model = new Map<string, string[]>()
    const source = { termsOf: (key: string) => model.get(key)!, reads: () => true }
    const index = new TermIndex(source, [], () => assert.fail('dropped'))
    const write = (key: string, count: number): void => {
      const terms = new Set(Array.from({ length: count }, () => digits(random.int(0, 9999))))
      model.set(key, random.chance(0.0001) ? [ANY] : [...terms])
      index.read(key, { left: 1 })
    }
    const check = (): void => {
      for (let n = 0; n < 100; n++) {
        const least = random.int(0, 9999)
        const end = random.pick([`${digits(least)}\0`, digits(least + 50), digits(least + 500)])
        const terms = { from: digits(least), before: end }
        const [from, before] = [random.int(0, 20_000), random.int(10_000, 30_000)]
        const isReverse = random.chance(0.5)
        const has = (key: string): boolean =>
          model
            .get(key)!
            .some((term) => term === ANY || (term >= terms.from && term < terms.before))
        const within = keys.slice(from, before)
        assert.equal(
          index.seek([terms], { from: digits(from), before: digits(before) }, isReverse),
          isReverse ? within.findLast(has) : within.find(has),
        )
      }
    }
    for (const key of keys) write(key, random.int(0, 3))
    check()
    for (let n = 0; n < 5000; n++) write(random.pick(keys), random.int(0, 6))
    check()
    const { external } = index.footprint
    for (const key of keys.slice(5000)) write(key, 0)
    check()
    assert.ok(index.footprint.external < external / 4)
  })

  it('is dropped before its marks outgrow it', () => {
    let drops = 0
    const index = new TermIndex({ termsOf: () => [], reads: () => true }, [], () => drops++)
    index.covered.add(ALL)
    for (let n = 0; n < 100_000; n++) index.mark('hot', undefined)
    assert.deepEqual([drops, index.backlog], [0, 1])
    for (let n = 0; n < 100_000; n++) index.mark(digits(n), undefined)
    assert.ok(drops > 0)
  })
})

describe('a set of intervals', () => {
  it('joins those that touch, and divides a range at their bounds', () => {
    const set = new IntervalSet()
    for (const [from, before] of ['bc', 'fg', 'cd', 'eh', 'km'])
      set.add({ from: from!, before: before! })
    assert.equal(
      'abcdefghiklm'
        .split('')
        .filter((key) => set.has(key))
        .join(''),
      'bcefgkl',
    )
    assert.deepEqual(set.firstPart({ from: 'b', before: 'z' }, false), {
      from: 'b',
      before: 'd',
      isInside: true,
    })
    assert.deepEqual(set.firstPart({ from: 'b', before: 'k' }, true), {
      from: 'h',
      before: 'k',
      isInside: false,
    })
  })
})
