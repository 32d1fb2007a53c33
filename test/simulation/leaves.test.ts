/** Some worlds with readers; `npm run simulate -- --leaves` runs more of them. */
import assert from 'node:assert/strict'
import { runSeed } from './leaves.ts'

const SEEDS = 8

describe('fleets with readers', () => {
  it(`end equal, or say that they have diverged (${SEEDS} seeds)`, () => {
    for (let seed = 1; seed <= SEEDS; seed++) assert.deepEqual(runSeed(seed), { seed })
  })
})
