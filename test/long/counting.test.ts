/** Counters, sets and hashes under some random histories; `npm run simulate -- --counting` runs more of them. */
import { countInFleet } from '../simulation/counting-fleets.ts'
import { runCounting } from '../core/data-types/model/seeds.ts'
import { liveInFleet } from '../simulation/ttls.ts'

const SEEDS = 20
const FLEETS = 4
const LIVES = 6

describe('counters, floats, scores, sets and hashes', function () {
  // Bounds what hangs; a slow machine must not fail.
  this.timeout(120_000)

  it(`are exact after partitions, restarts, old disks and wrong clocks (${SEEDS} seeds)`, () => {
    for (let seed = 1; seed <= SEEDS; seed++) runCounting(seed)
  })
  it(`are exact in whole fleets after crashes, partitions and lost messages (${FLEETS} seeds)`, () => {
    for (let seed = 1; seed <= FLEETS; seed++) countInFleet(seed)
  })
  it(`lose nothing that has no end, whatever ends on the other side of a partition (${LIVES} seeds)`, () => {
    for (let seed = 1; seed <= LIVES; seed++) liveInFleet(seed)
  })
})
