/** How range reconciliation compares item lists when one side has far more items than the other. */
import assert from 'node:assert/strict'
import { hashPrefix } from '../../../../src/core/items/item.ts'
import { makeRegister } from '../../../harness/registers.ts'
import type { Item } from '../../../../src/core/items/item.ts'
import {
  respondToRanges,
  processRangeResponse,
} from '../../../../src/core/anti-entropy/ranges/range-reconciliation.ts'
import type {
  RepairCandidates,
  RangeSummary,
} from '../../../../src/core/anti-entropy/ranges/range-reconciliation.ts'
import { SIZES } from '../../../../src/core/contract/repair-sizes.ts'
import { rangeBoundAtTime } from '../../../../src/core/items/range-bound.ts'
import { Replica } from '../../../../src/core/map/replica.ts'
import { quickHash } from '../../../harness/quick-hash.ts'

const COUNT = 4 * SIZES.compared - 1
const ACTOR = 'a'.repeat(16)

function itemOf(counter: number): Item {
  const value = new Uint8Array(1)
  const stamp = { ms: 1_000 + counter, tick: 0 }
  return makeRegister(
    { actor: ACTOR, counter, key: `key ${counter}`, value, expiry: 0, ...stamp },
    quickHash,
  )
}

describe('range reconciliation of a large replica with a small one', () => {
  const items = Array.from({ length: COUNT }, (_, i) => itemOf(i + 1))
  const replica = new Replica(quickHash)
  before(() => {
    replica.context.add(ACTOR, [1, COUNT])
    replica.load([...items])
  })

  const listOf = (entries: readonly Item[], from = 0, to = 2 ** 40): RangeSummary => ({
    lower: rangeBoundAtTime(0, from),
    upper: rangeBoundAtTime(0, to),
    listed: true,
    entries: () => entries.map(({ actor, counter }) => ({ dot: { actor, counter }, hash: '' })),
  })

  /** What one session finds, and how many of its own items it looked at. */
  function compared(
    answer: RangeSummary[],
    session: number,
  ): RepairCandidates & { looked: number } {
    const found: RepairCandidates = { keys: new Set(), dots: [], partial: false }
    let looked = 0
    const mayBeRemoved = (): boolean => ++looked > 0
    processRangeResponse(replica, answer, found, mayBeRemoved, SIZES, session)
    return { ...found, looked }
  }

  it('compares a bounded number of items per session', () => {
    for (const answer of [
      [listOf([])],
      [listOf([], 0, 20_000), listOf([], 20_000)],
      Array.from({ length: 64 }, (_, i) => listOf([], i * 1_000, (i + 1) * 1_000)),
    ]) {
      const { looked, partial } = compared(answer, 1)
      assert.ok(looked > 0 && looked <= SIZES.compared, `${looked} looked at`)
      assert.ok(partial)
    }
  })

  it('eventually compares every item, even if interleaved with sessions with other peers', () => {
    for (const every of [1, 7, 24]) {
      const keys = new Set<string>()
      for (let turn = 1; turn <= 60; turn++) {
        for (const key of compared([listOf([])], turn * every).keys) keys.add(key)
      }
      assert.equal(keys.size, COUNT, `every ${every}th session`)
    }
  })

  it('splits a range of thousands of items, although the peer has asked for a list', () => {
    const response = respondToRanges(replica, [listOf([])], SIZES)
    const counts = response.map((range) => (range.listed ? assert.fail('a list') : range.count))
    assert.ok(counts.length > 1)
    assert.equal(
      counts.reduce((sum, count) => sum + count),
      COUNT,
    )
  })

  it('compares a small range completely in one session', () => {
    const { looked, partial } = compared([listOf([], 0, 1_000 + SIZES.compared)], 1)
    assert.deepEqual({ looked, partial }, { looked: SIZES.compared - 1, partial: false })
  })

  it('finds a differing item in every session, despite the limit on compared items', () => {
    const other = items[COUNT >> 1]!
    for (let session = 1; session <= 20; session++) {
      assert.ok(compared([listOf([other])], session).keys.has(other.key))
    }
  })

  it('never reports an item that is equal on both sides', () => {
    const same = items[COUNT >> 1]!
    const claim = listOf([same])
    assert.ok(claim.listed)
    const entries = claim.entries()
    entries[0]!.hash = hashPrefix(same)
    claim.entries = () => entries
    for (let session = 1; session <= 20; session++) {
      assert.equal(compared([claim], session).keys.has(same.key), false)
    }
  })
})
