/** Disks that are full or fail, memory that flips, clocks that are wrong (R12, R13). */
import { SIZES } from '../../../src/core/contract/repair-sizes.ts'
import { DAY_MS, put, puts } from '../scenario.ts'
import { blind, formedScenario, lease, scenario, write } from './history.ts'
import type { Regression } from './history.ts'

export const DISKS_AND_CLOCKS: Regression[] = [
  [
    'a daemon whose disk is full does not repeat a repair that it cannot commit',
    scenario(
      425,
      {
        nodes: 2,
        endMs: 10_000,
        workload: 'large siblings',
        faults: { linkDelay: [1, 20], gossipDelay: [1, 20], commitTime: [0, 5] },
      },
      [
        [8, 5_041, { do: 'diskFull', node: 1, ms: 63_000 }],
        [10, 5_701, write(0, blind(1, 33_000), blind(1, 70_000))],
        // Less than one copy of the two values.
        [11, 8_000, { do: 'expectTraffic', ms: 60_000, bytesMax: 100_000 }],
      ],
    ),
  ],
  [
    'a daemon with a full disk does not repair the same changes again and again',
    scenario(425, { nodes: 5, endMs: 10_000 }, [
      [8, 5_041, { do: 'diskFull', node: 1, ms: 4_519 }],
      [10, 5_701, write(0, blind(1, 33_000), blind(1, 70_000))],
    ]),
  ],
  [
    'changes that reached the disk in a failed commit are replicated after the store is reopened',
    scenario(
      25024469,
      {
        nodes: 3,
        endMs: 2_000,
        workload: 'large values',
        faults: { linkDelay: [1, 5], gossipDelay: [1, 20], commitTime: [0, 3_000] },
        repair: { interval: 5_000, removalHold: 30_000 },
        inlineBytes: 30,
      },
      [
        [4, 576, write(1, put(1, 30))],
        [8, 1_278, { do: 'diskFull', node: 1, ms: 1_985 }],
        [9, 1_367, { do: 'corrupt', node: 2, chance: 0.2, only: 'messages', ms: 1_361 }],
        [10, 1_499, { do: 'partition', side: [2, 0], ms: 190 }],
      ],
    ),
  ],
  [
    'a replica with a flipped bit in its memory still purges expired keys, and its peers converge (R12)',
    scenario(
      15_000_288,
      {
        nodes: 4,
        endMs: 80_000,
        workload: 'leases',
        faults: { linkDelay: [1, 5], gossipDelay: [1, 20], commitTime: [0, 5] },
        repair: { removalsMax: 3 },
      },
      [
        [3, 4, write(0, lease(5, 0, 1_554))],
        [8, 9, write(2, lease(8, 4, 10_124))],
        [18, 29_151, { do: 'clockRate', node: 0, rate: -100, ms: 58_142 }],
        [19, 29_711, { do: 'partition', side: [3, 2, 0], ms: 27_686 }],
        [20, 30_317, { do: 'flipContext', node: 1, bit: 41, ms: 158_011 }],
        [21, 30_450, { do: 'pause', node: 1, ms: 37_680 }],
        [37, 47_228, write(1, lease(5, 30, 1_643))],
      ],
    ),
  ],
  [
    'a daemon with a slow clock does not mistake purged expired values for deletes (R12, R13)',
    scenario(
      12_041_257,
      {
        nodes: 3,
        endMs: 120_000,
        workload: 'leases',
        faults: { linkDelay: [1, 5], gossipDelay: [1, 20], commitTime: [0, 5] },
        repair: { removalsMax: 1 },
      },
      [
        [
          8,
          10,
          write(
            1,
            lease(1, 0, 9_272),
            lease(3, 30, 5_101),
            lease(9, 30, 849),
            lease(7, 4, 823),
            lease(6, 0, 28_126),
          ),
        ],
        [12, 68_625, { do: 'clockJump', node: 2, ms: -86_400_000 }],
      ],
    ),
  ],
  [
    'a daemon that loses its watermarks after damage does not vouch for the remains of its write (O9)',
    formedScenario(
      2,
      { nodes: 3, endMs: 40_000, sizes: { ...SIZES, actorsInline: 1, actorsPerPull: 1 } },
      [
        [0, 0, { do: 'partition', side: [1], ms: 3_000 }],
        [1, 100, write(1, ...puts(1, 2, 4))],
        [2, 1_000, { do: 'damage', node: 1, how: 'flip', records: 1, downMs: 1 }],
        [3, 20_000, { do: 'partition', side: [1], ms: 3_000 }],
        [4, 20_100, write(0, ...puts(3, 1, 4))],
        [5, 20_100, write(2, ...puts(4, 1, 4))],
      ],
    ),
  ],
  [
    'a reader that has diverged from restored members does not compare its keys each minute (L8)',
    formedScenario(
      835_001_182,
      {
        readers: 2,
        writers: 0,
        joiners: 1,
        hidden: 0,
        logBytes: 0,
        endMs: 26_967,
        faults: { linkDelay: [1, 200], bandwidth: 5_000, gossipDelay: [1, 5], commitTime: [0, 0] },
        repair: { interval: 30_000, gapDelay: 10, removalsMax: 10, removalHold: 60_000 },
        expiry: { purgeInterval: 5_000, fixedPrefixes: ['sensor'] },
      },
      [
        [26, 14_517, { do: 'limitMemory', node: 1, bytes: 600 }],
        [18, 14_700, { do: 'copyDisk', node: 0 }],
        [17, 16_478, { do: 'churn', node: 0, counters: 60 }],
        [12, 17_670, { do: 'command', node: 0, line: 'PEXPIRE session 2000' }],
        [28, 18_707, { do: 'join', node: 1 }],
        [19, 26_967, { do: 'restoreDisk', node: 0, copy: 18, downMs: 1 }],
        [21, 26_967, { do: 'restoreDisk', node: 1, copy: 20, downMs: 500 }],
      ],
    ),
  ],
  [
    'a damaged store that is then rolled back does not vouch for the rest of its last run (O9)',
    formedScenario(
      1,
      { nodes: 2, writers: 0, isFormed: false, joiners: 1, endMs: 58_522, orderWait: 0 },
      [
        [2, 5_649, write(0, ...puts(1, 2, 4))],
        [61, 6_577, { do: 'damage', node: 0, how: 'lose', records: 1, downMs: 1 }],
        [34, 32_606, write(0, put(3, 4))],
        [65, 33_250, { do: 'copyDisk', node: 0 }],
        [60, 33_541, { do: 'churn', node: 0, counters: 60 }],
        [64, 42_622, { do: 'damage', node: 0, how: 'lose', records: 1, downMs: 500 }],
        [71, 45_208, { do: 'join', node: 1 }],
        [66, 58_522, { do: 'restoreDisk', node: 0, copy: 65, downMs: 1 }],
      ],
    ),
  ],
  [
    'a damaged store that then loses its logs does not vouch for half of a write (O9)',
    formedScenario(2, { nodes: 2, endMs: 10_000 }, [
      [0, 0, { do: 'partition', side: [0], ms: 5_000 }],
      [1, 100, write(0, ...puts(1, 2, 4))],
      [2, 1_000, { do: 'damage', node: 0, how: 'lose', records: 1, downMs: 1 }],
      [3, 2_000, { do: 'loseLogs', node: 0 }],
    ]),
  ],
  [
    'a recreated key gives no TTL to its old incarnation, whose cancelled counter was rewritten after a suspend (E1)',
    formedScenario(
      9_607_211,
      {
        nodes: 6,
        writers: 1,
        isFormed: false,
        endMs: 4_596,
        expiry: { grace: 2_000 },
      },
      [
        [1, 0, { do: 'command', node: 1, line: 'ZINCRBY k *.25 b' }],
        [22, 145, { do: 'partition', side: [5], ms: Infinity }],
        [23, 230, { do: 'suspendAll', ms: 2 * DAY_MS }],
        [2, 296, { do: 'command', node: 5, line: 'ZINCRBY k * a; PEXPIRE k 5000 NX' }],
        [3, 305, { do: 'command', node: 2, line: 'DEL k' }],
        [4, 608, { do: 'command', node: 0, line: 'ZINCRBY k * b; PEXPIRE k 18000 NX' }],
        [6, 2_367, { do: 'command', node: 2, line: 'ZREM k b' }],
      ],
    ),
  ],
]
