/** The seed of the randomized tests. Mocha loads this before all tests, so that one commit always gets the same inputs. */
import * as fc from 'fast-check'

export const SEED = Number(process.env['HEARSAY_SEED'] ?? 1)

if (!Number.isSafeInteger(SEED)) throw new Error('HEARSAY_SEED must be an integer')

fc.configureGlobal({ seed: SEED })
