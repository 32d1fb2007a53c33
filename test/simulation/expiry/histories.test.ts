/** Keys with TTLs under some random histories; `npm run expiry` runs more of them. */
import assert from 'node:assert/strict'
import { drawHistory } from './draw.ts'
import { reportOf } from './seeds.ts'

const SEEDS = 60

describe('keys with a TTL', function () {
  // Bounds what hangs; a slow machine must not fail.
  this.timeout(120_000)

  it(`keep their promises after partitions, crashes, wrong clocks and upgrades (${SEEDS} seeds)`, () => {
    for (let seed = 1; seed <= SEEDS; seed++) {
      const report = reportOf(drawHistory(seed))
      if (report !== undefined) assert.fail(`seed ${seed}: ${report}`)
    }
  })
})
