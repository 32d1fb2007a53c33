/** Float counters and scores with a concurrent reset. */
import assert from 'node:assert/strict'
import { TOMBSTONE_RETENTION_MS } from '../../../../src/core/data-types/counter/shards.ts'
import {
  mergedValueBytes,
  readMergedValue,
  removeCollectionElement,
  removeKey,
  makeSetStringCommand,
  createCommittedView,
} from '../../../../src/core/data-types/index.ts'
import type { Command } from '../../../../src/core/data-types/index.ts'
import { increment, incrementFloat } from '../../../../src/core/data-types/types/counter.ts'
import { incrementScore, setScore } from '../../../../src/core/data-types/types/sorted-set.ts'
import { fromBinaryString, toBinaryString } from '../../../../src/core/dots/bytes.ts'
import { checkRanks } from '../../../harness/checks/ranks.ts'
import type { SimNode } from '../../../harness/fleet.ts'
import { RedisFleet } from '../../../harness/redis-fleet.ts'

interface Race {
  before?: Command<unknown>
  one: Command<unknown>
  other: Command<unknown>
}

/** Returns one of two nodes that agree again, and its clock. */
function after({ before = () => undefined, one, other }: Race): [SimNode, number] {
  const fleet = new RedisFleet({ seed: 1, nodes: 2 })
  const [a, b] = fleet.nodes as [SimNode, SimNode]
  fleet.form()
  fleet.command(b, before)
  fleet.agree()
  fleet.split([a])
  fleet.command(a, one)
  fleet.command(b, other)
  fleet.pass(100)
  fleet.heal()
  fleet.agree()
  return [a, fleet.now(a).wall]
}

function valueAfter(race: Race): string {
  const [node, wall] = after(race)
  return toBinaryString(
    mergedValueBytes(readMergedValue(createCommittedView(node.live.replica), 'k', 'k', wall)!),
  )
}

describe('a race between SET 1.5 and INCR', () => {
  const race: Race = {
    one: (txn) => makeSetStringCommand('k', fromBinaryString('1.5'), 0)(txn),
    other: (txn) => increment(txn, 'k', 1n),
  }

  it('yields 2.5, whether or not the counter held a float before', () => {
    assert.equal(valueAfter(race), '2.5')
    assert.equal(valueAfter({ ...race, before: (txn) => incrementFloat(txn, 'k', '2') }), '2.5')
  })
})

describe('deleting a float counter with a huge value', () => {
  it('preserves a small concurrent increment exactly', () => {
    const value = valueAfter({
      before: (txn) => incrementFloat(txn, 'k', '1e21'),
      one: (txn) => removeKey(txn, 'k'),
      other: (txn) => incrementFloat(txn, 'k', '0.1'),
    })
    assert.equal(value, '0.1')
  })
})

describe('sorted set ranks', () => {
  it('stay correct when the clock jumps forward, so that a tombstone expires, and then jumps back', () => {
    const [node, wall] = after({
      before: (txn) => {
        for (let score = 0; score < 10; score++) setScore(txn, 'z', String(score), score)
        incrementScore(txn, 'z', 'm', 5)
      },
      one: (txn) => removeCollectionElement(txn, 'z', 'score', 'm'),
      other: (txn) => incrementScore(txn, 'z', 'm', 1),
    })
    for (const at of [wall, wall + 2 * TOMBSTONE_RETENTION_MS, wall]) {
      checkRanks(createCommittedView(node.live.replica), 'z', 'score', at)
    }
  })
})
