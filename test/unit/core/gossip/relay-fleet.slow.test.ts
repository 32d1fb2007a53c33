/** Engines that relay by their own lists of neighbours and members. */
import assert from 'node:assert/strict'
import { binary, SimCluster } from '../../../harness/fleet.ts'
import type { FleetOptions } from '../../../harness/fleet.ts'
import { eventText } from '../../../harness/fleet-text.ts'
import { meshOf, topologyOf } from '../../../harness/sim-topologies.ts'
import type { Topology } from '../../../harness/sim-topologies.ts'

const SITE = 12

function settledFleet(links: Topology, options: Partial<FleetOptions>): SimCluster {
  const fleet = new SimCluster({
    seed: 1,
    nodes: links.length + (options.writers ?? 0),
    topology: (a, b) => links[a.index]!.has(b.index),
    trace: false,
    ...options,
  })
  fleet.startAll()
  fleet.pass(10_000)
  return fleet
}

/** Each writes a key, which gossip alone must bring to all, before gossipsub's recovery could. */
function copiesOfWrites(fleet: SimCluster, writers = fleet.nodes): number {
  const { copies, deliveries } = fleet.gossip
  fleet.pass(1_000 - (fleet.time % 1_000))
  for (const node of writers)
    fleet.write(node, [{ op: 'put', key: binary(node.id), value: new Uint8Array(100) }])
  fleet.pass(900)
  const delivered = fleet.gossip.deliveries - deliveries
  assert.equal(delivered, writers.length * (fleet.nodes.length - 1))
  return (fleet.gossip.copies - copies) / delivered
}

for (const [name, options] of [
  ['default', {}],
  ['a named map', { writers: 0 }],
] as const) {
  describe(`writes in ${name}`, () => {
    it('reach 40 members with 16 links each, in hardly more than two copies', () => {
      const copies = copiesOfWrites(settledFleet(meshOf(40, 16), options))
      assert.ok(copies < 2.3, `${copies} copies`)
    })

    it('reach all members before they have announced their links to those that joined', () => {
      const fleet = settledFleet(meshOf(40, 12), options)
      const joiners = fleet.nodes.slice(-3)
      for (const node of joiners) fleet.crash(node)
      fleet.pass(90_000)
      let lists = 0
      fleet.observers.push({
        before(node, event) {
          if (!joiners.includes(node) && eventText(event).startsWith('neighbours')) lists++
        },
      })
      for (const node of joiners) fleet.restart(node)
      fleet.pass(5_000)
      copiesOfWrites(fleet)
      assert.ok(lists < 6 * fleet.nodes.length, `${lists} lists`)
    })

    it('cross the single links between four sites', () => {
      const sameSite = (a: number, b: number): boolean =>
        Math.floor(a / SITE) === Math.floor(b / SITE)
      const links = topologyOf(4 * SITE, (a, b) => a + 1 === b || sameSite(a, b))
      copiesOfWrites(settledFleet(links, options))
    })
  })
}

describe('writes of a leaf', () => {
  it('reach each member of a full mesh once', () => {
    const fleet = settledFleet(meshOf(8), { writers: 2 })
    assert.equal(copiesOfWrites(fleet, fleet.nodes.slice(-2)), 1)
  })
})
