import assert from 'node:assert/strict'
import { runStretch } from './batch.ts'
import { describeSeeds, QUICK_SEEDS } from './seeds.ts'

describeSeeds(1, QUICK_SEEDS)

describe('a fault scenario that reaches a rare state', () => {
  for (const [from, what] of [
    [9_601_979, 'sends no event when a tombstone beside two expired values is confirmed'],
    [9_701_379, 'lets a leaf wait for a member whose link has ended during a GC round'],
    [9_702_971, 'waits for a member whose first links ended before its record had arrived'],
  ] as const)
    it(what, () => assert.deepEqual(runStretch({ from, count: 1 }).failures, []))
})
