import assert from 'node:assert/strict'
import type { CoreResponse, CoreRequest } from '../../../../src/core/contract/core-requests.ts'
import type { SimNode } from '../../../harness/fleet.ts'
import { HOUR_MS, ExpiryFixture } from '../expiry/world.ts'

function ask<Q extends CoreRequest>(
  world: ExpiryFixture,
  node: SimNode,
  question: Q,
): CoreResponse<Q['type']> {
  const from = world.effects.length
  const id = world.fleet.ask(node, (n) => ({ ...question, id: n }))
  const answer = (): unknown =>
    world.effects.slice(from).find((one) => 'id' in one && one.id === id)
  assert.ok(world.fleet.until(() => answer() !== undefined, 20_000))
  return answer() as CoreResponse<Q['type']>
}

describe('when all gossip is lost,', () => {
  const withinMs = 10_000
  let world: ExpiryFixture
  let leaf: SimNode

  beforeEach(() => {
    world = new ExpiryFixture(4, { writers: 2 })
    world.fleet.pass(60_000)
    world.fleet.faults.gossipLoss = 1
    leaf = world.nodes[2]
    world.do(leaf, 'SET k v')
    assert.deepEqual(world.held(), [0, 0, 1, 0])
  })

  it('a leaf node can still bring all replicas in sync by requesting fleet-wide convergence', () => {
    const { result } = ask(world, world.nodes[3], { type: 'fleetConverged', withinMs })
    assert.deepEqual([result.converged, result.count], [true, 4])
    assert.deepEqual(world.held(), [1, 1, 1, 1])
  })

  it('a write on a leaf node collects acknowledgements even from daemons without a direct connection', () => {
    const target = { dots: [...leaf.live.replica.fromDot('', 0)], gone: [] }
    const { peers } = ask(world, leaf, { type: 'confirm', target, peers: 3, withinMs })
    assert.equal(peers.length, 3)
    assert.deepEqual(world.held(), [1, 1, 1, 1])
  })

  it('an on-demand sync on a member fetches the write of its leaf', () => {
    ask(world, world.nodes[0], { type: 'fresh', staleMs: 0, withinMs })
    assert.equal(world.shows(world.nodes[0], 'k'), 'v')
  })

  it('a leaf node hands its writes to its upstream member before shutting down', () => {
    const { result } = ask(world, leaf, { type: 'drain', withinMs, leaves: false })
    assert.equal(result.outcome, 'stored')
    assert.equal(world.shows(world.nodes[0], 'k'), 'v')
  })

  it('a member that shuts down hands its writes to another member, even if its leaf has them all', () => {
    const [member, other] = world.nodes
    ask(world, member, { type: 'fresh', staleMs: 0, withinMs })
    ask(world, member, { type: 'drain', withinMs, leaves: false })
    assert.equal(world.shows(other, 'k'), 'v')
  })

  it('members still expect a leaf node that has been offline for weeks', () => {
    const { fleet } = world
    for (const node of world.nodes.slice(1)) fleet.crash(node)
    const [member] = world.nodes
    fleet.pass(HOUR_MS)
    assert.equal(fleet.roster.lists.of(member).expected().length, 3)
    fleet.pass(15 * 24 * HOUR_MS)
    fleet.restart(world.nodes[1])
    fleet.pass(5 * 60_000)
    for (const node of fleet.running) assert.equal(fleet.roster.lists.of(node).expected().length, 3)
  })
})
