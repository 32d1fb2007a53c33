/** A fault counts as noticed only if it is the cause of a failure. */
import assert from 'node:assert/strict'
import { Survey } from './survey.ts'
import type { Test } from './survey.ts'
import { batchesOf, tryFault } from './trial.ts'
import type { Verdict } from './trial.ts'
import type { Order } from './worker.ts'

const FAULT = { id: 'f', file: 'src/a.ts', line: 1, what: 'left out: a()' }
const SHARED = { file: 'a.test.ts', version: 'v', setupMs: 10, atLoad: new Set<string>() }
const FIRST: Test = { ...SHARED, index: 0, title: 'first', ms: 100, faults: [] }
const SECOND: Test = { ...SHARED, index: 1, title: 'second', ms: 5, faults: ['f'] }

function verdictIf(secondFails: (order: Order) => boolean): Promise<Verdict> {
  const run = (order: Order) => {
    const failures = secondFails(order) ? ['wrong'] : []
    return Promise.resolve({ passed: order.titles!.length - failures.length, failures })
  }
  const survey = new Survey([FIRST, SECOND], [FAULT])
  return tryFault({ run, stop: () => undefined }, survey, FAULT, [survey.reaching(FAULT)])
}

describe('the mutation test runner', () => {
  it('reports the test that kills a mutant', async () => {
    assert.equal((await verdictIf(({ fault }) => fault === 'f')).noticedBy, 'a.test.ts: wrong')
  })

  it('does not count a mutant as killed if the test also fails on the original code', async () => {
    assert.deepEqual(await verdictIf(() => true), { passed: [] })
  })

  it('retries an order-dependent test together with the preceding tests of the same file', async () => {
    const verdict = await verdictIf(({ titles }) => titles![0] !== 'first')
    assert.deepEqual(verdict, { passed: ['v:0', 'v:1'] })
  })

  it("selects the tests that fit the time budget, counting each file's setup time once", () => {
    assert.deepEqual(batchesOf(FAULT, [SECOND, FIRST], 115), [[FIRST, SECOND]])
    assert.deepEqual(batchesOf(FAULT, [FIRST, SECOND], 109), [[SECOND]])
  })
})
