/** A replica can get a reset before the removal of the increments that it cancels, as when it is full. */
import assert from 'node:assert/strict'
import { Change } from '../../../../src/core/map/change.ts'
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
      // Gossip would hold these items back (O12).
      const change = new Change(b.live.replica, fleet.now(b).wall)
      for (const item of a.live.replica.fromKey(''))
        if (!change.covers(item.actor, item.counter)) change.add(item)
      change.apply()
      assert.deepEqual(fleet.view(b, 'k'), fleet.view(a, 'k'))
      assert.equal(b.live.replica.keyCounts.visible(0, fleet.now(b).wall + 2_000), 0)
    })
  }
})
