/** A data directory that was put back writes with dots that others have (R14). */
import { put, remove } from '../scenario.ts'
import { scenario, write } from './history.ts'
import type { Regression } from './history.ts'

export const ONE_DOT: Regression[] = [
  [
    'a rolled-back node detects that it reused a dot, even if the value first written with that dot has expired (R14)',
    scenario(5125, { nodes: 3, endMs: 120_000 }, [
      [2, 1, write(2, { op: 'put', key: 1, bytes: 4, ttl: 4_951 })],
      [6, 45_651, { do: 'putBack', node: 2, downMs: 1 }],
    ]),
  ],
  [
    'when a rolled-back node reuses a dot, the expiry of one value does not remove the other value with that dot (R14)',
    scenario(
      754_533,
      {
        nodes: 2,
        endMs: 240_000,
        workload: 'leases',
        faults: { linkReset: 0.2, gossipDelay: [1, 20], commitTime: [0, 5] },
      },
      [
        [3, 2, write(0, { ...put(2, 4), ttl: 32_539 })],
        [5, 34_793, { do: 'putBack', node: 0, downMs: 500 }],
      ],
    ),
  ],
  [
    'nodes in a ring do not endlessly exchange and remove two values that share a dot (R14)',
    scenario(
      600_666,
      {
        nodes: 9,
        topology: 'ring',
        endMs: 2_000,
        workload: 'imports',
        faults: { linkDelay: [1, 1_000], commitTime: [0, 500], commitFailure: 0.2 },
        repair: { interval: 2_000, pullDelay: 5_000, removalHold: 60_000 },
      },
      [
        [7, 37, write(2, put(30, 4))],
        [10, 43, write(8, put(35, 0, 8))],
        [18, 744, { do: 'putBack', node: 8, downMs: 500 }],
        [20, 1_269, { do: 'putBack', node: 2, downMs: 1 }],
      ],
    ),
  ],
  [
    'an overwritten value reappears only if a rolled-back node reused a dot, and the reuse raises an alarm (R14)',
    scenario(
      13_044_197,
      {
        nodes: 3,
        endMs: 2_000,
        workload: 'large values',
        faults: { linkDelay: [1, 5], gossipDelay: [1, 20], commitTime: [0, 5] },
        inlineBytes: 30,
      },
      [
        [1, 134, write(2, put(4, 30))],
        [7, 985, { do: 'read', node: 1, key: 4 }],
        [9, 1_043, write(2, remove(6), put(5, 17_000), put(4, 30), put(2, 400))],
        [13, 1_245, write(0, put(4, 30, 7))],
        [15, 1_335, { do: 'putBack', node: 2, downMs: 500 }],
      ],
    ),
  ],
  [
    'a node detects that two values share one dot, even if the value that won the conflict was already removed (R14)',
    scenario(
      21_040_504,
      {
        nodes: 4,
        joiners: 1,
        endMs: 120_000,
        topology: 'star',
        workload: 'large values',
        faults: { linkDelay: [1, 5], gossipDelay: [1, 20], commitTime: [0, 5] },
        repair: { interval: 2_000, removalHold: 30_000 },
        inlineBytes: 300,
      },
      [
        [27, 49_050, write(0, put(4, 17_000))],
        [30, 60_658, { do: 'putBack', node: 2, downMs: 1 }],
        [31, 71_497, { do: 'putBack', node: 0, downMs: 500 }],
        [33, 88_018, { do: 'diskFull', node: 1, ms: 58_979 }],
        [37, 109_209, write(2, put(1, 400))],
      ],
    ),
  ],
]
