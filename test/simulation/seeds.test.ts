import assert from 'node:assert/strict'
import { runStretch } from './batch.ts'
import { describeSeeds, QUICK_SEEDS } from './seeds.ts'

describeSeeds(1, QUICK_SEEDS)

describe('a fault scenario that reaches a rare state', () => {
  it('sends no event when a tombstone beside two expired values is confirmed', () => {
    assert.deepEqual(runStretch({ from: 9_601_979, count: 1 }).failures, [])
  })
})
