/** A model-based test of the data types on replicas without an engine, over weeks. */
import { SCALE } from '../../../harness/scale.ts'
import { runCounting } from './model/seeds.ts'

const SEEDS = 20 * SCALE

describe('counters, floats, scores, sets and hashes', () => {
  it(`match a reference model despite partitions, restarts, restores and wrong clocks (${SEEDS} seeds)`, () => {
    for (let seed = 1; seed <= SEEDS; seed++) runCounting(seed)
  })
})
