import assert from 'node:assert/strict'
import { emptyMemberFields, makeRecord, shortId } from '../../../../src/core/members/record.ts'
import type { MemberFields } from '../../../../src/core/members/record.ts'
import { encodeLinkMessage } from '../../../../src/core/wire/link.ts'
import { RedisFleet } from '../../../harness/redis-fleet.ts'
import { SimCluster, hash } from '../../../harness/fleet.ts'
import type { SimNode } from '../../../harness/fleet.ts'
import { HOUR_MS, ExpiryFixture } from '../expiry/world.ts'

const MINUTE_MS = 60_000

function completenessOf(fleet: SimCluster, node: SimNode): string {
  return node.live.completeness(fleet.now(node)).state
}

function restart(fleet: SimCluster, node: SimNode): void {
  fleet.crash(node)
  fleet.restart(node)
}

describe('a named map (an additional keyspace)', () => {
  it('reports "syncing" until one member initializes it', () => {
    const fleet = new RedisFleet({ seed: 1, nodes: 3, writers: 1 })
    const founder = fleet.nodes[1]!
    fleet.startAll()
    fleet.pass(10 * MINUTE_MS)
    for (const node of fleet.nodes) assert.equal(completenessOf(fleet, node), 'syncing')
    fleet.ask(founder, (id) => ({ type: 'found', id }))
    fleet.pass(2 * MINUTE_MS)
    for (const node of fleet.nodes) assert.equal(completenessOf(fleet, node), 'complete')
  })

  it('does not revert to "syncing" after a crash right after its creation is acknowledged', () => {
    const fleet = new RedisFleet({ seed: 1, nodes: 2, writers: 0 })
    const founder = fleet.nodes[0]!
    let isFounded = false
    fleet.observers.push({
      after: (_node, _event, effects) => {
        isFounded ||= effects.some((one) => one.type === 'founded' && one.isComplete)
      },
    })
    fleet.start(founder)
    fleet.ask(founder, (id) => ({ type: 'found', id }))
    assert.ok(fleet.until(() => isFounded, 1_000))
    fleet.crash(founder, founder.disk.durable)
    fleet.restart(founder)
    assert.equal(completenessOf(fleet, founder), 'complete-as-of')
  })

  it('stays synced if its only member crashes while it pulls the first write of a leaf', () => {
    const fleet = new RedisFleet({ seed: 1, nodes: 2, writers: 1 })
    const [member, leaf] = fleet.nodes as [SimNode, SimNode]
    fleet.startAll()
    fleet.partition(member, leaf)
    fleet.ask(member, (id) => ({ type: 'found', id }))
    fleet.send(leaf, [['SET', 'k', 'v']], () => undefined)
    fleet.pass(MINUTE_MS)
    fleet.heal()
    const hasCompared = () => member.live.links.peers.get(leaf.id)?.lastDigest !== undefined
    assert.ok(fleet.until(hasCompared, MINUTE_MS))
    assert.equal(member.live.replica.size, 0)
    fleet.crash(member, member.disk.batches)
    fleet.restart(member)
    fleet.pass(2 * MINUTE_MS)
    for (const node of fleet.nodes) assert.equal(completenessOf(fleet, node), 'complete')
  })

  it('becomes fully synced on its only member, with a trusted clock, even while a leaf is offline', () => {
    const { fleet, nodes } = new ExpiryFixture(2, { writers: 1 })
    const [member, leaf] = nodes
    fleet.move(leaf, undefined)
    restart(fleet, member)
    fleet.pass(11 * MINUTE_MS)
    assert.equal(completenessOf(fleet, member), 'complete')
    assert.equal(member.live.clock(fleet.now(member)).doubt, false)
    assert.equal(completenessOf(fleet, leaf), 'complete-as-of')
  })

  it('frees expired keys on a member that is its only replica', () => {
    const world = new ExpiryFixture(1, { writers: 0 })
    world.do(world.nodes[0], 'SET k v EX 5')
    restart(world.fleet, world.nodes[0])
    world.fleet.pass(15 * MINUTE_MS)
    assert.deepEqual(world.held(), [0])
  })

  it('passes the writes of a leaf to the other members and leaves by gossip', () => {
    const world = new ExpiryFixture(4, { writers: 2 })
    world.fleet.pass(MINUTE_MS)
    world.do(world.nodes[2], 'SET k v')
    assert.deepEqual(world.held(), [1, 1, 1, 1])
    const [member, other, leaf] = world.nodes
    assert.equal(member.live.needsForwarding(other.id), false)
    assert.equal(leaf.live.needsForwarding(other.id), false)
  })
})

describe('the member list of a named map (N3)', () => {
  const expectedBy = ({ fleet }: ExpiryFixture, node: SimNode): string[] =>
    fleet.roster.lists
      .of(node)
      .expected()
      .map(({ record }) => record.peer)
      .sort()

  it('still waits for an offline leaf after a restart, so a key whose TTL the leaf extended survives', () => {
    const world = new ExpiryFixture(2, { writers: 1 })
    const [member, leaf] = world.nodes
    world.do(member, 'SET session v EX 60')
    world.fleet.move(leaf, undefined)
    world.do(leaf, 'EXPIRE session 100000')
    restart(world.fleet, member)
    world.fleet.pass(2 * HOUR_MS)
    world.fleet.move(leaf, member)
    world.fleet.agree()
    assert.equal(world.shows(member, 'session'), 'v')
  })

  it('ignores membership records from a leaf node that are oversized or describe other daemons', () => {
    const world = new ExpiryFixture(3, { writers: 1 })
    const { fleet } = world
    const [member, absent, leaf] = world.nodes
    fleet.crash(absent)
    fleet.pass(MINUTE_MS)
    const send = (peer: string, fields: Partial<MemberFields>): void => {
      const { bytes } = makeRecord(
        { ...emptyMemberFields(peer), version: 2 ** 50, ...fields },
        hash,
      )
      const updates = [{ record: bytes as Uint8Array<ArrayBuffer>, knownMs: 0, silentMs: 0 }]
      const message = encodeLinkMessage('memberUpdates', { updates, endsSync: false })
      fleet.dispatch(member, { type: 'message', peer: leaf.id, bytes: message })
      fleet.pass(1_000)
    }
    send('stranger', {})
    send(absent.id, { isGone: true })
    assert.deepEqual(expectedBy(world, member), [absent.id, leaf.id])
    send(leaf.id, { name: 'large', links: Array.from({ length: 200 }, () => '12345678') })
    assert.equal(fleet.roster.lists.of(member).get(leaf.id)?.record.name, leaf.id)
    send(leaf.id, { links: [shortId(absent.id, hash)] })
    assert.deepEqual(fleet.roster.lists.reachableFrom(member), [member.id, leaf.id])
  })

  it('drops daemons that were removed from the fleet, so that they no longer block garbage collection', () => {
    const world = new ExpiryFixture(4, { writers: 2 })
    const { fleet } = world
    const [member, gone, leaf, revoked] = world.nodes
    world.do(member, 'SET k v EX 5')
    for (const node of [gone, revoked]) fleet.crash(node)
    fleet.pass(MINUTE_MS)
    fleet.roster.removed.add(revoked)
    fleet.roster.recheck(leaf)
    fleet.roster.removed.add(gone)
    fleet.roster.recheck(member)
    fleet.pass(20 * MINUTE_MS)
    assert.deepEqual(expectedBy(world, member), [leaf.id])
    assert.deepEqual(expectedBy(world, leaf), [member.id])
    assert.equal(member.live.replica.size, 0)
  })

  it('fetches the record of a previously unauthorized daemon once the roster (signed membership list) includes it', () => {
    const { fleet, nodes } = new ExpiryFixture(3, { writers: 1 })
    const [, late, leaf] = nodes
    fleet.roster.removed.add(leaf)
    restart(fleet, late)
    fleet.pass(MINUTE_MS)
    assert.equal(fleet.roster.lists.of(late).get(leaf.id), undefined)
    fleet.roster.removed.clear()
    fleet.roster.recheck(late)
    fleet.pass(1_000)
    assert.equal(fleet.roster.lists.of(late).get(leaf.id)?.record.isProxy, false)
  })
})

describe('adding the first leaf node or a second map to a single-member fleet', () => {})
