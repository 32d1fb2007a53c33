/** Runs a range of the seeds of `npm run simulate` as tests. */
import assert from 'node:assert/strict'
import { runStretch } from './batch.ts'

const SEEDS_PER_TEST = 10
/** The seeds of `npm test`. Every fiftieth seed is also checked for determinism, so one of these is. */
export const QUICK_SEEDS = 50

export function describeSeeds(first: number, last: number): void {
  describe('randomly generated fault scenarios', function () {
    this.timeout(0)

    for (let from = first; from <= last; from += SEEDS_PER_TEST) {
      it(`pass all invariant checks with --from ${from} --seeds ${SEEDS_PER_TEST}`, () => {
        assert.deepEqual(runStretch({ from, count: SEEDS_PER_TEST }).failures, [])
      })
    }
  })
}
