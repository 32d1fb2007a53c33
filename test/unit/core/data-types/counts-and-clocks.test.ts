/** A tombstone hides a key only until it expires, so the key can appear and vanish without a write. */
import assert from 'node:assert/strict'
import { isTombstone } from '../../../../src/core/data-types/counter/item-state.ts'
import { countKeysFromIndexes } from '../../../../src/core/data-types/index.ts'
import { updateKeyIndexes } from '../../../../src/core/data-types/read/key-expiry.ts'
import type { Replica } from '../../../../src/core/map/replica.ts'
import { ExpiryFixture, HOUR_MS } from '../expiry/world.ts'

const DAY_MS = 24 * HOUR_MS

/** A replica that has the tombstone of `k`, kept for seven days, but has missed the removal of its increments. */
function withCancelledKey(lines: string[]): { replica: Replica; day: (days: number) => number } {
  const world = new ExpiryFixture(2)
  const [a, b] = world.nodes
  world.do(a, ...lines)
  world.fleet.split([a])
  world.do(a, 'DEL k')
  const deltas = [...a.live.replica.fromKey('')]
    .filter(isTombstone)
    .map((item) => ({ dot: item, item, supersedes: [], announcedBytes: 0 }))
  world.fleet.dispatch(b, { type: 'gossip', author: a.id, deltas, bytes: 200 })
  world.fleet.pass(100)
  assert.equal(world.shows(b, 'k'), '')
  const { wall } = world.fleet.now(b)
  return { replica: b.live.replica, day: (days) => wall + days * DAY_MS }
}

/** What a commit that changes `k` does to the counts. */
function recount(replica: Replica, wall: number): void {
  replica.keyCounts.dirtyKeys.add('k')
  updateKeyIndexes(replica, wall)
}

describe('the number of keys', () => {
  for (const increment of ['INCRBY k 5', 'HINCRBY k field 5']) {
    it(`follows a tombstone of "${increment}" when the clock is set back, and forward`, () => {
      const { replica, day } = withCancelledKey([increment])
      recount(replica, day(8))
      const count = (days: number): number => replica.keyCounts.visible(0, day(days))
      assert.deepEqual([8, 1, 8, 6].map(count), [1, 0, 1, 0])
      assert.equal(countKeysFromIndexes(replica, { prefix: 'k', from: '', before: 'z' }, day(8)), 1)
    })

    it(`includes "${increment}" only between the expiry of its tombstone and its own`, () => {
      const { replica, day } = withCancelledKey([increment, `PEXPIRE k ${10 * DAY_MS}`])
      recount(replica, day(11))
      assert.equal(replica.keyCounts.hasEnded('k', day(9)), false)
      const count = (days: number): number => replica.keyCounts.visible(0, day(days))
      assert.deepEqual([11, 9, 1, 11, 9].map(count), [0, 1, 0, 0, 1])
    })
  }
})
