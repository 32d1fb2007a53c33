/** How mocha runs here: `npm test`, `npm run test:long`, and one file with `npx mocha dist/test/unit/core/wire/wire.test.js`. */
const { readdirSync } = require('node:fs')
const { availableParallelism } = require('node:os')
const { SCALE } = require('./dist/test/harness/scale.js')
const { WAIT_MS } = require('./dist/test/harness/waits.js')

/** `freePort` has a share of the ports for this number of workers. */
const JOBS_MAX = 12

/** Tests often wait for the disk, a timeout or a restart. One more job uses that CPU time. */
const SPARE_JOBS = 1

/** `HEARSAY_TEST_SHARD=2/3` runs every third test file, from the second on. */
function filesOfOtherShards() {
  const [shard, shards] = (process.env.HEARSAY_TEST_SHARD ?? '1/1').split('/').map(Number)
  if (!(shard >= 1 && shard <= shards)) throw new Error('HEARSAY_TEST_SHARD must be such as 2/3')
  return readdirSync(`${__dirname}/dist/test`, { recursive: true })
    .filter((file) => file.endsWith('.test.js'))
    .toSorted((a, b) => (a < b ? -1 : 1))
    .filter((_, index) => index % shards !== shard - 1)
    .map((file) => `dist/test/${file}`)
}

module.exports = {
  ignore: filesOfOtherShards(),
  reporter: './dist/test/harness/reporter.js',
  // Bounds what hangs. Tests share the processors, so none may depend on speed.
  timeout: 10 * WAIT_MS * SCALE,
  // For --parallel: test files side by side.
  jobs: Math.min(availableParallelism() + SPARE_JOBS, JOBS_MAX),
  'node-option': ['enable-source-maps'],
  require: [
    './dist/test/harness/failures.js',
    './dist/test/harness/seed.js',
    './dist/test/harness/user-secret.js',
  ],
}
