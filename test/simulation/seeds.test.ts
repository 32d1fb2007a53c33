/** The first seeds of `npm run simulate`. */
import assert from 'node:assert/strict'
import { SCALE } from '../harness/scale.ts'
import { runStretch } from './batch.ts'

/** At least 50, because every fiftieth seed is also checked for determinism. */
const SEEDS = 50 * SCALE
const SEEDS_PER_TEST = 10

describe('randomly generated fault scenarios', function () {
  this.timeout(0)

  for (let from = 1; from <= SEEDS; from += SEEDS_PER_TEST) {
    it(`pass all invariant checks with --from ${from} --seeds ${SEEDS_PER_TEST}`, () => {
      assert.deepEqual(runStretch({ from, count: SEEDS_PER_TEST }).failures, [])
    })
  }
})
