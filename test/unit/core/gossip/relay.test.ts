/** The relay rule on whole graphs, without engines: who gets a payload, and how often. */
import assert from 'node:assert/strict'
import { selectRelayTargets } from '../../../../src/core/gossip/relay.ts'
import { hubsOf, meshOf, topologyOf } from '../../../harness/sim-topologies.ts'
import type { Topology } from '../../../harness/sim-topologies.ts'

const nonceOf = (member: number): string => String(member).padStart(8, '0')

/** The parent of each member in a breadth-first tree from the first one. */
function parentsOf(topology: Topology): Map<number, number> {
  const parents = new Map([[0, 0]])
  for (const [member] of parents)
    for (const next of topology[member]!) if (!parents.has(next)) parents.set(next, member)
  return parents
}

/** Lets each of the first 20 members publish. The dead ones are still on all lists. */
function spread(
  topology: Topology,
  isDead: (member: number) => boolean = () => false,
): { copies: number; missed: number } {
  const members = topology.map((links, index) => {
    return { index, nonce: nonceOf(index), links: new Set([...links].map(nonceOf)) }
  })
  const parents = parentsOf(topology)
  const alive = members.filter(({ index }) => !isDead(index))
  const origins = alive.slice(0, 20)
  let [copies, deliveries] = [0, 0]
  for (const origin of origins) {
    const senders = new Map([[origin, origin]])
    for (const [{ index, nonce }, from] of senders) {
      const view = {
        self: nonce,
        neighbours: [...topology[index]!].map((other) => members[other]!),
        isTreeLink: (other: typeof origin) =>
          parents.get(index) === other.index || parents.get(other.index) === index,
      }
      for (const to of selectRelayTargets(view, origin.nonce)) {
        if (to === from || isDead(to.index)) continue
        copies++
        if (!senders.has(to)) senders.set(to, members[index]!)
      }
    }
    deliveries += senders.size - 1
  }
  const due = origins.length * (alive.length - 1)
  return { copies: copies / deliveries, missed: 1 - deliveries / due }
}

describe('the relay rule', () => {
  const SITE = 20
  const CASES: [name: string, topology: () => Topology, copiesMax: number][] = [
    ['a full mesh', () => meshOf(24), 1],
    ['a mesh of 32', () => meshOf(32), 1.5],
    ['a mesh of 60', () => meshOf(60), 2.1],
    ['a mesh of 100', () => meshOf(100), 2.6],
    ['a mesh of 1,000', () => meshOf(1_000), 4.5],
    ['a mesh of 12 with 4 links each', () => meshOf(12, 4), 2],
    ['a star', () => hubsOf(60, 1), 1],
    ['200 members behind 10 hubs', () => hubsOf(200, 10), 3],
    ['a chain', () => topologyOf(30, (a, b) => a + 1 === b), 1],
    [
      'a chain of sites, each joined to the next by two gateways',
      () =>
        topologyOf(5 * SITE, (a, b) => {
          const apart = Math.floor(b / SITE) - Math.floor(a / SITE)
          return apart === 0 || (apart === 1 && a % SITE >= SITE - 2 && b % SITE < 2)
        }),
      3,
    ],
  ]
  for (const [name, topology, copiesMax] of CASES) {
    it(`reaches every member of ${name}; copies for each: at most ${copiesMax}`, () => {
      const { copies, missed } = spread(topology())
      assert.equal(missed, 0)
      assert.ok(copies <= copiesMax, `${copies} copies`)
    })
  }

  for (const [name, topology] of [
    ['a mesh of 60', () => meshOf(60)],
    ['a mesh of 1,000', () => meshOf(1_000)],
    ['200 members behind 10 hubs', () => hubsOf(200, 10)],
  ] as const) {
    it(`misses hardly anybody in ${name} if a tenth has died unnoticed`, () => {
      const { missed } = spread(topology(), (member) => member % 10 === 3)
      assert.ok(missed < 0.005, `${missed} of the deliveries`)
    })
  }

  it('serves a neighbour that has not announced its links', () => {
    const origin = { nonce: 'origin', links: new Set(['self']) }
    const newcomer = { nonce: 'newcomer', links: new Set<string>() }
    const view = { self: 'self', neighbours: [origin, newcomer], isTreeLink: () => false }
    assert.deepEqual(selectRelayTargets(view, 'origin'), [newcomer])
    assert.ok(selectRelayTargets(view).includes(newcomer))
  })
})
