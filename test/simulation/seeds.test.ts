/** The first seeds of `npm run simulate`. */
import assert from 'node:assert/strict'
import { SCALE } from '../harness/scale.ts'
import { runStretch } from './batch.ts'

const SEEDS = 200 * SCALE
const SEEDS_PER_TEST = 20

describe('randomly generated fault scenarios', function () {
  this.timeout(0)

  for (let from = 1; from <= SEEDS; from += SEEDS_PER_TEST) {
    it(`pass all invariant checks with --from ${from} --seeds ${SEEDS_PER_TEST}`, () => {
      assert.deepEqual(runStretch({ from, count: SEEDS_PER_TEST }).failures, [])
    })
  }
})
