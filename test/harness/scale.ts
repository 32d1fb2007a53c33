/** The factor for the seeds and sizes of costly randomized tests: 1 in CI, 10 in `npm run test:full`. */
export const SCALE = Number(process.env['HEARSAY_TEST_SCALE'] ?? 1)

if (!Number.isSafeInteger(SCALE) || SCALE < 1)
  throw new Error('HEARSAY_TEST_SCALE must be a positive integer')
