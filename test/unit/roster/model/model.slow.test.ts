/** Random histories of a fleet on the real roster code. `HEARSAY_SEED` chooses other ones, and `HEARSAY_TEST_SCALE` more. */
import { SCALE } from '../../../harness/scale.ts'
import { SEED } from '../../../harness/seed.ts'
import { check } from './check.ts'
import { DrawnScript } from './generator.ts'

const SEEDS_PER_TEST = 100
const TESTS = 3 * SCALE

describe('withdrawals survive, and no device is locked out unreported', () => {
  for (let test = 0; test < TESTS; test++) {
    const first = SEED + test * SEEDS_PER_TEST
    it(`in the histories of the seeds from ${first}`, async () => {
      for (let seed = first; seed < first + SEEDS_PER_TEST; seed++)
        await check(new DrawnScript(seed))
    })
  }
})
