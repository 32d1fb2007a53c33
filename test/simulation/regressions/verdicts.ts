/** Stories of verdicts, alarms and order, in the notation of `story.ts`. */
import { SIZES } from '../../../src/core/anti-entropy/sizes.ts'
import type { Story } from './story.ts'

/** Node 1 misses 30 deletes and 480 kB of puts. */
const BACKLOG =
  'put 0 1 30 4 | pass 500 | stop 1 | del 0 1 30 | pass 50 | put 0 100 60 8000 | pass 500'
const SHORT_LOGS = { repair: { removalsMax: 3 }, world: { logBytes: 0 } }

export const VERDICTS: readonly Story[] = [
  {
    name: 'a pull of several minutes writes nothing off (O9)',
    nodes: 2,
    steps: `${BACKLOG} | line 1 1500 | start 1 | pass 60000 | stop 1 | start 1 | pass 150000 | put 0 1 1 4 | pass 50 | ask 0 wait | pass 20000`,
  },
  {
    name: 'a long pull makes a replica complete as of its start',
    nodes: 2,
    steps: `${BACKLOG} | line 1 1500 | start 1 | pass 9000 | put 0 1 10 20000 | pass 400000`,
  },
  {
    name: 'a restart during a catch-up holds back no deletes (R13)',
    nodes: 2,
    ...SHORT_LOGS,
    steps: `${BACKLOG} | line 1 15000 | start 1 | pass 20000 | stop 1 | start 1`,
  },
  {
    name: 'a catch-up that takes hours holds back no deletes (R13)',
    nodes: 2,
    ...SHORT_LOGS,
    steps: `${BACKLOG} | line 1 15000 | start 1 | pass 20000 | split 1 | sleep 7200000`,
  },
  {
    name: 'a founder with an empty disk stays syncing during a long first sync',
    nodes: 2,
    steps: 'put 1 1 60 8000 | pass 2000 | wipe 0 | line 0 1500 | pass 200000',
  },
  {
    name: 'a founder that restarts empty in a partition is not complete',
    nodes: 2,
    steps: 'split 0 | stop 0 | start 0 | put 1 1 1 4 | pass 120000',
  },
  {
    name: 'an unverified replica confirms no write without the earlier ones (O10)',
    nodes: 2,
    repair: { bytesPerSecond: 2_000, windowBytes: 1 },
    steps:
      'put 0 1 1 4 | pass 500 | split 1 | put 0 100 60 8000 | pass 50 | nologs 1 | heal | pass 8000 | put 0 2 1 4 | pass 50 | ask 0 wait | pass 5000',
  },
  {
    name: 'a reader is no more complete than its partitioned member (L10)',
    nodes: 2,
    readers: 1,
    steps: 'split 1 | 1: SET price 4 | pass 240000',
  },
  {
    name: 'a partitioned member and its writing leaf do not confirm each other (L10)',
    nodes: 3,
    writers: 1,
    steps: 'split 1 | 1: SET price 4 | pass 420000',
  },
  {
    name: 'a reader that is ahead of a partitioned member has not diverged (L8)',
    nodes: 2,
    readers: 1,
    steps: 'only 0 2 | 0: SET price 4 | pass 500 | crash 0 | heal | move 2 1 | pass 720000',
  },
  {
    name: 'a full replica that skips a put which its write deletes again is out of order (O6)',
    nodes: 2,
    steps: `0: SET k 1 | pass 500 | room 1 600 | 0: SET k ${'4'.repeat(2_000)}; DEL k | pass 500`,
  },
  {
    name: 'a full replica is not sent the same values again (R19)',
    nodes: 2,
    steps: 'room 1 4000 | put 0 1 60 8000 | pass 500',
  },
  {
    name: 'a write in the commit that verifies a lone replica is in order (O9)',
    nodes: 1,
    writers: 0,
    steps: '0: SET k 1 | pass 500 | nologs 0 | 0: SET k 4',
  },
  {
    name: 'the only member of a map stays complete while it pulls from its leaf (L10)',
    nodes: 2,
    writers: 1,
    steps: 'pass 70000 | room 0 600 | put 1 1 4 20000 | pass 200000',
  },
  {
    name: 'a delete waits for the write that it supersedes (O2)',
    nodes: 3,
    isStar: true,
    isPatient: true,
    steps:
      'put 1 1 1 4 | pass 5000 | gossip 1 | put 1 1 1 4 | pass 50 | ask 1 wait | pass 500 | gossip 0 | del 0 1 1 | pass 500',
  },
  {
    name: 'the first write of a run waits for the run before (O3)',
    nodes: 3,
    isStar: true,
    steps:
      'pass 5000 | gossip 1 | put 1 1 1 4 | pass 50 | stop 1 | start 1 | pass 3000 | gossip 0 | put 1 2 1 4 | pass 500',
  },
  {
    name: 'a write that is lost with its disk is written off after the removal of its daemon (O9)',
    nodes: 2,
    steps: 'line 0 1500 | put 1 1 60 20000 | pass 40000 | leave 1',
  },
  {
    name: 'deletes during a first sync are not held back (R13)',
    nodes: 2,
    ...SHORT_LOGS,
    world: { logBytes: 0, joiners: 1 },
    steps:
      'put 0 1 30 4 | pass 50 | put 0 100 60 8000 | pass 500 | line 1 15000 | start 1 | pass 10000 | split 1 | del 0 1 30 | pass 50 | put 0 200 1 4 | pass 500',
  },
  {
    name: 'an atomic pull has no hole where a key is overwritten meanwhile (O4)',
    nodes: 2,
    isPatient: true,
    steps:
      'gossip 1 | line 1 40000 | put 0 1 60 8000 | pass 50 | ask 0 wait | pass 2000 | put 0 60 1 4 | pass 20000',
  },
  {
    name: 'a search during writes takes no single keys of later ones (O7)',
    nodes: 2,
    isPatient: true,
    steps: `gossip 1 | delay 100 | put 0 1 4 4 | pass 50 | ask 1 converged | ${'put 0 1 4 4 | pass 30 | '.repeat(40)}pass 500`,
  },
  {
    name: 'a reader keeps the record that a search removes before its values (L6, L7)',
    nodes: 2,
    readers: 1,
    world: { logBytes: 0, sizes: { ...SIZES, candidates: 1 } },
    steps:
      '0: HSET k a 1 | pass 500 | split 1 | 0: PEXPIRE k 9000 | pass 100 | 1: HSET k b 4 | pass 100 | heal | ask 1 wait | pass 5000 | ask 0 readers converged | pass 500 | move 2 - | pass 90000 | put 0 1 1 4 | pass 50 | stop 0 | start 0 | pass 5000 | move 2 0 | pass 5000',
  },
  {
    name: 'a full replica keeps the value whose successor it skips (R5)',
    nodes: 2,
    steps: 'put 0 1 1 4 | pass 500 | room 1 600 | put 0 1 1 20000 | pass 500',
  },
  {
    name: 'a full collector does not delete again and again the record of a skipped value (E11)',
    nodes: 2,
    repair: { interval: 5_000 },
    steps: 'put 0 1 2 4000 | pass 500 | room 0 600 | 1: HSET k a 1; PEXPIRE k 9000000 | pass 500',
  },
  {
    name: 'a proof includes what has expired only by the fast clock of the peer (O9)',
    nodes: 2,
    isOld: true,
    world: { logBytes: 0 },
    steps:
      '0: SET k 1 PX 600000 | pass 500 | split 0 | 0: DEL k | pass 50 | put 0 1 1 4 | pass 50 | stop 0 | clock 0 86400000 | start 0 | heal | pass 20000',
  },
  {
    name: 'a leaf that stays full and fast deletes nothing on its hub (E19)',
    nodes: 2,
    writers: 1,
    steps:
      '1: SET k 1 PX 7200000 | pass 500 | split 1 | crash 1 | clock 1 86400000 | start 1 | room 1 100 | 1: SET other 1 | pass 6000 | heal | pass 60000 | clock 1 0 | room 1 0 | expect k 1',
  },
  {
    name: 'a full leaf with a fast clock deletes nothing on its hub (E19)',
    nodes: 2,
    writers: 1,
    steps:
      '1: SET sensor 1 PX 3600000 | pass 500 | split 1 | crash 1 | clock 1 86400000 | start 1 | room 1 400 | 1: SET other 1 | pass 6000 | crash 1 | clock 1 0 | room 1 0 | start 1 | heal | expect other 1 | expect sensor 1',
  },
]
