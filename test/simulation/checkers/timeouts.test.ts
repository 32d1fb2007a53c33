import assert from 'node:assert/strict'
import { formedScenario } from '../regressions/history.ts'
import { Run } from '../run.ts'

describe('a member that falls silent late in a run', () => {
  const newRun = (): Run =>
    new Run(
      formedScenario(1, { nodes: 3, forgetAfterMs: 10_000, endMs: 80_000 }, [
        [0, 60_000, { do: 'only', online: [0, 1] }],
      ]),
    )

  it('may be given up after `members.forgetAfter`', () => {
    const run = newRun()
    run.run()
    assert.ok(run.causes.forgetting.has(run.fleet.nodes[0]!))
  })

  it('fails the run if it is given up earlier', () => {
    const run = newRun()
    // The member lists have their limit already, so only the checker expects the longer one.
    Object.assign(run.fleet.options, { forgetAfterMs: 30_000 })
    assert.throws(() => run.run(), /timed out early/)
  })
})
