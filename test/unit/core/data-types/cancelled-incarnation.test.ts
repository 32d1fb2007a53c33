/** A replica can get a reset before the removal of the increments that it cancels, as when it is full. */
import assert from 'node:assert/strict'
import { Change } from '../../../../src/core/map/change.ts'
import type { SimNode } from '../../../harness/fleet.ts'
import { RedisFleet } from '../../../harness/redis-fleet.ts'
import { elementsText } from '../../../harness/redis-model.ts'

function run(fleet: RedisFleet, node: SimNode, ...lines: string[]): void {
  for (const line of lines) fleet.send(node, [line.split(' ')], () => undefined)
  fleet.pass(100)
}

/** Gossip would hold these items back (O12). */
function copyItemsWithoutRemovals(fleet: RedisFleet, from: SimNode, to: SimNode): void {
  const change = new Change(to.live.replica, fleet.now(to).wall)
  for (const item of from.live.replica.fromKey(''))
    if (!change.covers(item.actor, item.counter)) change.add(item)
  change.apply()
}

describe('a key incarnation whose increments are all cancelled', () => {
  for (const field of ['same', 'other']) {
    it(`does not lend its deadline to the key, which lives on in the ${field} field`, () => {
      const fleet = new RedisFleet({ seed: 1, nodes: 2 })
      const [a, b] = fleet.nodes as [SimNode, SimNode]
      fleet.form()
      run(fleet, a, 'HINCRBY k same 1', 'PEXPIRE k 60000')
      fleet.agree()
      fleet.split([a])
      run(fleet, a, 'DEL k', `HINCRBY k ${field} 4`, 'PEXPIRE k 2000')
      copyItemsWithoutRemovals(fleet, a, b)
      assert.deepEqual(fleet.view(b, 'k'), fleet.view(a, 'k'))
      assert.equal(b.live.replica.keyCounts.visible(0, fleet.now(b).wall + 2_000), 0)
    })
  }

  // Of two incarnations with one deadline a write joins that with the greater id, so each node creates the key once.
  for (const creator of [0, 1]) {
    /** Node 2 has only the first incarnation. `stale` has both, and the reset of the first. */
    function recreateKey(): { fleet: RedisFleet; stale: SimNode; absent: SimNode } {
      const fleet = new RedisFleet({ seed: 1, nodes: 3 })
      const [stale, deleter] = [fleet.nodes[creator]!, fleet.nodes[1 - creator]!]
      fleet.form()
      run(fleet, stale, 'HINCRBY k old 1')
      fleet.agree()
      for (const node of fleet.nodes) fleet.split([node])
      run(fleet, deleter, 'DEL k', 'HINCRBY k new 4')
      copyItemsWithoutRemovals(fleet, deleter, stale)
      return { fleet, stale, absent: fleet.nodes[2]! }
    }

    it(`of node ${creator} takes no new write, which its TTL would expire`, () => {
      const { fleet, stale, absent } = recreateKey()
      run(fleet, stale, 'HSET k later 16')
      run(fleet, absent, 'PEXPIRE k 2000')
      copyItemsWithoutRemovals(fleet, absent, stale)
      fleet.pass(2_000)
      assert.equal(elementsText(fleet.view(stale, 'k')), 'later=16 new=4')
    })

    it(`of node ${creator} does not get the TTL of the recreated key`, () => {
      const { fleet, stale, absent } = recreateKey()
      run(fleet, stale, 'PEXPIRE k 2000')
      run(fleet, absent, 'HSET k concurrent 16')
      copyItemsWithoutRemovals(fleet, absent, stale)
      fleet.pass(2_000)
      assert.equal(elementsText(fleet.view(stale, 'k')), 'concurrent=16')
    })
  }
})
