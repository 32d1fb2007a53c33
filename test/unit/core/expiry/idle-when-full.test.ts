/** Expiry records whose values a full member lacks or retains (E11 collect-then-evict). */
import assert from 'node:assert/strict'
import { isExpiryRecord } from '../../../../src/core/data-types/hooks/item-rules.ts'
import { PURGE_INTERVAL_MS } from '../../../harness/redis-fleet.ts'
import { ExpiryFixture, HOUR_MS } from './world.ts'

const LARGE = 'v'.repeat(20_000)

/** Two members, of which the first has room only for small values. */
function besideFullMember(): ExpiryFixture {
  const world = new ExpiryFixture(2)
  world.limit(world.nodes[0], 4_000)
  return world
}

function assertWritesNothing({ fleet }: ExpiryFixture): void {
  const dots = (): number[] => fleet.nodes.map(({ live }) => live.replica.context.dots)
  fleet.pass(HOUR_MS / 4)
  const before = dots()
  fleet.pass(HOUR_MS / 2)
  assert.deepEqual(dots(), before)
}

describe('an idle fleet with a full member', () => {
  it('writes nothing for the TTL of a value that the member has skipped', () => {
    const world = besideFullMember()
    const [full, other] = world.nodes
    world.do(other, `SET k ${LARGE}`, 'EXPIRE k 7200')
    assertWritesNothing(world)
    full.live.replica.memory.set({ writes: Infinity, peers: Infinity })
    world.fleet.agree()
    assert.equal(world.shows(full, 'k'), LARGE)
    world.fleet.pass(1.5 * HOUR_MS)
    assert.deepEqual(world.held(), [0, 0])
  })

  it('writes nothing for the TTL of a value whose replacement the member has skipped', () => {
    const world = besideFullMember()
    const [full, other] = world.nodes
    world.do(other, 'SET k old', 'EXPIRE k 7200', `SET k ${LARGE}`)
    assertWritesNothing(world)
    assert.equal(world.shows(full, 'k'), 'old')
  })

  it('frees expired keys, and the records of deleted ones', () => {
    const world = besideFullMember()
    const [full, other] = world.nodes
    world.do(other, `SET stays ${LARGE}`, `SET skipped ${LARGE}`, 'EXPIRE skipped 60')
    for (const node of world.nodes) world.do(node, `SET ${node.id} v`, `EXPIRE ${node.id} 90000`)
    world.do(other, `DEL ${full.id} ${other.id}`, 'SET stored v', 'EXPIRE stored 60')
    world.fleet.pass(HOUR_MS / 4)
    assert.ok(full.live.replica.memory.isSkippingItems)
    assert.deepEqual(world.held(), [0, 1])
  })
})

describe('a busy fleet with a full member', () => {
  it('frees the records of deleted keys, although only one of their writers runs the rounds', () => {
    const world = besideFullMember()
    const [, other] = world.nodes
    world.do(other, `SET stays ${LARGE}`)
    for (const node of world.nodes)
      world.do(node, `SET ${node.id} v`, `EXPIRE ${node.id} 90000`, `DEL ${node.id}`)
    const end = world.fleet.time + HOUR_MS / 5
    while (world.fleet.time < end) {
      world.do(other, `SET brief${world.fleet.time} v PX 500`)
      world.fleet.pass(PURGE_INTERVAL_MS)
    }
    const records = [...other.live.replica.fromKey('')].filter(isExpiryRecord)
    assert.equal(records.length, 0)
  })
})
