/** The member list among members with many links, which forward records only on some of them. */
import assert from 'node:assert/strict'
import { decodeLinkMessage } from '../../../../src/core/wire/link.ts'
import { SimCluster } from '../../../harness/fleet.ts'
import type { FleetOptions, SimNode } from '../../../harness/fleet.ts'
import { Seeded } from '../../../harness/seeded.ts'
import { meshOf } from '../../../harness/sim-topologies.ts'

const SETTLE_MS = 15_000

function formed(nodes: number, linksWanted: number, options: Partial<FleetOptions> = {}) {
  const links = meshOf(nodes, linksWanted)
  const topology = (a: SimNode, b: SimNode): boolean => links[a.index]!.has(b.index)
  const fleet = new SimCluster({ seed: 1, nodes, topology, trace: false, ...options })
  fleet.startAll()
  fleet.pass(SETTLE_MS)
  return fleet
}

/** Connected members agree on who is reachable, and on the record of each. */
function assertExact(fleet: SimCluster): void {
  const { lists } = fleet.roster
  assert.equal(lists.difference(fleet), undefined)
  for (const node of fleet.running) {
    for (const peer of fleet.network.peersOf(node)) {
      for (const { id } of fleet.nodes) {
        const [here, there] = [node, peer].map((one) => lists.of(one).get(id)?.record.hash)
        assert.equal(here, there, `${node.id} and ${peer.id} differ on ${id}`)
      }
    }
  }
}

describe('the member list with many links', () => {
  for (const [members, links] of [
    [20, 19],
    [50, 16],
  ] as const) {
    it(`costs each of ${members} members a few dozen records for a restart`, () => {
      const fleet = formed(members, links)
      const restarted = fleet.nodes.slice(0, 6)
      let records = 0
      fleet.observers.push({
        before(node, event) {
          const message = event.type === 'message' ? decodeLinkMessage(event.bytes) : 'unknown'
          if (typeof message === 'string' || message.type !== 'memberUpdates') return
          // The response to a digest is the cost of the list itself.
          if (!message.body.endsSync && !restarted.includes(node))
            records += message.body.updates.length
        },
      })
      for (const node of restarted) {
        fleet.crash(node)
        fleet.pass(5_000)
        fleet.restart(node)
        fleet.pass(5_000)
        assertExact(fleet)
      }
      const each = records / restarted.length / (members - restarted.length)
      assert.ok(each < 80, `${each} records`)
    })
  }

  for (let seed = 1; seed <= 6; seed++) {
    it(`converges under crashes, lost links, partitions and removals (seed ${seed})`, () => {
      const random = new Seeded(seed, 'many links')
      const fleet = formed(16, random.int(6, 15), { seed, ...(seed % 3 === 0 && { writers: 0 }) })
      for (let round = 0; round < 4; round++) {
        for (let step = 0; step < 30; step++) injectFault(fleet, random)
        fleet.pass(60_000)
        assertExact(fleet)
        if (round % 2 === 1) fleet.heal()
      }
    })
  }
})

describe('a record that its author could not deliver', () => {
  it('is forwarded when the author has lost that link', () => {
    const fleet = formed(10, 9)
    const [author, ...others] = fleet.nodes as [SimNode, ...SimNode[]]
    const { lists } = fleet.roster
    const victim = others.find(({ id }) => !lists.of(author).isLinkAdvertised(id))!
    fleet.deafen(author, victim)
    lists.of(author).describe({ secrets: ['new'] })
    fleet.dispatch(author, { type: 'tick' })
    fleet.pass(1_000)
    fleet.partition(author, victim)
    fleet.pass(5_000)
    assert.deepEqual(lists.of(victim).get(author.id)?.record.secrets, ['new'])
  })
})

function injectFault(fleet: SimCluster, random: Seeded): void {
  const [a, b] = random.some(fleet.nodes, 2) as [SimNode, SimNode]
  const kind = random.int(0, 29)
  if (kind < 10) fleet.partition(a, b)
  else if (kind < 14) fleet.connect(a, b)
  else if (kind < 18) fleet.drop(a, b)
  else if (kind < 21) fleet.deafen(a, b)
  else if (kind < 23) fleet.crash(a)
  else if (kind < 27) fleet.restart(a)
  else if (kind < 28) {
    const side = random.some(fleet.nodes, 8)
    for (const one of side)
      for (const other of fleet.nodes) if (!side.includes(other)) fleet.partition(one, other)
  } else if (a.isOn) {
    fleet.roster.lists.of(a).retire(b.id, fleet.now(a))
    fleet.dispatch(a, { type: 'tick' })
  }
  fleet.pass(random.int(0, 400))
}
