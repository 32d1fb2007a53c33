/**
 * Human-readable quantities at the boundaries of their units, and suggestions for misspelt names.
 */
import assert from 'node:assert/strict'
import { formatByteSize, formatInstant, formatTimeSpan } from '../../../src/text/quantities.ts'
import { findClosestName } from '../../../src/util/nearest.ts'

describe('human-readable formatting:', () => {
  it('a duration switches to the next unit exactly at its boundary', () => {
    const edges = [1000, 60_000, 3_600_000, 86_400_000].map(
      (ms) => `${formatTimeSpan(ms - 1)}, ${formatTimeSpan(ms)}`,
    )
    assert.deepEqual(edges, ['999ms, 1s', '59s, 1m', '59m 59s, 1h', '23h 59m, 1d'])
  })

  it('a size has a unit from bytes to TiB', () => {
    assert.deepEqual([0, 1, 1023, 1024, 1.5 * 2 ** 20, 2 ** 50].map(formatByteSize), [
      '0 bytes',
      '1 byte',
      '1023 bytes',
      '1.0 KiB',
      '1.5 MiB',
      '1024.0 TiB',
    ])
  })

  it('a timestamp is shown with its age', () => {
    assert.equal(formatInstant(1000, 3000), '1970-01-01T00:00:01.000Z (2s ago)')
  })
})

describe('the suggestion for a misspelt name', () => {
  const cases: [what: string, typed: string, known: string[], meant?: string][] = [
    ['ignores capitals, underscores and hyphens', 'T_T-L', ['ttl'], 'ttl'],
    ['is offered if at most a third of the letters are wrong', 'listxx', ['listen'], 'listen'],
    ['is omitted if more than a third of the letters differ', 'lisxxx', ['listen']],
    ['is the most similar known name', 'hgetal', ['hget', 'hgetall', 'getall'], 'hgetall'],
    ['is the first of equally similar names', 'xet', ['get', 'set'], 'get'],
  ]
  for (const [what, typed, known, meant] of cases) {
    it(what, () => assert.equal(findClosestName(typed, known), meant))
  }
})
