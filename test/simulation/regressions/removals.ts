/** A pull removes only what is known to be replaced or deleted (R5). */
import { SIZES } from '../../../src/core/contract/repair-sizes.ts'
import { put, puts, remove, removes } from '../scenario.ts'
import { blind, formedScenario, scenario, write } from './history.ts'
import type { Regression } from './history.ts'

export const REMOVALS: Regression[] = [
  [
    'one string replaces the siblings and the increments of a counter that has a summary',
    formedScenario(
      7403162,
      {
        nodes: 3,
        format: 'upgrade',
        applications: ['quota'],
        endMs: 31_280,
        sizes: { ...SIZES, summaryBytes: 1 },
      },
      [
        [3, 1_227, { do: 'command', node: 1, line: 'SET quota * PX 37000' }],
        [4, 1_227, { do: 'command', node: 2, line: 'SET quota * KEEPTTL' }],
        [7, 3_061, { do: 'command', node: 1, line: 'INCRBY quota *' }],
        [8, 6_815, { do: 'command', node: 1, line: 'PEXPIRE quota 3000 LT' }],
        [17, 21_678, { do: 'command', node: 1, line: 'SET quota * KEEPTTL' }],
      ],
    ),
  ],
  [
    'beside an older release, key reconciliation brings no value that is later than the pull (R3)',
    formedScenario(
      7206363,
      {
        nodes: 3,
        kinds: ['older release'],
        endMs: 10_000,
        faults: { linkDelay: [1, 20], gossipDelay: [1, 400], commitTime: [0, 5] },
      },
      [
        [80, 21, write(2, put(1, 4))],
        [88, 25, write(1, put(1, 4))],
        [362, 26, { do: 'session', session: 3, node: 2 }],
        [286, 37, { do: 'boundedRead', node: 2, staleMs: 0 }],
        [287, 37, { do: 'boundedRead', node: 0, staleMs: 0 }],
        [95, 75, write(1, put(1, 4))],
        [416, 75, { do: 'session', session: 3, node: 0 }],
        [56, 105, write(1, put(1, 4))],
        [427, 208, { do: 'session', session: 3, node: 2 }],
      ],
    ),
  ],
  [
    'anti-entropy does not mistake an overwrite during the session for a delete (R5)',
    scenario(
      600_376,
      {
        nodes: 5,
        endMs: 2_000,
        faults: { linkDelay: [1, 20], gossipLoss: 1 },
        repair: { interval: 2_000, bytesPerSecond: 2_000 },
      },
      [
        [0, 59, write(1, ...puts(180, 43, 4))],
        [3, 1_812, write(1, ...puts(150, 32, 40))],
      ],
    ),
  ],
  [
    'a node does not tell peers that an overwritten value is gone until it has received the new value (R5)',
    scenario(
      611_745,
      {
        nodes: 5,
        endMs: 2_000,
        faults: { linkDelay: [1, 1], gossipDelay: [1, 5], gossipLoss: 0.5, commitTime: [0, 2] },
        repair: { interval: 1_000, removalHold: 5_000 },
      },
      [
        [2, 13, write(4, put(1, 30))],
        [5, 28, write(3, put(1, 4))],
        [6, 1_038, write(3, put(1, 0))],
      ],
    ),
  ],
  [
    'anti-entropy does not remove a value whose replacement may still arrive by gossip (R5)',
    // Seeds 730462 and 775372 found the same bug.
    scenario(
      735_988,
      {
        nodes: 4,
        endMs: 300,
        workload: 'put put delete',
        faults: { linkDelay: [1, 60], gossipDelay: [1, 10_000], commitTime: [0, 5] },
      },
      [
        [5, 120, write(0, put(1, 4))],
        [6, 120, write(0, put(1, 4))],
        [7, 120, write(3, put(1, 4))],
        [10, 155, write(3, remove(1))],
        [11, 157, write(0, put(1, 4))],
      ],
    ),
  ],
  [
    'a peer with a corrupt causal context cannot make a key disappear while an overwrite is still in transit (R15)',
    // Seeds 700099 and 789641 found the same bug.
    scenario(
      792_574,
      {
        nodes: 5,
        joiners: 1,
        topology: 'ring',
        endMs: 11_000,
        workload: 'put put delete',
        faults: { linkDelay: [1, 5], gossipDelay: [1, 20], commitTime: [0, 5] },
      },
      [
        [10, 5, write(2, put(4, 4))],
        [13, 8, write(2, remove(4))],
        [27, 239, { do: 'flipContext', node: 1, bit: 47, ms: 10_451 }],
        [31, 290, write(1, put(4, 4))],
        [42, 514, write(2, put(4, 4))],
        // The overwrite reaches the corrupt peer, but its relay is lost.
        [43, 520, { do: 'rates', faults: { gossipLoss: 1 } }],
      ],
    ),
  ],
  [
    'syncing with a peer that has an outdated value of a key does not make the key disappear (R5)',
    scenario(
      788_028,
      {
        nodes: 6,
        joiners: 1,
        topology: 'sparse',
        endMs: 2_000,
        workload: 'put put delete',
        faults: { linkDelay: [1, 1], gossipDelay: [1, 5], commitTime: [0, 2] },
      },
      [
        [0, 0, write(1, put(1, 4))],
        [14, 5, write(2, put(1, 4))],
        [15, 5, write(2, remove(1))],
        [20, 7, write(3, put(1, 4))],
        [46, 13, write(3, put(1, 4))],
        [58, 23, write(2, put(1, 4))],
        [67, 184, write(1, put(1, 4))],
        [70, 543, write(2, put(1, 4))],
        [100, 688, write(2, put(1, 4))],
        [101, 742, { do: 'corrupt', node: 4, chance: 1, only: 'items', ms: 1_309 }],
        [105, 950, write(3, put(1, 4))],
        [107, 993, write(4, put(1, 4))],
      ],
    ),
  ],
  [
    'an overwritten key does not disappear while the sync that carries its new value is postponed (R5)',
    scenario(
      24044968,
      {
        nodes: 8,
        endMs: 30_000,
        workload: 'large siblings',
        faults: { linkDelay: [1, 20], gossipDelay: [1, 100], commitTime: [0, 2] },
        repair: { interval: 1_000, bytesPerSecond: 20_000, removalHold: 30_000 },
        sizes: { chunkBytes: 100, chunkRanges: 2, actorsPerPull: 2, compared: 96, candidates: 2 },
      },
      [
        [0, 12, write(1, put(1, 40))],
        [1, 38, write(3, blind(1, 33_000))],
        [2, 45, write(6, blind(2, 0), remove(1))],
        [5, 98, write(3, put(1, 70_000))],
        [7, 98, write(0, blind(2, 40))],
        [8, 99, write(2, blind(3, 70_000), put(2, 15_000), remove(2), put(1, 33_000))],
        [9, 124, write(7, put(1, 30))],
        [14, 299, write(2, put(3, 4))],
        [18, 404, write(6, put(3, 33_000))],
        [22, 625, write(3, put(3, 33_000))],
        [23, 705, write(0, put(2, 33_000, 21))],
        [24, 744, write(5, put(1, 70_000))],
        [29, 1_065, write(4, put(2, 4))],
      ],
    ),
  ],
  [
    'an unverified replica still counts its missed deletes after its store is reopened (R13)',
    formedScenario(
      780_001_049,
      {
        format: 'upgrade',
        isFormed: false,
        sizes: {
          ...SIZES,
          chunkBytes: 100,
          chunkRanges: 2,
          actorsInline: 1,
          actorsPerPull: 1,
          listed: 2,
          fill: 8,
          candidates: 2,
          resolvedBytes: 1,
        },
        logBytes: 0,
        endMs: 31_293,
        faults: { gossipDelay: [1, 400], commitTime: [0, 10], commitFailure: 0.2 },
        repair: { removalsMax: 3 },
        expiry: { hold: 15_000, fixedPrefixes: ['sensor'] },
      },
      [
        [2, 3, write(1, put(1, 15_000))],
        [30, 3, { do: 'upgrade', node: 1 }],
        [13, 11, write(1, { op: 'put', key: 1, bytes: 30, ttl: 0, blind: true })],
        [14, 293, write(1, ...puts(10_000, 30, 4))],
        [16, 3_293, write(1, ...removes(10_000, 30))],
      ],
    ),
  ],
  [
    'a replica that a pull in parts has left unverified counts its missed deletes after a restart (R13)',
    formedScenario(
      780_002_206,
      {
        pullsInParts: true,
        nodes: 6,
        isFormed: false,
        joiners: 1,
        forgetAfterMs: 10_000,
        sizes: {
          ...SIZES,
          actorsInline: 1,
          actorsPerPull: 1,
          listed: 1,
          compared: 4,
          fill: 8,
          candidates: 2,
        },
        logBytes: 0,
        endMs: 60_300,
        faults: { gossipDelay: [1, 1_000], commitTime: [0, 0] },
        repair: { interval: 30_000, sessionsMax: 1, removalsMax: 3, removalHold: 30_000 },
        expiry: { grace: 2_000, purgeInterval: 5_000, hold: 15_000, fixedPrefixes: ['sensor'] },
        orderWait: 120_000,
      },
      [
        [0, 0, { do: 'command', node: 5, line: 'PEXPIRE lease 2000' }],
        [37, 0, { do: 'limitMemory', node: 5, bytes: 20_000 }],
        [39, 0, { do: 'restartInPull', chunks: 2, isClean: true, downMs: 293 }],
        [1, 5, { do: 'command', node: 5, line: 'SET lease * NX PX 116000' }],
        [38, 4_191, { do: 'churn', node: 0, counters: 60 }],
        [2, 4_196, { do: 'command', node: 4, line: 'SET lease * NX PX 8000' }],
        [40, 45_810, { do: 'join', node: 5 }],
        [42, 53_131, { do: 'probe', probe: 'after', node: 4, other: 3 }],
        [41, 60_056, { do: 'probe', probe: 'wait', node: 3, other: 1 }],
      ],
    ),
  ],
  [
    'deletes whose effect a full peer shows raise the limit, although it lacks their dots (R13)',
    formedScenario(
      780_008_778,
      {
        nodes: 7,
        topology: 'star',
        readers: 1,
        writers: 1,
        sizes: {
          ...SIZES,
          chunkRanges: 2,
          listed: 1,
          fill: 8,
          atomic: { items: 1, bytes: 50_000 },
        },
        endMs: 305_866,
        faults: { linkDelay: [1, 20], gossipDelay: [1, 100], commitTime: [0, 0] },
        repair: { interval: 30_000, removalsMax: 10, removalHold: 60_000 },
        expiry: { fixedPrefixes: ['sensor'] },
        orderWait: 120_000,
      },
      [
        [44, 26_744, { do: 'probe', probe: 'repair', node: 1, other: 0 }],
        [24, 26_746, write(0, ...puts(10_000, 30, 4))],
        [25, 28_746, { do: 'partition', side: [1], ms: 6_000 }],
        [26, 29_746, write(0, ...removes(10_000, 30))],
        [20, 30_018, { do: 'command', node: 1, line: 'PEXPIRE lease 2000' }],
        [23, 30_018, { do: 'limitMemory', node: 1, bytes: 1_500 }],
        [28, 30_796, write(0, ...puts(10_035, 5, 8_000))],
        [72, 31_094, { do: 'session', session: 3, node: 5 }],
        [33, 31_246, { do: 'restart', node: 0, downMs: 1 }],
      ],
    ),
  ],
]
