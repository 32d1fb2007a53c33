/** What a peer claims because of a flipped bit deletes nothing (R15). */
import { put, remove } from '../scenario.ts'
import { blind, scenario, write } from './history.ts'
import type { Regression } from './history.ts'

export const FALSE_CLAIMS: Regression[] = [
  [
    'a peer whose corrupt context covers an overwrite does not remove the old value beside a later sibling (R15)',
    scenario(2, { nodes: 3, endMs: 20_000 }, [
      [0, 0, write(0, put(1, 4))],
      [1, 100, write(1, put(2, 4))],
      [2, 3_000, { do: 'only', online: [1, 2] }],
      [3, 3_100, { do: 'flipContext', node: 2, bit: 40, ms: 60_000 }],
      [4, 3_200, write(1, put(1, 4))],
      [5, 3_500, write(2, blind(1, 4))],
      [6, 4_000, { do: 'only', online: [0, 2] }],
    ]),
  ],
  [
    'a flipped bit in a peer’s causal context does not delete later writes (R15)',
    scenario(562, { nodes: 3, endMs: 40_000 }, [
      [18, 3_069, write(0, put(1, 0))],
      [20, 17_956, { do: 'flipContext', node: 1, bit: 33, ms: 229_789 }],
      [23, 19_666, write(0, put(2, 30))],
    ]),
  ],
  [
    'a flipped bit in a peer’s causal context does not delete a write that replicates only through anti-entropy',
    scenario(693, { nodes: 4, endMs: 40_000, faults: { linkDelay: [1, 1_000], gossipLoss: 1 } }, [
      [8, 264, write(0, put(1, 4))],
      [9, 12_636, { do: 'flipContext', node: 1, bit: 40, ms: 271_241 }],
      [30, 12_791, write(0, put(1, 4))],
    ]),
  ],
  [
    'a flipped bit in a peer’s causal context does not delete a write that arrives out of order',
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
    'a peer’s causal context that is corrupted after a digest comparison deletes no writes (R15)',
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
  [
    'set reconciliation does not delete a write that reaches the peer in the middle of the session (R15)',
    scenario(
      // Few seeds give the timing that this needs. The mutant `R15 since` shows whether it still does.
      51,
      {
        nodes: 5,
        endMs: 40_000,
        repair: { sessionsMax: 2 },
        inlineBytes: 30,
        limits: { siblings: 4, inboxBytes: 1_000 },
        faults: { linkDelay: [1, 1], gossipDelay: [1, 100], commitTime: [0, 2] },
      },
      [
        [0, 10, write(4, put(1, 400))],
        [1, 13, write(0, blind(1, 400), put(2, 4), put(1, 70_000), put(1, 30))],
        [3, 18, write(3, put(1, 4))],
        [5, 18, write(2, put(1, 17_000))],
        [6, 19, write(2, put(1, 4))],
        [7, 19, write(1, blind(2, 17_000))],
        [8, 24, write(1, put(1, 0))],
        [9, 30, write(4, put(2, 70_000))],
        [11, 39, write(4, put(1, 30))],
        [12, 46, write(3, put(1, 0))],
        [13, 48, write(4, put(1, 400))],
        [14, 57, write(1, put(1, 17_000))],
        [15, 61, write(0, put(2, 4))],
        [16, 64, { do: 'read', node: 4, key: 1 }],
        [
          17,
          64,
          write(1, put(1, 70_000), put(1, 4, 16), put(1, 400), put(1, 40), put(1, 0), put(2, 400)),
        ],
        [18, 68, write(2, put(1, 70_000))],
        [19, 73, write(0, put(2, 17_000))],
        [20, 79, write(3, remove(2))],
        [21, 88, write(4, put(1, 70_000, 16))],
        [22, 93, write(3, remove(2))],
        [23, 101, write(3, put(2, 70_000))],
        [26, 122, write(2, remove(1), put(2, 17_000), put(2, 4))],
        [27, 124, write(0, put(1, 40))],
        [28, 127, write(4, put(2, 17_000))],
        [
          29,
          129,
          write(2, put(2, 70_000), put(2, 40), put(1, 400), remove(2), put(1, 400), put(1, 40)),
        ],
        [33, 142, write(4, put(1, 400, 16))],
        [34, 142, write(3, put(1, 70_000))],
        [35, 144, write(4, put(2, 400))],
        [36, 149, write(1, put(1, 400, 16))],
        [37, 159, write(0, put(1, 400))],
      ],
    ),
  ],
]
