/** Random histories of a fleet on the real roster code. `HEARSAY_SEED` chooses other ones, and `HEARSAY_TEST_SCALE` more. */
import { SCALE } from '../../../harness/scale.ts'
import { SEED } from '../../../harness/seed.ts'
import { checkSeed } from './check.ts'

const SEEDS_PER_TEST = 100
const TESTS = 3 * SCALE

describe('withdrawals survive, and no device is locked out unreported', () => {
  it('in histories that have once failed', async () => {
    for (const seed of [100_550, 109_729, 116_698, 310_555, 311_162, 314_094, 607_828])
      await checkSeed(seed, true)
  })

  it('in rare histories: only a leaf knows of its removal, and a recovery demotes a writer', async () => {
    for (const seed of [387, 393, 459]) await checkSeed(seed)
  })

  for (let test = 0; test < TESTS; test++) {
    const first = SEED + test * SEEDS_PER_TEST
    it(`in the histories of the seeds from ${first}`, async () => {
      for (let seed = first; seed < first + SEEDS_PER_TEST; seed++) await checkSeed(seed)
    })
  }
})
