/** Stories of pulls that break off or leave items out (R3, R5), in the notation of `story.ts`. */
import { SIZES } from '../../../src/core/contract/repair-sizes.ts'
import { CALM } from '../../harness/fleet-options.ts'
import type { Story } from './story.ts'

/** Node 0 has key 1. Node 1, alone, writes 240 kB and then overwrites that key. */
const OVERWRITTEN_BEHIND_BACKLOG =
  'split 2 | put 1 1 1 4 | pass 500 | only 1 | put 1 100 30 8000 | pass 50 | put 1 1 1 5 | pass 500'
/** Node 2 pulls from node 1 for 25 s of the 40 s that it needs. */
const BROKEN_PULL = 'line 2 6000 | only 1 2 | pass 25000 | only 0 2'

export const UNFINISHED_PULLS: readonly Story[] = [
  {
    name: 'a first sync that breaks off loses no key while its responder is away (R3)',
    nodes: 3,
    steps: `wipe 2 | ${OVERWRITTEN_BEHIND_BACKLOG} | pass 5000 | ${BROKEN_PULL} | pass 400000`,
  },
  {
    name: 'a large pull that breaks off loses no key when its responder never returns (R3)',
    nodes: 3,
    steps: `${OVERWRITTEN_BEHIND_BACKLOG} | ${BROKEN_PULL} | leave 1 | pass 400000`,
  },
  {
    name: 'a restart after a pull that broke off loses no key (R3)',
    nodes: 3,
    steps: `${OVERWRITTEN_BEHIND_BACKLOG} | ${BROKEN_PULL} | crash 2 | start 2 | pass 400000`,
  },
  {
    name: 'a full member that has skipped an overwrite makes no peer drop the old value (R5)',
    nodes: 3,
    steps:
      'split 2 | put 1 1 1 4 | pass 500 | only 1 | put 1 1 1 8000 | room 2 2000 | only 1 2 | pass 10000 | only 0 2 | leave 1 | room 2 0 | pass 400000',
  },
  {
    name: 'a full member without room for gaps makes no peer drop the old value after its restart (R3)',
    nodes: 3,
    world: { sizes: { ...SIZES, spareGaps: 0 } },
    steps:
      'split 2 | put 1 1 1 4 | pass 500 | only 1 | put 1 1 1 8000 | room 2 2000 | only 1 2 | pass 10000 | only 0 2 | stop 2 | room 2 0 | start 2 | pass 30000',
  },
  {
    name: 'a full member keeps an old value whose overwrite by another writer it has skipped (R3)',
    nodes: 3,
    steps:
      'split 2 | put 0 1 1 4 | pass 500 | only 1 | put 1 1 1 8000 | room 2 2000 | only 1 2 | pass 10000 | only 0 2 | pass 30000',
  },
  {
    name: 'a full member without a value takes no sibling without the other, after which a stale peer would bring the old one (R19)',
    nodes: 4,
    steps:
      'only 0 1 2 | put 0 1 1 4 | pass 500 | only 0 | put 0 1 1 8000 | put 1 1 1 5 | pass 50 | only 0 1 | pass 5000 | room 3 2000 | only 0 3 | pass 10000 | only 3 | del 3 1 1 | pass 50 | only 2 3 | pass 20000 | room 3 0 | heal | pass 100000',
  },
  {
    name: 'a full member takes no sibling without the other, whose delete would uncover the old value (R19)',
    nodes: 3,
    steps:
      'put 0 1 1 4 | pass 500 | only 0 | put 0 1 1 8000 | put 1 1 1 5 | pass 50 | only 0 1 | pass 5000 | room 2 2000 | heal | pass 10000 | session 2 | pass 100 | session 2 | room 2 0 | pass 100000',
  },
  ...deletesAfterBrokenPull(),
  ...deletesDuringCatchUp(),
  ...deletesOnThirdNode(),
  {
    name: 'a session waits on a member that has the dot of its delete, but still the key (S1)',
    nodes: 2,
    world: { logBytes: 0 },
    steps: `put 0 1 1 4 | pass 500 | split 1 | del 0 1 1 | pass 50 | put 0 2 1 4 | pass 50 | session 0 | delay 400 | heal | ${'pass 200 | session 1 | session 0 | '.repeat(30)}pass 1000`,
  },
  {
    name: 'a full member gets the deletes that make room, also when no log has them (R19)',
    nodes: 2,
    repair: { removalsMax: 3 },
    world: { logBytes: 0 },
    steps:
      'put 0 1 30 400 | pass 500 | room 1 8000 | split 1 | put 0 100 2 40000 | pass 50 | del 0 1 30 | pass 50 | heal | pass 200000',
  },
  {
    name: 'a pull in several parts that breaks off loses no key (R3)',
    nodes: 3,
    world: { sizes: { ...SIZES, actorsInline: 0, actorsPerPull: 1 }, pullsInParts: true },
    steps: `split 2 | put 0 1 1 4 | pass 500 | only 1 | put 1 100 30 8000 | pass 50 | put 1 1 1 5 | pass 500 | ${BROKEN_PULL} | pass 400000`,
  },
  {
    name: 'real deletes raise no alarm behind a full member that has no watermarks (R13)',
    nodes: 3,
    repair: { removalsMax: 3 },
    world: {
      logBytes: 0,
      sizes: { ...SIZES, actorsInline: 0, actorsPerPull: 1 },
      pullsInParts: true,
    },
    steps:
      'put 2 1 30 400 | pass 2000 | room 1 20000 | only 2 | put 2 100 2 40000 | pass 50 | del 2 1 30 | put 1 50 1 4 | put 0 51 1 4 | pass 50 | only 1 2 | pass 60000 | only 0 1 | pass 60000',
  },
  {
    name: 'real deletes raise no alarm after a first sync that began at a stale peer (R13)',
    nodes: 3,
    repair: { removalsMax: 3 },
    world: {
      logBytes: 0,
      sizes: { ...SIZES, actorsInline: 0, actorsPerPull: 1 },
      pullsInParts: true,
    },
    steps:
      'put 0 1 30 4 | pass 50 | put 0 100 30 8000 | pass 50 | put 1 50 1 4 | pass 2000 | only 0 | del 0 1 30 | wipe 2 | line 2 6000 | only 1 2 | pass 25000 | only 0 2 | line 2 1000000 | pass 60000',
  },
]

/** Node 2 gets the new value of key 1 without the dead dot of the old one, which node 0 still has. */
function deletesAfterBrokenPull(): Story[] {
  const pulled = (oldWriter: number): string =>
    `split 2 | put ${oldWriter} 1 1 4 | pass 500 | only 1 | put 1 1 1 5 | pass 50 | put 1 100 30 8000 | pass 500 | line 2 6000 | only 1 2 | pass 25000 | only 2 | session 2`
  const deleted = 'del 2 1 1 | pass 50 | session 2'
  const met = 'line 2 1000000 | only 0 2 | pass 100 | session 0 | pass 20000 | session 2'
  const stories = Object.entries({
    'of the same writer': `${pulled(1)} | ${deleted} | ${met}`,
    'of another writer': `${pulled(0)} | ${deleted} | ${met}`,
    'after a crash before the delete': `${pulled(1)} | crash 2 | start 2 | ${deleted} | ${met}`,
    'after a crash that follows it': `${pulled(1)} | ${deleted} | crash 2 | start 2 | ${met}`,
    'after an overwrite in between': `${pulled(1)} | put 2 1 1 6 | pass 50 | ${deleted} | ${met}`,
  }).map(([when, steps]) => ({
    name: `a delete after a pull that broke off covers the old value ${when} (R3)`,
    nodes: 3,
    steps,
  }))
  // The bucket of the old value's writer comes after that of the backlog.
  const inPages = {
    ...stories[1]!,
    name: 'a delete after a pull that broke off covers an old value whose writer is in a later page (R3)',
    seed: 1,
    world: { sizes: { ...SIZES, actorsInline: 0, actorsPerPull: 1 } },
  }
  return [...stories, inPages]
}

/** Node 1 pulls 240 kB from node 0 for 40 s. After `order.wait` it takes gossip out of order. */
function deletesDuringCatchUp(): Story[] {
  const behind = (missed: string): string =>
    `put 0 1 1 4 | pass 500 | split 1 | put 0 100 30 8000 | pass 50 | ${missed} | pass 50 | heal | pass 20000`
  const deleted =
    'put 0 1 1 6 | pass 6000 | session 1 | del 0 1 1 | pass 1000 | session 1 | pass 30000'
  const lost = (step: string): string => `gossip 1 | ${step} | pass 50 | gossip 0`
  const rewritten = (key: number): string =>
    [`put 0 ${key} 1 4`, `del 0 ${key} 1`, `put 0 ${key} 1 5`, `del 0 ${key} 1`].join(
      ' | pass 10 | ',
    )
  const reordered: Story = {
    name: 'gossip that is reordered during a catch-up brings no deleted value back (O12)',
    nodes: 2,
    repair: { bytesPerSecond: 6000 },
    world: { faults: { ...CALM, gossipDelay: [1, 400] } },
    steps: [
      behind('pass 0'),
      ...Array.from({ length: 60 }, (_, key) => rewritten(key + 2)),
      'pass 1000',
    ].join(' | '),
  }
  const stories = Object.entries({
    'was overwritten twice': `${behind('put 0 1 1 5')} | ${deleted}`,
    'was deleted and written again': `${behind('del 0 1 1')} | ${deleted}`,
    'was deleted, and written again after a restart': `${behind('del 0 1 1 | pass 50 | stop 0 | start 0')} | ${deleted}`,
    'is in a planned chunk, and was overwritten twice': `${behind('del 0 1 1 | pass 50 | put 0 2 1 5')} | ${lost('put 0 2 1 7')} | put 0 2 1 6 | pass 6000 | del 0 2 1 | pass 30000`,
    'is in a planned chunk, and was deleted and written again': `${behind('put 0 2 1 5')} | ${lost('del 0 2 1')} | put 0 2 1 6 | pass 6000 | del 0 2 1 | pass 30000`,
  }).map(([how, steps]) => ({
    name: `a delete during a catch-up uncovers no old value that ${how} (O12)`,
    nodes: 2,
    repair: { bytesPerSecond: 6000 },
    steps,
  }))
  const rewrittenAfterLostDelete = (key: number): string =>
    `${lost(`del 0 ${key} 1`)} | put 0 ${key} 1 6 | pass 50 | del 0 ${key} 1 | pass 50`
  const overtaking: Story = {
    name: 'gossip that overtakes the response for a hinted key brings no deleted value back (O12)',
    nodes: 2,
    repair: { bytesPerSecond: 6000 },
    steps: [
      `${behind('pass 0')} | ${lost('put 0 2 40 4')} | delay 3000 | put 0 2 40 5 | pass 100`,
      ...Array.from({ length: 40 }, (_, at) => rewrittenAfterLostDelete(at + 2)),
      'pass 5000',
    ].join(' | '),
  }
  return [...stories, reordered, overtaking]
}

/** Node 3 gets the new value of key 1 from node 2, whose pull from node 1 broke off. Node 0 has the old one. */
function deletesOnThirdNode(): Story[] {
  const relayed = (between: string): string =>
    `only 0 1 | put 1 1 1 4 | pass 500 | only 1 | put 1 1 1 5 | pass 50 | put 1 100 30 8000 | pass 500 | line 2 6000 | only 1 2 | pass 25000 | only 2 | line 2 1000000 | ${between} | only 2 3 | pass 20000 | only 3 | session 3`
  const deleted = 'del 3 1 1 | pass 50 | only 0 3 | pass 20000 | session 3'
  return Object.entries({
    'that a stale peer has': `${relayed('pass 50')} | ${deleted}`,
    'after an overwrite on the way': `${relayed('put 2 1 1 6 | pass 50')} | ${deleted}`,
    'after its crash': `${relayed('pass 50')} | crash 3 | start 3 | ${deleted}`,
  }).map(([which, steps]) => ({
    name: `a delete on a third node covers the old value ${which} (R3)`,
    nodes: 4,
    steps,
  }))
}
