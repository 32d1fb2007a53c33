/** Histories at the edge of what a checker knows or excuses. */
import { SIZES } from '../../../src/core/contract/repair-sizes.ts'
import { DAY_MS, put, puts, remove, removes } from '../scenario.ts'
import { formedScenario, write } from './history.ts'
import type { Regression } from './history.ts'

export const EDGES_OF_CHECKS: Regression[] = [
  [
    'a session can miss a write that only a forgotten member has',
    formedScenario(1, { nodes: 3, readers: 1, endMs: 20_000 }, [
      [0, 0, { do: 'only', online: [0, 3] }],
      [1, 100, write(0, ...puts(1, 1, 4))],
      [2, 1_000, { do: 'session', session: 0, node: 3 }],
      [3, 1_100, { do: 'only', online: [1, 2] }],
      [4, 1_200, write(1, ...puts(2, 3, 4))],
      [5, 2_000, { do: 'forget', node: 0, by: [1, 2] }],
      [6, 10_000, { do: 'session', session: 0, node: 1 }],
    ]),
  ],
  [
    'a session that comes from a reader can miss the write of a member that its next daemon does not know',
    formedScenario(
      841_006_946,
      { readers: 1, isFormed: false, hidden: 0, endMs: 581, faults: { linkDelay: [1, 20] } },
      [
        [0, 7, write(1, put(3, 4))],
        [78, 11, { do: 'partition', side: [0, 2], ms: 749 }],
        [104, 72, { do: 'session', session: 1, node: 2 }],
        [47, 79, write(0, put(2, 8), put(2, 0))],
        [105, 79, { do: 'session', session: 1, node: 0 }],
      ],
    ),
  ],
  [
    'a copy of a disk brings back a command that was never acknowledged',
    formedScenario(
      760002601,
      {
        nodes: 1,
        applications: ['balance'],
        kinds: ['slow links', 'slow disk', 'disk rolled back'],
        hidden: 0,
        endMs: 3204,
        logBytes: Infinity,
        faults: { commitTime: [0, 3000] },
        expiry: { grace: 2000, purgeInterval: 5000, fixedPrefixes: ['sensor'] },
      },
      [
        [
          3,
          1698,
          { do: 'command', node: 0, line: 'INCRBYFLOAT balance *.1; PEXPIRE balance 4000 NX' },
        ],
        [9, 1711, { do: 'copyDisk', node: 0 }],
        [10, 2395, { do: 'restoreDisk', node: 0, copy: 9, downMs: 500 }],
      ],
    ),
  ],
  [
    'a resync forgets the dots of overwritten values, and a session sees nothing older',
    formedScenario(
      810_001_345,
      {
        nodes: 3,
        readers: 2,
        isFormed: false,
        endMs: 2_000,
        faults: { gossipDuplicate: 0.1, commitTime: [0, 0] },
        repair: { sessionsMax: 1, removalHold: 60_000 },
        expiry: { fixedPrefixes: ['sensor'] },
        orderWait: 0,
      },
      [
        [204, 66, { do: 'session', session: 2, node: 0 }],
        [
          6,
          68,
          write(
            2,
            { op: 'put', key: 3, bytes: 0, ttl: 0, blind: true },
            put(2, 15_000),
            put(4, 0),
            put(3, 20_000),
            put(3, 8),
            put(2, 30),
          ),
        ],
        [7, 69, write(2, remove(1))],
        [205, 88, { do: 'session', session: 2, node: 3 }],
        [8, 90, write(0, put(3, 20_000), put(0, 0))],
        [198, 100, { do: 'resync', node: 4 }],
        [
          9,
          106,
          write(
            1,
            put(0, 8),
            { op: 'put', key: 3, bytes: 8, ttl: 0, blind: true },
            put(1, 30),
            put(1, 8),
            remove(1),
          ),
        ],
        [10, 119, write(2, put(3, 8), put(0, 8), put(4, 20_000))],
        [210, 179, { do: 'session', session: 1, node: 3 }],
        [212, 181, { do: 'session', session: 3, node: 0 }],
        [211, 212, { do: 'session', session: 1, node: 0 }],
        [213, 213, { do: 'session', session: 3, node: 2 }],
        [196, 420, { do: 'resync', node: 3 }],
        [224, 485, { do: 'session', session: 3, node: 3 }],
        [
          109,
          502,
          write(0, put(4, 4), put(3, 8), put(4, 15_000), put(0, 15_000), put(4, 8), {
            op: 'put',
            key: 2,
            bytes: 8,
            ttl: 0,
            token: 95,
          }),
        ],
        [123, 671, write(2, put(4, 8), put(2, 15_000))],
        [221, 673, { do: 'session', session: 1, node: 2, isAtLimit: true }],
        [247, 756, { do: 'session', session: 1, node: 3 }],
        [130, 760, { do: 'read', node: 1, key: 2 }],
        [131, 760, write(0, remove(1))],
      ],
    ),
  ],
  [
    'half of a DEL arrives in a first sync',
    formedScenario(
      820_001_846,
      {
        nodes: 3,
        isFormed: false,
        logBytes: 0,
        endMs: 37_585,
        faults: { gossipDelay: [1, 400] },
        repair: { removalsMax: 10 },
        expiry: { grace: 2_000, fixedPrefixes: ['sensor'] },
      },
      [
        [2, 0, { do: 'command', node: 2, line: 'SADD presence b; PEXPIRE presence 3000' }],
        [36, 41, { do: 'session', session: 3, node: 2 }],
        [10, 65, { do: 'command', node: 1, line: 'DEL presence' }],
        [49, 77, { do: 'session', session: 3, node: 1 }],
      ],
    ),
  ],
  [
    'a clone has a commit that its original has lost',
    formedScenario(
      820_003_636,
      {
        nodes: 3,
        writers: 2,
        isFormed: false,
        spillChance: 0.3,
        endMs: 120_023,
        logBytes: Infinity,
        faults: { commitFailure: 0.05 },
        expiry: { fixedPrefixes: ['sensor'] },
      },
      [
        [0, 38_944, write(0, ...puts(13, 28, 40), ...puts(1, 40, 40), ...puts(1, 40, 40))],
        [7, 42_359, { do: 'partition', side: [2], ms: Infinity }],
        [8, 44_954, { do: 'suspendAll', ms: 1_814_400_000 }],
        [1, 87_708, write(0, put(26, 4))],
        [13, 87_716, { do: 'copyDisk', node: 0 }],
        [14, 94_234, { do: 'restoreDisk', node: 2, copy: 13, downMs: 500 }],
      ],
    ),
  ],
  [
    'a slow clock purges beside a frozen one',
    formedScenario(
      820_005_211,
      {
        forgetAfterMs: 10_000,
        endMs: 120_000,
        logBytes: Infinity,
        repair: { interval: 30_000, removalsMax: 10, removalHold: 5_000 },
        expiry: { grace: 2_000, purgeInterval: 5_000, fixedPrefixes: ['sensor'] },
        orderWait: 10_000,
      },
      [
        [6, 22_381, { do: 'command', node: 0, line: 'INCRBY limiter *; PEXPIRE limiter 6000 NX' }],
        [25, 22_660, { do: 'clockRate', node: 1, rate: 0, ms: 26_407 }],
        [24, 22_698, { do: 'clockRate', node: 0, rate: 0, ms: 81_847 }],
      ],
    ),
  ],
  [
    "only a peer's watermarks tell of real deletes",
    formedScenario(
      820_006_050,
      {
        nodes: 3,
        topology: 'chain',
        writers: 0,
        endMs: 302_544,
        faults: { linkDelay: [1, 20], gossipDelay: [1, 100], commitTime: [0, 500] },
        repair: { interval: 30_000, removalsMax: 10, removalHold: 30_000 },
        expiry: { grace: 2_000, purgeInterval: 5_000, fixedPrefixes: ['sensor'] },
        orderWait: 0,
      },
      [
        [34, 2_648, write(0, ...puts(10_000, 30, 4))],
        [33, 4_267, { do: 'limitMemory', node: 1, bytes: 30_000 }],
        [35, 4_648, { do: 'partition', side: [1], ms: 6_000 }],
        [36, 5_648, write(0, ...removes(10_000, 30))],
        [37, 6_648, write(0, ...puts(10_030, 5, 8_000))],
        [42, 6_898, write(0, ...puts(10_055, 5, 8_000))],
        [43, 7_148, { do: 'restart', node: 0, downMs: 1 }],
      ],
    ),
  ],
  [
    "a full member can evict right after a reader's message",
    formedScenario(1, { nodes: 3, readers: 2, endMs: 182_303 }, [
      [22, 0, { do: 'limitMemory', node: 2, bytes: 20_000 }],
      [37, 4_750, write(1, ...puts(10_055, 5, 8_000))],
      [24, 8_774, { do: 'move', node: 4, member: 2 }],
      [23, 18_795, { do: 'churn', node: 0, counters: 60 }],
    ]),
  ],
  [
    'a reader whose link breaks during a resync is equal after the next one (L8)',
    formedScenario(
      844_012_429,
      { nodes: 1, readers: 2, endMs: 730_934, faults: { linkDelay: [1, 1] } },
      [
        [36, 10_934, { do: 'partition', side: [1, 0], ms: 720_000 }],
        [32, 35_519, { do: 'copyDisk', node: 0 }],
        [35, 49_510, { do: 'throttle', node: 0, bandwidth: 8_000 }],
        [37, 71_526, write(0, put(9_999, 4))],
        [33, 125_141, { do: 'restoreDisk', node: 0, copy: 32, downMs: 1 }],
      ],
    ),
  ],
  [
    'a reader that holds back a lost write diverges only when it stops waiting (L8)',
    formedScenario(
      841_004_560,
      {
        nodes: 3,
        readers: 2,
        isFormed: false,
        joiners: 1,
        endMs: 24_468,
        faults: { linkDelay: [1, 10_000] },
        repair: { interval: 30_000, removalHold: 60_000 },
        orderWait: 120_000,
      },
      [
        [18, 23, { do: 'churn', node: 0, counters: 60 }],
        [7, 1_712, { do: 'command', node: 0, line: 'ZADD window * c; PEXPIRE window 2000' }],
        [11, 1_725, { do: 'putBack', node: 0, downMs: 3_000 }],
        [10, 7_501, { do: 'putBack', node: 0, downMs: 1 }],
      ],
    ),
  ],
  [
    'a reader whose slow commit holds a write that all members have lost is resynced (L8)',
    formedScenario(
      908_000_368,
      {
        nodes: 3,
        readers: 1,
        isFormed: false,
        endMs: 52_633,
        kinds: ['fleet restored', 'slow disk'],
        faults: { linkDelay: [1, 60], commitTime: [0, 3_000] },
        repair: { interval: 30_000 },
      },
      [
        [24, 7, { do: 'crash', node: 0, downMs: 10_687 }],
        [2, 2_086, { do: 'command', node: 1, line: 'SET sensor * KEEPTTL' }],
        [8, 35_171, { do: 'command', node: 0, line: 'SET session * PX 7000' }],
        [11, 41_775, { do: 'command', node: 2, line: 'SET session * PX 8000' }],
        [18, 50_100, { do: 'copyDisk', node: 0 }],
        [20, 50_100, { do: 'copyDisk', node: 1 }],
        [22, 50_100, { do: 'copyDisk', node: 2 }],
        [17, 50_104, { do: 'command', node: 2, line: 'PEXPIRE session 6000' }],
        [19, 52_633, { do: 'restoreDisk', node: 0, copy: 18, downMs: 3_000 }],
        [21, 52_633, { do: 'restoreDisk', node: 1, copy: 20, downMs: 1 }],
        [23, 52_633, { do: 'restoreDisk', node: 2, copy: 22, downMs: 1 }],
      ],
    ),
  ],
  [
    'a lagging record of the context does not shrink when broken memory loses an item that is on disk',
    formedScenario(
      910_000_226,
      {
        endMs: 10_000,
        workload: 'large values',
        sizes: { ...SIZES, exactIntervals: 0 },
        faults: { bandwidth: 50_000 },
      },
      [
        [8, 968, write(0, put(1, 0))],
        [60, 1_121, write(0, remove(1))],
        [9, 1_224, write(0, put(2, 70_000))],
        [62, 1_292, write(1, put(2, 0))],
        [75, 1_519, { do: 'loseItems', node: 1, ms: 25_991 }],
        [64, 1_678, write(1, put(1, 0), put(1, 40))],
      ],
    ),
  ],
  [
    'a reader without room for the tombstones of its member does not finish its first sync',
    formedScenario(917_004_164, { nodes: 2, readers: 1, joiners: 1, endMs: 11_109 }, [
      [31, 44, { do: 'limitMemory', node: 2, bytes: 4_000 }],
      [23, 1_837, { do: 'churn', node: 0, counters: 60 }],
      [24, 3_842, { do: 'damage', node: 2, how: 'flip', records: 1, downMs: 500 }],
    ]),
  ],
  [
    'a member whose clock stood still for days keeps order, and shows a deleted counter',
    formedScenario(
      47_889_072,
      {
        nodes: 3,
        logBytes: 0,
        skewMs: 600_000,
        faults: { gossipLoss: 1 },
        endMs: 60_000,
      },
      [
        [11, 8_553, { do: 'command', node: 0, line: 'INCRBY k *; PEXPIRE k 19000' }],
        [123, 10_194, { do: 'clockRate', node: 2, rate: 0, ms: 79_268 }],
        [119, 12_814, { do: 'suspendAll', ms: 2 * DAY_MS }],
        [14, 32_965, { do: 'command', node: 1, line: 'INCRBY k *; PEXPIRE k 1000 NX' }],
        [17, 32_998, { do: 'command', node: 1, line: 'DEL k' }],
      ],
    ),
  ],
  [
    'a key that was dated by a clock that ran fast during a suspend is freed once that date has passed',
    formedScenario(401_569_884, { nodes: 3, endMs: 100_000 }, [
      [48, 5_076, { do: 'clockRate', node: 0, rate: 30, ms: 36_013 }],
      [50, 16_282, { do: 'suspendAll', ms: 2 * DAY_MS }],
      [18, 66_619, { do: 'command', node: 0, line: 'HSET profile c *; PEXPIRE profile 174000' }],
      [29, 83_292, { do: 'command', node: 0, line: 'PERSIST profile' }],
    ]),
  ],
  [
    'a daemon that says `kept` holds an overwritten TTL, whose removal only a damaged store had',
    formedScenario(42_598_290, { nodes: 3, hidden: 2, endMs: 180_000, pullsInParts: true }, [
      [15, 0, { do: 'partition', side: [1, 0], ms: 180_000 }],
      [22, 10, { do: 'restartAll', downMs: 500 }],
      [6, 6_643, { do: 'command', node: 1, line: 'ZINCRBY leaderboard *.25 c' }],
      [12, 7_078, { do: 'command', node: 0, line: 'PEXPIRE leaderboard 2000' }],
      [13, 7_128, { do: 'partition', side: [0], ms: 7_433 }],
      [14, 7_128, { do: 'command', node: 0, line: 'PERSIST leaderboard' }],
      [20, 8_552, { do: 'damage', node: 0, how: 'lose', records: 1, downMs: 3_000 }],
    ]),
  ],
  [
    'a member that expects one which the collector has forgotten holds up nothing new (E7)',
    formedScenario(
      468_878_207,
      {
        nodes: 3,
        endMs: 482_794,
        repair: { interval: 30_000 },
        expiry: { grace: 2_000, purgeInterval: 5_000, fixedPrefixes: ['sensor'] },
      },
      [
        [26, 385, { do: 'leave', node: 1 }],
        [28, 1_724, { do: 'clockJump', node: 2, ms: 1_000 }],
        [33, 2_794, { do: 'partition', side: [1, 0], ms: 480_000 }],
        [39, 3_818, { do: 'putBack', node: 2, downMs: 3_000 }],
        [25, 4_058, { do: 'command', node: 0, line: 'SET sensor * PX 2000' }],
        [32, 4_473, { do: 'forget', node: 1, by: [0] }],
      ],
    ),
  ],
  [
    'a member says `complete` right after a sleep that neither of its clocks has shown',
    formedScenario(9_807_950, { nodes: 2, endMs: 60_000 }, [
      [1, 10, { do: 'sleep', node: 0, ms: 27_809 }],
      [2, 20, { do: 'clockRate', node: 0, rate: 0, ms: 40_000 }],
      [3, 30, write(1, put(1, 0))],
    ]),
  ],
]
