/** Random fleets with random faults: safety while they last, and agreement after them. */
import assert from 'node:assert/strict'
import { runSeed } from './batch.ts'
import { draw } from './generator/generate.ts'
import { describeStep, describeWorld } from './scenario.ts'

/** A test of the fleets that are drawn from these seeds. */
export function fleetsAgree(from: number, to: number): void {
  it(`${to - from + 1} fleets agree after any faults, and lose nothing acknowledged`, function () {
    this.timeout(0)
    for (let seed = from; seed <= to; seed++) {
      const result = runSeed(seed)
      if (!('failure' in result)) continue
      const { world, steps } = draw(seed)
      const scenario = [describeWorld(world), ...steps.map(describeStep)].join('\n')
      assert.fail(
        `seed ${seed}: ${result.message}\n${scenario}\nnpm run simulate -- --from ${seed} --seeds 1`,
      )
    }
  })
}
