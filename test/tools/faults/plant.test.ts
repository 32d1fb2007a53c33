/** Planted code does what its source does, until one fault is switched on. */
import assert from 'node:assert/strict'
import { plant } from './plant.ts'
import { switchOn } from './switch.ts'

const SWITCH = new URL('switch.js', import.meta.url).href

/** What the body of a function returns without a fault, and with each. */
async function resultsOf(body: string): Promise<Record<string, unknown>> {
  const { code, faults } = plant('f.ts', `export async function f() { ${body} }`, SWITCH)
  const url = `data:text/javascript,${encodeURIComponent(code)}`
  const { f } = (await import(url)) as { f: () => Promise<unknown> }
  const results: Record<string, unknown> = {}
  for (const { id, what } of [...faults, { id: '', what: 'sound' }]) {
    switchOn(id)
    results[what] = await f()
  }
  return results
}

const CASES: Record<string, Record<string, unknown>> = {
  'if (2 >= 2) return 1; return 0': { sound: 1, '> for >=: 2 >= 2': 0, 'never true: 2 >= 2': 0 },
  'let n = 0; if (n) n++; return n': { sound: 0, 'always true: n': 1, 'left out: n++': 0 },
  'return (6 - 2) * 2': { sound: 8, '+ for -: 6 - 2': 16, '/ for *: (6 - 2) * 2': 2 },
  'return 1 && 0': { sound: 0, 'always true: 1': 0, 'always true: 0': true },
  'return 0 ?? 5': { sound: 0, 'ignored: 0': 5 },
  'return { ...{ a: 1 }, b: true }': {
    sound: { a: 1, b: true },
    'not passed on: { a: 1 }': { b: true },
    'the opposite: b: true': { a: 1, b: false },
  },
  'let n = 0; const slow = new Promise((go) => setImmediate(go)).then(() => n++); await slow; return n':
    {
      sound: 1,
      'not awaited: slow': 0,
      'left out: await slow': 0,
    },
  "let x; if (x === undefined) return 'no ' + x": { sound: 'no undefined' },
}

describe('the mutant generator', () => {
  for (const [body, results] of Object.entries(CASES)) {
    it(`creates ${Object.keys(results).length - 1} mutants of the code "${body}"`, async () =>
      assert.deepEqual(await resultsOf(body), results))
  }

  it('gives each mutant a unique id that stays the same when source lines are added', () => {
    const idsOf = (source: string) => plant('f.ts', source, SWITCH).faults.map(({ id }) => id)
    const before = idsOf('() => { a(); a() }')
    assert.deepEqual(idsOf('() => { b()\n a(); a() }').slice(1), before)
    assert.notEqual(before[0], before[1])
  })
})
