/** Some random histories; `npm run expiry` runs more of them. */
import assert from 'node:assert/strict'
import { drawHistory } from '../generator/commands.ts'
import { historyFor, reportOf } from './seeds.ts'

const RUNS = [
  { what: 'keys with a TTL', family: 1, seeds: 30 },
  { what: 'sorted sets, lists and float counters', family: 2, seeds: 30 },
] as const

for (const { what, family, seeds } of RUNS) {
  describe(what, function () {
    // Bounds what hangs; a slow machine must not fail.
    this.timeout(120_000)

    it(`keep their promises after partitions, crashes, wrong clocks and upgrades (${seeds} seeds)`, () => {
      for (let seed = 1; seed <= seeds; seed++) {
        const report = reportOf(drawHistory(seed, family))
        if (report !== undefined) assert.fail(`seed ${seed}: ${report}`)
      }
    })
  })
}

describe('a map with writing leaves or readers', function () {
  this.timeout(120_000)

  it('keeps these promises while leaves move, stay offline and lose their grant (10 seeds)', () => {
    for (let seed = 1; seed <= 10; seed++) {
      const report = reportOf(historyFor(seed, { leaves: true }))
      if (report !== undefined) assert.fail(`seed ${seed}: ${report}`)
    }
  })
})
