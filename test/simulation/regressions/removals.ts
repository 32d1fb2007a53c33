/** A pull removes only what is known to be replaced or deleted (R5). */
import { put, puts, remove } from '../scenario.ts'
import { blind, scenario, write } from './history.ts'
import type { Regression } from './history.ts'

export const REMOVALS: Regression[] = [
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
]
