import assert from 'node:assert/strict'
import { RepairProgress } from '../../../../src/core/anti-entropy/repair-progress.ts'
import type { PeerView } from '../../../../src/core/anti-entropy/peer-view.ts'
import type { RepairChannel } from '../../../../src/core/anti-entropy/repair-channel.ts'
import { emptyRepairResult } from '../../../../src/core/contract/repair-result.ts'
import type { Item } from '../../../../src/core/items/item.ts'
import { MemoryPlan } from '../../../../src/core/memory/memory-plan.ts'

describe('the count of the keys that a session has changed', () => {
  /** Returns a function that changes keys in a new session, and returns its count. */
  function session(heapShareBytes = Infinity): (keys: string[]) => number {
    const result = emptyRepairResult()
    const plan = new MemoryPlan({ heapShareBytes, budgetBytes: Infinity, hasHardLimits: false })
    const host = { quarantinedItemCount: () => 0, replica: { memory: { plan } } }
    const progress = new RepairProgress({ result, host } as RepairChannel, {} as PeerView, 0)
    return (keys) => {
      progress.recordSupersededItems(keys.map((key) => ({ key }) as Item))
      return result.keysChanged
    }
  }

  it('remembers fewer keys if they are long, or the heap is small', () => {
    const keys = Array.from({ length: 5_000 }, (_, i) => `${i}`.padEnd(1_000, 'k'))
    for (const [heapShareBytes, forgotten] of [
      [Infinity, 4_500],
      [100_000, 100],
    ] as const) {
      const change = session(heapShareBytes)
      assert.equal(change([...keys, keys[0]!, keys[forgotten]!]), keys.length + 1)
    }
  })

  it('has each key once, but remembers only the first keys of a large sync', () => {
    const change = session()
    assert.equal(change(['a', 'b', 'a']), 2)
    assert.equal(change(Array.from({ length: 200_000 }, (_, i) => `${i}`)), 200_002)
    assert.equal(change(['a', '10000']), 200_002)
    assert.equal(change(['199999']), 200_003, 'the session keeps every key in memory')
  })
})
