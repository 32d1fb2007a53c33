/** Stories of verdicts, alarms and order, in the notation of `story.ts`. */
import { SIZES } from '../../../src/core/contract/repair-sizes.ts'
import type { Story } from './story.ts'

/** Node 1 misses 30 deletes and 480 kB of puts. */
const BACKLOG =
  'put 0 1 30 4 | pass 500 | stop 1 | del 0 1 30 | pass 50 | put 0 100 60 8000 | pass 500'
const SHORT_LOGS = { repair: { removalsMax: 3 }, world: { logBytes: 0 } }

export const VERDICTS: readonly Story[] = [
  {
    name: 'a read with --max-staleness counts the time that a comparison takes',
    nodes: 2,
    steps: `gossip 1 | delay 1000 | ${'put 0 1 1 4 | pass 50 | fresh 1 2000 | pass 650 | '.repeat(40)}pass 5000`,
  },
  {
    name: 'a read with --max-staleness counts a suspend of less than a second',
    nodes: 2,
    steps:
      'pass 5000 | fresh 0 0 | pass 200 | gossip 1 | put 1 1 1 4 | pass 50 | fresh 0 500 | suspend 0 450 | pass 5000',
  },
  {
    name: 'a founder with an empty disk ends its sync only with the values that are older than the loss',
    nodes: 2,
    steps: 'put 1 1 60 8000 | pass 30000 | wipe 0 | line 0 1500 | pass 60000',
  },
  {
    name: 'a full founder stays "syncing" while members that have synced are ahead',
    nodes: 4,
    world: { isFormed: false },
    steps: 'room 0 600 | put 2 1 30 100 | pass 18000 | split 1 | pass 300000 | heal | pass 200000',
  },
  {
    name: 'pending writes are not declared lost during a sync of several minutes (O9)',
    nodes: 2,
    steps: `${BACKLOG} | line 1 1500 | start 1 | pass 60000 | stop 1 | start 1 | pass 150000 | put 0 1 1 4 | pass 50 | ask 0 wait | pass 20000`,
  },
  {
    name: 'after a long sync, a replica counts as up to date only as of the start of that sync',
    nodes: 2,
    steps: `${BACKLOG} | line 1 1500 | start 1 | pass 9000 | put 0 1 10 20000 | pass 400000`,
  },
  {
    name: 'a restart during a catch-up does not trigger the mass-deletion guard (R13)',
    nodes: 2,
    ...SHORT_LOGS,
    steps: `${BACKLOG} | line 1 15000 | start 1 | pass 20000 | stop 1 | start 1`,
  },
  {
    name: 'a catch-up that takes hours does not trigger the mass-deletion guard (R13)',
    nodes: 2,
    ...SHORT_LOGS,
    steps: `${BACKLOG} | line 1 15000 | start 1 | pass 20000 | split 1 | sleep 7200000`,
  },
  {
    name: 'the node that bootstrapped the cluster reports "syncing" throughout a long initial sync after a disk wipe',
    nodes: 2,
    steps: 'put 1 1 60 8000 | pass 2000 | wipe 0 | line 0 1500 | pass 200000',
  },
  {
    name: 'the node that bootstrapped the cluster does not report itself synced after restarting empty in a partition',
    nodes: 2,
    steps: 'split 0 | stop 0 | start 0 | put 1 1 1 4 | pass 120000',
  },
  {
    name: "a replica never acknowledges a peer's write while earlier writes are missing, even after losing its change log (O10)",
    nodes: 2,
    repair: { bytesPerSecond: 2_000, windowBytes: 1 },
    steps:
      'put 0 1 1 4 | pass 500 | split 1 | put 0 100 60 8000 | pass 50 | nologs 1 | heal | pass 8000 | put 0 2 1 4 | pass 50 | ask 0 wait | pass 5000',
  },
  {
    name: 'a read-only replica never claims to be more up to date than its partitioned upstream node (L10)',
    nodes: 2,
    readers: 1,
    steps: 'split 1 | 1: SET price 4 | pass 240000',
  },
  {
    name: 'during a partition, a member and its leaf node cannot become fully synced by syncing only with each other (L10)',
    nodes: 3,
    writers: 1,
    steps: 'split 1 | 1: SET price 4 | pass 420000',
  },
  {
    name: 'a read-only replica does not report divergence just because it has newer data than its partitioned upstream node (L8)',
    nodes: 2,
    readers: 1,
    steps: 'only 0 2 | 0: SET price 4 | pass 500 | crash 0 | heal | move 2 1 | pass 720000',
  },
  {
    name: 'a replica too full to apply a whole transaction reports that it no longer guarantees write order (O6)',
    nodes: 2,
    steps: `0: SET k 1 | pass 500 | room 1 600 | 0: SET k ${'4'.repeat(2_000)}; DEL k | pass 500`,
  },
  {
    name: 'a replica at its memory limit is not sent the same values repeatedly (R19)',
    nodes: 2,
    steps: 'room 1 4000 | put 0 1 60 8000 | pass 500',
  },
  {
    name: 'a single node that restarts without its change log still guarantees write order for new writes (O9)',
    nodes: 1,
    writers: 0,
    steps: '0: SET k 1 | pass 500 | nologs 0 | 0: SET k 4',
  },
  {
    name: 'the only full member keeps reporting itself synced while it pulls writes from a leaf node (L10)',
    nodes: 2,
    writers: 1,
    steps: 'pass 70000 | room 0 600 | put 1 1 4 20000 | pass 200000',
  },
  {
    name: 'a replicated delete is not applied before the write that it supersedes (O2)',
    nodes: 3,
    isStar: true,
    isPatient: true,
    steps:
      'put 1 1 1 4 | pass 5000 | gossip 1 | put 1 1 1 4 | pass 50 | ask 1 wait | pass 500 | gossip 0 | del 0 1 1 | pass 500',
  },
  {
    name: "peers apply a node's first write after a restart only after that node's earlier writes (O3)",
    nodes: 3,
    isStar: true,
    steps:
      'pass 5000 | gossip 1 | put 1 1 1 4 | pass 50 | stop 1 | start 1 | pass 3000 | gossip 0 | put 1 2 1 4 | pass 500',
  },
  {
    name: "peers stop waiting for a node's unreplicated writes once that node has left the cluster for good (O9)",
    nodes: 2,
    steps: 'line 0 1500 | put 1 1 60 20000 | pass 40000 | leave 1',
  },
  {
    name: 'deletes during an initial sync do not trigger the mass-deletion guard (R13)',
    nodes: 2,
    ...SHORT_LOGS,
    world: { logBytes: 0, joiners: 1 },
    steps:
      'put 0 1 30 4 | pass 50 | put 0 100 60 8000 | pass 500 | line 1 15000 | start 1 | pass 10000 | split 1 | del 0 1 30 | pass 50 | put 0 200 1 4 | pass 500',
  },
  {
    name: 'an anti-entropy pull that is applied atomically does not omit a key overwritten during the transfer (O4)',
    nodes: 2,
    isPatient: true,
    steps:
      'gossip 1 | line 1 40000 | put 0 1 60 8000 | pass 50 | ask 0 wait | pass 2000 | put 0 60 1 4 | pass 20000',
  },
  {
    name: 'set reconciliation does not copy only some keys of a concurrent multi-key write (O7)',
    nodes: 2,
    isPatient: true,
    steps: `gossip 1 | delay 100 | put 0 1 4 4 | pass 50 | ask 1 converged | ${'put 0 1 4 4 | pass 30 | '.repeat(40)}pass 500`,
  },
  {
    name: 'an expired hash does not reappear on a read-only replica when anti-entropy removes the TTL before the fields (L6, L7)',
    nodes: 2,
    readers: 1,
    world: { logBytes: 0, sizes: { ...SIZES, candidates: 1 } },
    steps:
      '0: HSET k a 1 | pass 500 | split 1 | 0: PEXPIRE k 9000 | pass 100 | 1: HSET k b 4 | pass 100 | heal | ask 1 wait | pass 5000 | ask 0 readers converged | pass 500 | move 2 - | pass 90000 | put 0 1 1 4 | pass 50 | stop 0 | start 0 | pass 5000 | move 2 0 | pass 5000',
  },
  {
    name: 'a replica keeps the old value if it has no memory for the new one (R5)',
    nodes: 2,
    steps: 'put 0 1 1 4 | pass 500 | room 1 600 | put 0 1 1 20000 | pass 500',
  },
  {
    name: 'a full member does not report the removal of a value whose replacement it has skipped (R5)',
    nodes: 3,
    writers: 1,
    steps:
      'move 2 0 | room 1 100 | pass 2000 | put 0 1 1 4 | pass 5000 | move 2 - | put 0 1 1 4 | pass 5000 | move 2 1 | pass 1000',
  },
  {
    name: 'others do not delete again and again the TTL of a value that a full member cannot replace (E11)',
    nodes: 3,
    repair: { interval: 5_000 },
    steps: `split 2 | pass 100 | 2: HSET k a 1 | pass 100 | 2: PEXPIRE k 9000000 | 1: HSET k b 1 | pass 500 | heal | pass 20000 | room 2 600 | pass 100 | 1: HSET k a ${'1'.repeat(60)} | pass 500`,
  },
  {
    name: 'the only member of a named map returns to order after a start without its logs (O9)',
    nodes: 1,
    writers: 0,
    steps: 'put 0 1 1 4 | pass 50 | nologs 0',
  },
  {
    name: "a node too full to store a key does not endlessly garbage-collect and refetch the key's TTL metadata (E11)",
    nodes: 2,
    repair: { interval: 5_000 },
    steps: 'put 0 1 2 4000 | pass 500 | room 0 600 | 1: HSET k a 1; PEXPIRE k 9000000 | pass 500',
  },
  {
    name: 'anti-entropy replicates a delete even if the sender has a fast clock and considers the key expired (O9)',
    nodes: 2,
    world: { logBytes: 0 },
    steps:
      '0: SET k 1 PX 600000 | pass 500 | split 0 | 0: DEL k | pass 50 | put 0 1 1 4 | pass 50 | stop 0 | clock 0 86400000 | start 0 | heal | pass 20000',
  },
  {
    name: "a leaf node's fast clock deletes no live keys upstream, even if the clock is still fast on reconnect (E19)",
    nodes: 2,
    writers: 1,
    steps:
      '1: SET k 1 PX 7200000 | pass 500 | split 1 | crash 1 | clock 1 86400000 | start 1 | room 1 100 | 1: SET other 1 | pass 6000 | heal | pass 60000 | clock 1 0 | room 1 0 | expect k 1',
  },
  {
    name: "a leaf node's fast clock deletes no live keys upstream, even if the clock is corrected before reconnecting (E19)",
    nodes: 2,
    writers: 1,
    steps:
      '1: SET sensor 1 PX 3600000 | pass 500 | split 1 | crash 1 | clock 1 86400000 | start 1 | room 1 400 | 1: SET other 1 | pass 6000 | crash 1 | clock 1 0 | room 1 0 | start 1 | heal | expect other 1 | expect sensor 1',
  },
  {
    name: 'a member with a slow clock keeps order while it holds an expired value that a full one has evicted (R12)',
    nodes: 3,
    expiry: { grace: 61_000 },
    world: { logBytes: 0 },
    steps:
      'clock 1 -3000000 | 0: SET sensor 1 PX 2000 | pass 500 | room 2 400 | pass 5000 | split 1 | gossip 1 | put 2 1 1 4 | pass 40000 | only 0 1 | pass 5000',
  },
]
