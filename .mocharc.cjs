/** How mocha runs here: `npm test`, `npm run test:long`, and one file with `npx mocha dist/test/unit/core/wire/wire.test.js`. */
const { availableParallelism } = require('node:os')
const { SCALE } = require('./dist/test/harness/scale.js')
const { WAIT_MS } = require('./dist/test/harness/waits.js')

/** `freePort` has a share of the ports for this number of workers. */
const JOBS_MAX = 12

/** Tests often wait for the disk, a timeout or a restart. One more job uses that CPU time. */
const SPARE_JOBS = 1

module.exports = {
  // Bounds what hangs. Tests share the processors, so none may depend on speed.
  timeout: 10 * WAIT_MS * SCALE,
  // For --parallel: test files side by side.
  jobs: Math.min(availableParallelism() + SPARE_JOBS, JOBS_MAX),
  'node-option': ['enable-source-maps'],
  require: [
    './dist/src/util/with-resolvers.js',
    './dist/test/harness/failures.js',
    './dist/test/harness/seed.js',
  ],
}
