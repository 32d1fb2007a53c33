/** Which expiries of counter tombstones watchers hear of (E12 events-follow-visibility). */
import assert from 'node:assert/strict'
import {
  isWaitingTombstone,
  WAITING_TOMBSTONES_FROM,
} from '../../../../src/core/data-types/counter/item-state.ts'
import { rewriteWithNewDot } from '../../../../src/core/data-types/write/item-rewrite.ts'
import type { SimNode } from '../../../harness/fleet.ts'
import { ExpiryFixture, HOUR_MS } from './world.ts'

/** Lets the tombstones on `node` expire, and returns the keys that its watchers are told of. */
function expireTombstones(world: ExpiryFixture, node: SimNode): string[] {
  world.effects.length = 0
  node.wallAhead = 8 * 24 * HOUR_MS
  world.fleet.dispatch(node, { type: 'tick' })
  return world.effects.flatMap((effect) => (effect.type === 'changed' ? [...effect.keys] : []))
}

describe("the expiry of a counter's tombstone", () => {
  it('is silent if the counter stays deleted', () => {
    const world = new ExpiryFixture(1)
    const [node] = world.nodes
    world.do(node, 'INCRBY n 5', 'DEL n')
    assert.deepEqual(expireTombstones(world, node), [])
  })

  it('is reported if it uncovers increments that only the tombstone cancelled', () => {
    const world = new ExpiryFixture(2)
    const [counter, deleter] = world.nodes
    world.do(counter, 'INCRBY n 5')
    world.fleet.split([counter])
    world.do(deleter, 'DEL n')
    world.do(counter, 'INCRBY n 1')
    world.fleet.heal()
    assert.ok(world.fleet.until(() => world.shows(deleter, 'n') === '1', 60_000))
    world.fleet.crash(counter)
    // The tombstones of the previous release expire although the daemon that counted has not confirmed them.
    world.fleet.command(deleter, (txn) => {
      const tombstone = txn.siblings('n').find(isWaitingTombstone)!
      rewriteWithNewDot(txn, 'n', tombstone, { expiry: tombstone.expiry - WAITING_TOMBSTONES_FROM })
    })
    world.fleet.pass(200)
    assert.deepEqual(expireTombstones(world, deleter), ['n'])
    assert.equal(world.shows(deleter, 'n'), '6')
  })
})
