/** A daemon in a crash loop can have more recent shards in a counter than one item may hold. */
import assert from 'node:assert/strict'
import { counterStateOfItem } from '../../../../src/core/data-types/counter/item-state.ts'
import { shardId } from '../../../../src/core/data-types/counter/shards.ts'
import {
  createCommittedView,
  readMergedValue,
  removeKey,
} from '../../../../src/core/data-types/index.ts'
import { KIND_COUNTER } from '../../../../src/core/items/item.ts'
import { hash, START_WALL_MS } from '../../../harness/fleet.ts'
import { DAY_MS, History } from '../../../harness/history.ts'
import { Seeded } from '../../../harness/seeded.ts'

describe('a counter of 66,000 recent starts of one daemon', () => {
  function counter() {
    const history = new History({ hash, random: new Seeded(1), beginsAt: START_WALL_MS })
    const device = history.newPeerHash()
    for (const [starts, ms] of [
      [1, history.wall - 22 * DAY_MS],
      [33_000, history.wall],
      [33_000, history.wall],
    ] as const) {
      const shards = Array.from({ length: starts }, () => {
        return { actor: history.start(device).writer.actor, start: 1, at: 1, sum: 1n, ms }
      })
      const counts = { plus: new Map(shards.map((one) => [shardId(one), one])), minus: new Map() }
      history.write(history.start(device), (txn) =>
        txn.replaceItems('n', [], { kind: KIND_COUNTER, counts }),
      )
    }
    const read = () =>
      readMergedValue(createCommittedView(history.replica), 'n', 'n', history.wall)?.number
    assert.equal(read(), 66_001n)
    return { history, device, read }
  }

  it('keeps its value in a compaction', () => {
    const { history, device, read } = counter()
    history.trustClock(history.start(device), 'n')
    assert.equal(read(), 66_001n)
  })

  it('is reset by tombstones that can be decoded', () => {
    const { history } = counter()
    history.write(history.start(), (txn) => removeKey(txn, 'n'))
    const resets = history.replica.siblings('n').map((one) => counterStateOfItem(one).minus.size)
    assert.equal(
      resets.reduce((sum, count) => sum + count),
      66_001,
    )
  })
})
