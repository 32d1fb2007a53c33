import assert from 'node:assert/strict'
import type { MapProblem } from '../../../src/api/daemon.ts'
import { LeafHealthReporter } from '../../../src/daemon/uplink/leaf-health-reporter.ts'
import { until } from '../../harness/daemons.ts'

describe('the health report of a leaf', () => {
  it('tells of a new problem, although the maps are not checked every second', async () => {
    const problems: MapProblem[] = []
    const checkedAt: number[] = []
    let sent = 0
    const reporter = new LeafHealthReporter({
      problems: () => (checkedAt.push(performance.now()), problems),
      volume: () => Promise.resolve(undefined),
      send: () => ++sent > 0,
    })
    try {
      reporter.buildReport()
      await until('a check', () => checkedAt.length === 2)
      assert.equal(sent, 0)
      problems.push({ kind: 'full', count: 1, names: ['own'] })
      await until('a report', () => sent > 0)
      assert.ok(checkedAt[2]! - checkedAt[1]! > 4_000)
    } finally {
      reporter.stop()
    }
  })
})
