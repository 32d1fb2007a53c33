/** Every daemon is restarted, one after the other, while the fleet is written to. */
import assert from 'node:assert/strict'
import { linksOf } from '../links.ts'
import { eventually } from '../timeouts.ts'
import { seconds } from '../scenario.ts'
import type { Scenario } from '../scenario.ts'

export const rolling: Scenario = {
  name: 'rolling',
  claim: 'every daemon is restarted, one after the other, and the others go on',
  async run({ world, operator, plan }) {
    const daemons = await operator.form(plan.count)
    world.write(daemons)
    const enough = Math.min(plan.count - 1, 6)
    const awayMs: number[] = []
    let fewest = Infinity
    await world.asked(async () => {
      for (const one of daemons) {
        const from = performance.now()
        assert.deepEqual(await one.stop(), { code: 0, signal: null })
        await one.start()
        await eventually(`${one.name} to be complete and linked`, async () => {
          const [links, { ready }] = await Promise.all([linksOf(one), one.client.ready()])
          return ready && links.length >= enough
        })
        awayMs.push(performance.now() - from)
        for (const other of daemons) fewest = Math.min(fewest, (await linksOf(other)).length)
      }
    })
    return [
      `${daemons.length} restarts, back with ${enough} links after ${seconds(Math.max(...awayMs))} at the latest`,
      `no daemon had fewer than ${fewest} links in between`,
    ]
  },
}
