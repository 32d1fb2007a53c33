import assert from 'node:assert/strict'
import type { EngineOptions } from '../../../src/core/contract/settings.ts'
import { SimCluster } from '../../harness/fleet.ts'
import { stateOf } from '../../harness/fleet-text.ts'
import type { FleetOptions, SimNode } from '../../harness/fleet.ts'

function busyRun(options: FleetOptions): SimCluster {
  const fleet = new SimCluster(options)
  fleet.startAll()
  for (let i = 0; i < 20; i++) {
    const node = fleet.random.pick(fleet.nodes)
    const key = `key ${fleet.random.int(0, 3)}`
    const op = fleet.random.chance(0.8) ? 'put' : 'delete'
    fleet.write(node, [{ op, key, value: new Uint8Array([i]) }])
    fleet.pass(fleet.random.int(0, 50))
  }
  fleet.pass(20_000)
  return fleet
}

describe('an engine in a simulated fleet', () => {
  it('converges without faults', () => {
    const fleet = busyRun({ seed: 1, nodes: 3 })
    const [first, ...others] = fleet.nodes.map(stateOf)
    for (const other of others) assert.equal(other, first)
    for (const node of fleet.nodes) {
      const found = node.live.completeness(fleet.now(node))
      assert.deepEqual(found, { state: 'complete' }, fleet.history.join('\n'))
    }
  })

  it('reports its replica as possibly stale ("complete-as-of") after a minute without events', () => {
    const fleet = busyRun({ seed: 1, nodes: 2 })
    const [node] = fleet.nodes
    const engine = node!.live
    const { wall, mono } = fleet.now(node!)
    const { state } = engine.completeness({ wall, mono: mono + 60_000 })
    assert.equal(state, 'complete-as-of')
  })

  /** A fleet with ten keys. Its first daemon returns with an empty disk and without connections. */
  function withNewDisk(engine: Partial<EngineOptions>): [SimCluster, SimNode] {
    const fleet = new SimCluster({
      seed: 1,
      nodes: 3,
      engine: ({ index }) => (index === 0 ? engine : {}),
    })
    const [first, ...others] = fleet.nodes
    for (const node of fleet.nodes) fleet.start(node)
    fleet.dispatch(first!, { type: 'searched' })
    assert.equal(first!.live.completeness(fleet.now(first!)).state, 'complete', 'a new fleet')
    for (const other of others) fleet.connect(first!, other)
    fleet.connect(others[0]!, others[1]!)
    for (let i = 0; i < 10; i++) fleet.write(others[0]!, [{ op: 'put', key: `key ${i}` }])
    fleet.pass(20_000)
    for (const other of others) fleet.partition(first!, other)
    fleet.pass(5_000)
    fleet.crash(first!)
    fleet.replaceDisk(first!, undefined)
    fleet.start(first!)
    return [fleet, first!]
  }

  /** After a comparison with a peer, it never says that an incomplete map is complete. */
  function pullsBeforeItIsReady(fleet: SimCluster, first: SimNode): void {
    const states = new Set<string>()
    fleet.observers.push({
      after: (node) => {
        if (node !== first || first.live.links.peers.get('node1')?.lastDigest === undefined) return
        const { state } = first.live.completeness(fleet.now(first))
        states.add(`${state} ${first.live.replica.size}`)
      },
    })
    fleet.connect(first, fleet.nodes[1]!)
    fleet.pass(20_000)
    const wrong = [...states].filter((text) => !text.startsWith('syncing') && !text.endsWith(' 10'))
    assert.deepEqual(wrong, [])
    assert.ok(states.has('syncing 0') && states.has('complete 10'), [...states].join())
  }

  it('does not report itself fully synced too early after disk loss, even if configured to bootstrap the fleet', () => {
    const [fleet, first] = withNewDisk({ first: true, searches: true })
    fleet.pass(60_000)
    assert.equal(first.live.completeness(fleet.now(first)).state, 'syncing')
    fleet.dispatch(first, { type: 'searched' })
    // Its member list still has the other daemon.
    assert.equal(first.live.completeness(fleet.now(first)).state, 'complete-as-of')
    pullsBeforeItIsReady(fleet, first)
  })

  it('refetches all keys after disk loss before it reports being synced, even without configured peers', () => {
    const [fleet, first] = withNewDisk({ first: false, hasPeers: false })
    pullsBeforeItIsReady(fleet, first)
  })

  it('can bootstrap the fleet even if a peer has accepted writes before the bootstrap', () => {
    const fleet = new SimCluster({
      seed: 1,
      nodes: 2,
      engine: ({ index }) => ({ first: index === 0, searches: true }),
    })
    const [first, other] = fleet.nodes
    for (const node of fleet.nodes) fleet.start(node)
    fleet.write(other!, [{ op: 'put', key: 'key' }])
    fleet.connect(other!, first!)
    fleet.dispatch(first!, { type: 'searched' })
    fleet.pass(20_000)
    for (const node of fleet.nodes) {
      assert.equal(node.live.completeness(fleet.now(node)).state, 'complete')
      assert.equal(node.live.replica.size, 1)
    }
  })

  it('runs deterministically for a seed, and differently for another seed', () => {
    const [a, again, b] = [5, 5, 6].map((seed) => busyRun({ seed, nodes: 4 }).hash())
    assert.equal(again, a)
    assert.notEqual(b, a)
  })
})
