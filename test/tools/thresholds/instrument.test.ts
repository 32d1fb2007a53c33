import assert from 'node:assert/strict'
import { runInNewContext } from 'node:vm'
import { evictOldest } from '../../../src/core/base/evict-oldest.ts'
import { constantsOf, Crossings, instrument, PROBE } from './instrument.ts'

const CODE = `
const SIZE_MAX = 2 * 5, WAIT_MS = { least: 1, most: 9 }, KEYS_MAX = 1, NAME = 'x';
const keys = new Set();
(n) => [n + 1 > SIZE_MAX, Math.min(Math.max(n, 0), WAIT_MS.most), evictOldest(keys.add(n), KEYS_MAX), n < NAME];
`

describe('the search for thresholds', () => {
  function run(...inputs: number[]): { results: string; crossed: string[] } {
    const crossings = new Crossings()
    const constants = constantsOf(CODE)
    const code = instrument(CODE, (name) => constants.find((one) => one === name), crossings)
    const call = runInNewContext(code, { [PROBE]: crossings, evictOldest }) as (
      n: number,
    ) => unknown
    const results = JSON.stringify(inputs.map((n) => call(n)))
    const crossed = [...crossings.byThreshold].flatMap(([name, is]) => (is ? [name] : []))
    return { results, crossed }
  }

  it('finds numeric constants only', () => {
    assert.deepEqual(constantsOf(CODE), ['SIZE_MAX', 'WAIT_MS', 'KEYS_MAX'])
  })

  it('counts a threshold as crossed only after a run on both of its sides', () => {
    assert.deepEqual(run(20).crossed, [])
    assert.deepEqual(run(1, 2).crossed, ['KEYS_MAX'])
    assert.deepEqual(run(1, 20).crossed, ['SIZE_MAX', 'WAIT_MS', 'KEYS_MAX'])
  })

  it('changes no result', () => {
    assert.equal(run(1, 20).results, '[[false,1,null,false],[true,9,1,false]]')
  })
})
