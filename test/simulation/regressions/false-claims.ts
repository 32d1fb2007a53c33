/** What a peer claims because of a flipped bit deletes nothing (R15). */
import { put } from '../scenario.ts'
import { blind, scenario, write } from './history.ts'
import type { Regression } from './history.ts'

export const FALSE_CLAIMS: Regression[] = [
  [
    'a flipped bit in a peer’s context does not delete what its actor writes afterwards (R15)',
    scenario(562, { nodes: 3, endMs: 40_000 }, [
      [18, 3_069, write(0, put(1, 0))],
      [20, 17_956, { do: 'flipContext', node: 1, bit: 33, ms: 229_789 }],
      [23, 19_666, write(0, put(2, 30))],
    ]),
  ],
  [
    'nor when the actor’s daemon has reported its write by then',
    scenario(693, { nodes: 4, endMs: 40_000, faults: { linkDelay: [1, 1_000], gossipLoss: 1 } }, [
      [8, 264, write(0, put(1, 4))],
      [9, 12_636, { do: 'flipContext', node: 1, bit: 40, ms: 271_241 }],
      [30, 12_791, write(0, put(1, 4))],
    ]),
  ],
  [
    'nor a write in the gap before another that arrived meanwhile',
    scenario(
      2139,
      {
        nodes: 5,
        endMs: 2_000,
        faults: { linkDelay: [1, 60], gossipDelay: [1, 100], commitTime: [0, 10] },
      },
      [
        [0, 1, write(0, put(4, 40), put(2, 17_000))],
        [3, 4, write(0, put(5, 70_000))],
        [5, 7, write(1, put(1, 40), put(6, 0), put(2, 70_000), put(6, 400), put(5, 70_000))],
        [16, 14, { do: 'read', node: 4, key: 2 }],
        [19, 15, write(0, put(2, 400))],
        [28, 21, write(0, put(2, 17_000))],
        [30, 24, write(0, put(2, 40, 16))],
        [41, 84, { do: 'flipContext', node: 4, bit: 25, ms: 29_557 }],
      ],
    ),
  ],
  [
    'false claims of a peer after a comparison do not delete what the actor writes (R15)',
    scenario(
      609_640,
      {
        nodes: 3,
        endMs: 10_000,
        faults: {
          linkDelay: [1, 5],
          gossipDelay: [1, 100],
          gossipDuplicate: 0.1,
          commitTime: [0, 10],
        },
        repair: { sessionsMax: 1, bytesPerSecond: 20_000, removalHold: 5_000 },
        inlineBytes: 30,
      },
      [
        [0, 85, write(1, put(2, 15_000))],
        [1, 180, write(2, blind(2, 15_000))],
        [2, 247, write(1, blind(2, 15_000))],
        [3, 263, write(2, put(1, 33_000))],
        [5, 354, write(2, blind(1, 70_000))],
        [7, 364, write(0, blind(2, 40))],
        [
          8,
          391,
          write(
            0,
            put(2, 40),
            blind(2, 70_000),
            put(1, 33_000),
            blind(2, 15_000),
            blind(2, 4),
            put(1, 40),
          ),
        ],
        [13, 554, write(1, blind(1, 70_000))],
        [18, 768, write(0, put(2, 15_000))],
        [19, 805, { do: 'flipContext', node: 1, bit: 50, ms: 298_279 }],
      ],
    ),
  ],
]
