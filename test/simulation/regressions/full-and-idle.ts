/** Stories of fleets that must come to rest beside a full member, in the notation of `story.ts`. */
import { SIZES } from '../../../src/core/contract/repair-sizes.ts'
import type { Story } from './story.ts'

export const FULL_AND_IDLE: readonly Story[] = [
  {
    name: 'an unverified replica does not repeat a pull from a full peer that brings no watermarks (R19)',
    nodes: 2,
    repair: { interval: 5_000 },
    world: { sizes: { ...SIZES, actorsInline: 1, actorsPerPull: 1 }, pullsInParts: true },
    steps: [
      'put 0 1 1 4 | pass 500 | room 0 600',
      ...[2, 3, 4, 5].map((key) => `put 1 ${key} 1 20000 | pass 500 | nologs 1 | pass 5000`),
    ].join(' | '),
  },
  {
    name: 'an unverified replica does not list all its actors to a full peer with each comparison (O9)',
    nodes: 2,
    repair: { interval: 5_000 },
    world: { closedActors: 600 },
    steps: 'put 1 1 5 8000 | pass 500 | room 0 600 | wipe 0 | nologs 1 | pass 10000',
  },
  {
    name: 'a full member does not remain the collector of garbage that it has skipped (E6)',
    nodes: 3,
    writers: 1,
    repair: { interval: 5_000 },
    expiry: { purgeInterval: 10_000 },
    steps: [
      '1: RPUSH feed # | pass 500 | room 0 30000 | put 1 1 12 8000 | pass 500',
      `0: PEXPIRE feed 5000 | pass 500 | 1: RPUSH feed ${'# '.repeat(60)}| pass 1000`,
    ].join(' | '),
  },
  {
    name: 'a full collector with a fast clock keeps the expiry record of values that it has skipped (E6)',
    nodes: 3,
    expiry: { purgeInterval: 2_000 },
    steps: [
      'put 1 1 3 8000 | pass 500 | room 0 600 | 1: HSET k a * | pass 500 | 1: PEXPIRE k 500000',
      'pass 1000 | split 2 | clock 0 86400000 | pass 30000 | 2: PEXPIRE k 200000 | heal | pass 5000',
    ].join(' | '),
  },
]
