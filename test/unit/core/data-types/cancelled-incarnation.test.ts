/** A replica can get a reset before the removal of the increments that it cancels, as when it is full. */
import assert from 'node:assert/strict'
import type { SimNode } from '../../../harness/fleet.ts'
import { RedisFleet } from '../../../harness/redis-fleet.ts'
import { DAY_MS } from '../../../simulation/scenario.ts'

describe('a key incarnation whose increments are all cancelled', () => {
  for (const field of ['same', 'other']) {
    it(`does not lend its deadline to the key, which lives on in the ${field} field`, () => {
      const fleet = new RedisFleet({ seed: 1, nodes: 2, hold: DAY_MS })
      const [a, b] = fleet.nodes as [SimNode, SimNode]
      const run = (...lines: string[]): void => {
        for (const line of lines) fleet.send(a, [line.split(' ')], () => undefined)
        fleet.pass(100)
      }
      fleet.form()
      run('HINCRBY k same 1', 'PEXPIRE k 60000')
      fleet.agree()
      fleet.split([a])
      run('DEL k', `HINCRBY k ${field} 4`, 'PEXPIRE k 2000')
      const deltas = [...a.live.replica.fromKey('')].map((item) => ({
        dot: item,
        item,
        supersedes: [],
        announcedBytes: 0,
      }))
      fleet.dispatch(b, { type: 'gossip', author: a.id, deltas, bytes: 200 })
      fleet.pass(100)
      assert.deepEqual(fleet.view(b, 'k'), fleet.view(a, 'k'))
      fleet.pass(2_000)
      assert.equal(b.live.replica.keyCounts.visible(0, fleet.now(b).wall), 0)
    })
  }
})
