/** A key with more concurrent values than one delta supersedes, or than one key state carries. */
import assert from 'node:assert/strict'
import { makeRegister } from '../../../harness/registers.ts'
import { RedisFleet } from '../../../harness/redis-fleet.ts'
import type { FleetShape } from '../../../harness/redis-fleet.ts'
import { hash } from '../../../harness/fleet.ts'
import type { SimNode } from '../../../harness/fleet.ts'

function start(shape: Partial<FleetShape> = {}): [RedisFleet, SimNode, SimNode] {
  const fleet = new RedisFleet({ seed: 1, nodes: 2, ...shape })
  // The checkers know only the writes of the fleet's own nodes.
  fleet.observers.length = 0
  fleet.form()
  return [fleet, fleet.nodes[0]!, fleet.nodes[1]!]
}

/** The node receives a value of `key` from each of so many writers. */
function receive(fleet: RedisFleet, node: SimNode, author: SimNode, count: number): void {
  const deltas = Array.from({ length: count }, (_, at) => {
    const dot = { actor: `${at}`.padStart(16), counter: 1 }
    const one = makeRegister(
      { ...dot, key: 'key', value: Uint8Array.of(1), ms: 1, tick: 0, expiry: 0 },
      hash,
    )
    return { dot: one, item: one, supersedes: [], announcedBytes: 0, write: { first: 1, last: 1 } }
  })
  fleet.dispatch(node, { type: 'gossip', author: author.id, deltas, bytes: 50 * count })
  fleet.pass(1_000)
}

describe('a key with very many concurrent values', () => {
  it('is overwritten on a peer in one step, without a repair', () => {
    const [fleet, a, b] = start()
    receive(fleet, a, b, 600)
    fleet.agree()
    const counts = new Set<number>()
    fleet.observers.push({ after: () => void counts.add(b.live.replica.countItems('key')) })
    fleet.write(a, [{ op: 'put', key: 'key' }])
    fleet.pass(100)
    assert.deepEqual([...counts], [600, 1])
  })

  it('reaches a peer that was away, and replaces its old value without a gap', () => {
    const [fleet, a, b] = start()
    fleet.write(a, [{ op: 'put', key: 'key' }])
    fleet.pass(1_000)
    fleet.split([b])
    fleet.write(a, [{ op: 'put', key: 'key' }])
    fleet.pass(10_000)
    receive(fleet, a, b, 4_200)
    fleet.observers.push({ after: () => assert.ok(b.live.replica.countItems('key') > 0) })
    fleet.network.heal()
    fleet.agree()
    assert.equal(b.live.replica.countItems('key'), 4_201)
  })

  it('keeps at most 4,096 in a named map, and converges after an overwrite', () => {
    const [fleet, a, b] = start({ writers: 0 })
    receive(fleet, a, b, 4_200)
    const kept = a.live.replica.countItems('key')
    assert.ok(kept > 4_000 && kept <= 4_096, `${kept} values`)
    fleet.write(a, [{ op: 'put', key: 'key' }])
    fleet.pass(1_000)
    fleet.agree()
    assert.equal(b.live.replica.countItems('key'), 1)
  })
})
