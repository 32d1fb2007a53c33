/** The jumps of journald's numbers that the systemd of the tests does not make, or only by chance. */
import assert from 'node:assert/strict'
import { judgeStep } from '../../../src/append/journal-continuity.ts'
import type { Evidence } from '../../../src/append/journal-continuity.ts'
import { inWrittenOrder, markAt, parseCursor } from '../../../src/append/journal-cursor.ts'
import type { Cursor } from '../../../src/append/journal-cursor.ts'
import { JournalPosition } from '../../../src/append/journal-position.ts'

const at = (series: string, number: number, monotonic = number): Cursor =>
  parseCursor(
    `s=${series};i=${number.toString(16)};b=b;m=${monotonic.toString(16)};t=1;x=${number}`,
  )!

const file = (headNumber: number, tailNumber: number) => ({
  path: '',
  boot: 'b',
  series: 'a',
  headNumber,
  tailNumber,
  headRealtime: 1,
  tailRealtime: 1,
  tailMonotonic: tailNumber,
})

function countLost(from: Cursor, next: Cursor, evidence: Partial<Evidence> = {}, lead = 0) {
  const all = { headers: [], flushes: [], resumed: new Set<string>(), ...evidence }
  const { loss } = judgeStep({ ...markAt(from), lead }, true, next, all)
  return loss === undefined ? 0 : loss.count
}

describe('the numbers of journal entries', () => {
  it('count what a jump has skipped', () => {
    assert.equal(countLost(at('a', 10), at('a', 31)), 20)
  })

  it('skip one without a loss if a full file has used it', () => {
    assert.equal(countLost(at('a', 10), at('a', 12), { headers: [file(1, 11), file(12, 20)] }), 0)
    assert.equal(countLost(at('a', 10), at('a', 12), { headers: [file(1, 20)] }), 1)
  })

  it('skip as many as a flush has copied, and more only if /run has overflowed', () => {
    const flush = (number: number) => ({ flushes: [{ cursor: at('a', number), copies: 100 }] })
    assert.equal(countLost(at('a', 10), at('a', 111), flush(211)), 0)
    assert.equal(countLost(at('a', 10), at('a', 141), flush(241)), 30)
    assert.equal(countLost(at('a', 100), at('a', 111), flush(111), 10), 0)
    assert.equal(countLost(at('a', 100), at('a', 141), flush(141), 10), 30)
  })

  it('order one moment that a full disk has split, before and after the flush', () => {
    const order = (...cursors: Cursor[]) =>
      inWrittenOrder(cursors.map((cursor) => ({ cursor }))).map(({ cursor }) => cursor.number)
    assert.deepEqual(order(at('c', 7, 1), at('a', 5, 1), at('a', 6, 1)), [5, 6, 7])
    assert.deepEqual(order(at('c', 1, 1), at('a', 5, 1), at('c', 2, 1)), [5, 1, 2])
  })
})

describe('the position in a journal', () => {
  it('continues from one of 0.6.0, and leaves its fields as that reads them', () => {
    const fields = { cursors: at('a', 10).text, finished: '0123456789ab' }
    const { cursors, finished } = new JournalPosition(fields).toFields()
    assert.deepEqual({ cursors, finished }, fields)
  })

  it('remembers a hundred boots while /var is absent, and forgets those of a vacuum', () => {
    const boots = Array.from({ length: 100 }, (_, n) => `boot-${n}`)
    const position = new JournalPosition({ finished: boots.join(' ') })
    position.forgetBootsExcept(['current'])
    assert.ok(boots.every((boot) => position.isFinished(boot)))
    position.forgetBootsExcept(boots.slice(90))
    assert.deepEqual([position.isFinished('boot-0'), position.isFinished('boot-89')], [false, true])
  })

  it('keeps the times and the count of any number of gaps in 32', () => {
    const position = new JournalPosition({})
    const times = Array.from({ length: 3_200 }, (_, n) => (n * 7_919) % 100_003)
    for (const from of times) position.addGap({ from, to: from + 1, count: 2, at: 0 })
    const gaps = JSON.parse(position.toFields()['gaps']!) as Record<
      'from' | 'to' | 'count',
      number
    >[]
    assert.deepEqual([gaps.length, gaps.reduce((sum, { count }) => sum + count, 0)], [32, 6_400])
    assert.ok(times.every((time) => gaps.some(({ from, to }) => from <= time && time < to)))
  })
})
