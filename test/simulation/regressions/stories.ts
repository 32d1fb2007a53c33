/** Histories that are written by hand or were found, each for one rule. The oracle judges them like drawn ones. */
import { DAY_MS } from '../scenario.ts'
import type { Story } from './story.ts'

/** A key that expires and is collected, so that all members have been in one round. */
const ROUND = '0: SET warm * PX 1000 | pass 40000'

const EXTENDED_BY_1 = '0: SET k 1 PX 5000 | pass 500 | split 1 | 1: PERSIST k'

/** They expire one after the other, so that one does while a round runs. */
const LEASES = Array.from('abcdefghijkl')

export const STORIES: readonly Story[] = [
  {
    name: 'DEL wins over a concurrent PEXPIRE',
    nodes: 2,
    steps:
      '0: SET k * PX 60000 | pass 500 | 0: DEL k | 1: PEXPIRE k 60000 | pass 500 | expect k nil',
  },
  {
    name: 'a counter keeps its TTL when DEL is concurrent with INCRBY',
    nodes: 2,
    steps:
      '0: INCRBY k 1; PEXPIRE k 20000 | pass 500 | 0: DEL k | 1: INCRBY k 4 | pass 500 | expect k 4 | pass 20000 | expect k nil',
  },
  {
    name: 'increments overwritten by SET do not reappear when the SET value has expired on its side',
    nodes: 2,
    steps:
      '1: INCRBY k 1 | pass 500 | split 0 | 0: SET k 16 PX 2000 | 1: INCRBY k 4 | pass 2500 | heal | pass 60000 | expect k 4',
  },
  {
    name: 'one of two partitioned nodes does not garbage-collect a key whose TTL the other extended',
    nodes: 2,
    steps: `${ROUND} | 0: SET k 1 PX 5000 | pass 500 | split 0 | 1: PERSIST k | pass 120000 | heal | expect k 1`,
  },
  {
    name: 'a minority partition does not garbage-collect a key whose TTL the majority extended',
    nodes: 5,
    steps: `${ROUND} | 0: SET k 1 PX 5000 | pass 500 | split 0 1 | 2: PERSIST k | pass 120000 | heal | expect k 1`,
  },
  {
    name: 'a PERSIST on a partitioned node survives if the partition heals soon',
    nodes: 3,
    steps: `${ROUND} | 0: SET k 1 PX 5000 | pass 500 | split 2 | 2: PERSIST k | sleep ${DAY_MS - 3_600_000} | pass 60000 | heal | expect k 1`,
  },
  {
    name: 'a PERSIST on a partitioned node survives a partition of a year',
    nodes: 3,
    steps: `${ROUND} | 0: SET k 1 PX 5000 | pass 500 | split 2 | 2: PERSIST k | sleep ${365 * DAY_MS} | pass 60000 | heal | expect k 1`,
  },
  {
    name: 'garbage collection of a key waits for an offline node that received the key during a brief reconnect',
    nodes: 3,
    steps: `split 2 | ${ROUND} | 0: SET k 1 PX 9000 | pass 100 | heal | pass 2500 | split 2 | 2: PERSIST k | pass 60000 | heal | expect k 1`,
  },
  {
    name: 'a node with a fast clock deletes no unexpired key in a fleet of three',
    nodes: 3,
    steps: `0: SET k 1 PX 600000 | pass 500 | clock 0 3600000 | pass 60000 | clock 0 0 | expect k 1`,
  },
  {
    name: 'a node with a fast clock deletes no unexpired key in a fleet of two',
    nodes: 2,
    steps: `0: SET k 1 PX 600000 | pass 500 | clock 0 3600000 | pass 60000 | clock 0 0 | expect k 1`,
  },
  {
    name: 'a reset holds again once a clock that was past its tombstone has been set',
    nodes: 3,
    steps:
      '1: INCRBY k * | pass 500 | split 1 | 1: INCRBY k * | 0: DEL k | clock 1 3110400000 | pass 500 | heal | pass 20000 | 1: INCRBY k * | pass 500 | clock 1 0 | pass 20000 | expect k 20',
  },
  {
    name: 'a single node does not delete keys right after its clock jumps forward',
    nodes: 1,
    steps: `0: SET k 1 PX 600000 | pass 500 | clock 0 3600000 | pass 60000 | clock 0 0 | expect k 1`,
  },
  ...['SADD k c', 'HSET k c 1', 'INCRBY k 1', 'SET k 1 KEEPTTL'].map((command): Story => ({
    name: `${command} does not inherit the TTL of a set that concurrent removals have emptied`,
    nodes: 2,
    steps: `0: SADD k a; SADD k b; PEXPIRE k 60000 | pass 500 | 0: SREM k a | 1: SREM k b | pass 500 | 0: ${command} | pass 500`,
  })),
  {
    name: 'a counter incremented by 2^30 reads back exactly that value',
    nodes: 1,
    steps: '0: INCRBY k 1073741824 | pass 100 | expect k 1073741824',
  },
  {
    name: 'the last member garbage-collects keys that expired before its restart, once the other members are forgotten',
    nodes: 2,
    steps: '0: SET k 1 PX 1000 | pass 100 | leave 1 | crash 0 | start 0 | forget 1',
  },
  {
    name: 'DEL of a counter removes both expired and live increments, but not a concurrent increment',
    nodes: 2,
    steps:
      'split 0 | 0: INCRBY k 1; PEXPIRE k 20000 | 1: INCRBY k 4; PEXPIRE k 60000 | pass 100 | heal | expect k 5 | split 0 | 0: INCRBY k 16 | pass 21000 | 1: DEL k | pass 100 | heal | expect k 16',
  },
  {
    name: 'PERSIST of one side keeps the whole counter that two nodes created concurrently',
    nodes: 3,
    steps:
      '0: INCRBY k 1; PEXPIRE k 20000 | split 1 | 1: INCRBY k 4; PEXPIRE k 60000 | pass 100 | split 2 | 2: PERSIST k | pass 100 | crash 2 | heal | expect k 5 | 0: INCRBY k 16 | pass 100 | start 2 | pass 70000 | expect k 21',
  },
  {
    name: 'after a system suspend, two nodes still garbage-collect expired keys without the absent third node',
    seed: 3374,
    nodes: 3,
    isStar: true,
    steps: '0: SET k 1 PX 1000 | leave 1 | sleep 3600000',
  },
  {
    name: 'a full map garbage-collects expired keys instead of rejecting a write',
    nodes: 3,
    steps:
      '0: SET a 1 PX 1000; SET b 1 PX 1000; SET c 1 PX 1000; SET d 1 PX 1000 | pass 1100 | memory 1000 | 0: SET k 1 | pass 6000 | expect k 1',
  },
  {
    name: 'watchers are notified when a key falls back to an older TTL and expires',
    seed: 301,
    nodes: 3,
    steps:
      '0: SADD k c; PEXPIRE k 5000 | gossip 0.3 | pass 2776 | 0: SADD k a; PEXPIRE k 6000 | pass 21 | 0: SADD k b; PEXPIRE k 1000',
  },
  {
    name: 'SET replaces a value that has expired locally but whose TTL another node extended',
    nodes: 2,
    steps:
      '0: SET k 1 PX 2000 | pass 500 | split 0 | 1: PERSIST k | pass 3000 | 0: SET k 4 PX 30000 | heal | expect k 4 | pass 31000 | expect k nil',
  },
  {
    name: 'DEL removes increments that have expired locally but whose TTL another node extended',
    nodes: 2,
    steps:
      '1: INCRBY k 1; PEXPIRE k 2000 | pass 500 | split 0 | 1: PERSIST k; INCRBY k 4 | pass 3000 | 0: DEL k | pass 100 | heal | expect k 4',
  },
  {
    name: 'a node that missed a shortened TTL cannot revive the garbage-collected key with PEXPIRE',
    nodes: 3,
    isStar: true,
    steps:
      '0: SET k 1 | pass 500 | gossip 1 | 1: PEXPIRE k 1000 | pass 10000 | 2: PEXPIRE k 600000 | pass 20000',
  },
  {
    name: 'a field of an expired hash does not reappear when the member that wrote it reconnects',
    nodes: 3,
    steps:
      '0: HSET k a 1 | pass 500 | gossip 1 | 2: HSET k b 4 | pass 10 | gossip 0 | 0: PEXPIRE k 2000 | pass 50 | split 2 | pass 60000 | heal | expect k nil',
  },
  {
    name: 'PEXPIRE on a string does not expire the value of a concurrent SET',
    nodes: 2,
    steps: '0: SET k 1 | pass 500 | 0: PEXPIRE k 5000 | 1: SET k 4 | pass 6000 | expect k 4',
  },
  {
    name: 'a counter keeps its TTL when the daemon rewrites it after a restart',
    nodes: 2,
    steps:
      'crash 0 | start 0 | 0: INCRBY k 1; PEXPIRE k 200000 | pass 190000 | expect k 1 | pass 10000 | expect k nil',
  },
  {
    name: 'garbage collection keeps the TTL of a just-deleted hash, because a concurrent HSET may still need that TTL',
    nodes: 2,
    steps:
      '0: HSET k a 1; PEXPIRE k 600000 | pass 500 | gossip 1 | delay 1500 | 0: SET early 1 PX 100 | pass 20000 | 0: PEXPIRE k 60000; DEL k | pass 10 | 1: HSET k b 4 | pass 20000',
  },
  {
    name: 'an expired key is garbage-collected although members are only briefly online, one at a time',
    nodes: 4,
    isStar: true,
    steps:
      '0: SET k 1 PX 3000 | pass 500 | only 0 | pass 30000 | only 0 1 | pass 4000 | only 0 | pass 11000 | only 0 2 | pass 4000 | only 0 | pass 11000 | only 0 3 | pass 4000 | freed 0',
  },
  {
    name: 'an expired key is freed even if the nodes connect one at a time',
    nodes: 5,
    steps:
      '0: SET k 1 PX 3000 | pass 500 | only 0 | pass 30000 | only 0 1 | pass 15000 | only 0 2 | pass 15000 | only 0 3 | pass 15000 | only 0 4 | pass 15000 | freed 0',
  },
  {
    name: "a node's vote for garbage collection applies only to keys that the node knows to be expired",
    nodes: 3,
    steps:
      '0: SET k 1 PX 600000; SET warm 1 PX 1000 | pass 500 | only 0 | 1: PEXPIRE k 2000 | pass 15000 | only 0 2 | pass 5000 | only 0 | pass 15000 | only 0 1 | pass 5000 | 2: PERSIST k | pass 100 | heal | expect k 1',
  },
  {
    name: "a node's vote for garbage collection applies only to keys that expired before the vote",
    nodes: 3,
    steps:
      '0: SET k 1 PX 40000; SET warm 1 PX 1000 | pass 500 | only 0 | pass 15000 | only 0 2 | pass 5000 | only 0 | 2: PERSIST k | pass 30000 | only 0 1 | pass 5000 | heal | expect k 1',
  },
  {
    name: 'a member with a fast clock cannot agree to garbage collection of unexpired keys',
    nodes: 3,
    steps:
      '0: SET k 1 PX 60000; SET warm 1 PX 1000 | pass 500 | clock 2 3600000 | only 0 | pass 15000 | only 0 2 | pass 5000 | only 0 | clock 2 0 | 2: PERSIST k | pass 60000 | only 0 1 | pass 5000 | heal | expect k 1',
  },
  {
    name: 'garbage collection waits for an offline node as long as any other node still lists it as a member',
    nodes: 3,
    steps: `${EXTENDED_BY_1} | pass 3000 | ignore 1 0 | pass 60000 | heal | expect k 1`,
  },
  {
    name: 'a PERSIST that a leaving node replicates to one peer survives, even if that peer already considered the key expired',
    nodes: 3,
    steps: `${EXTENDED_BY_1} | only 0 | pass 15000 | only 0 2 | pass 5000 | only 1 2 | pass 5000 | leave 1 | pass 3000 | forget 1 | pass 60000 | heal | expect k 1`,
  },
  {
    name: 'a PERSIST lost to garbage collection is reported when its writer rejoins after being forgotten',
    nodes: 3,
    steps: `${EXTENDED_BY_1} | pass 3000 | ignore 1 0 2 | pass 60000 | heal | expect k nil`,
  },
  {
    name: 'a PERSIST survives if its writer has left the cluster, and only an absent node has it',
    nodes: 5,
    steps:
      '0: SET k 1 PX 5000 | pass 500 | split 3 4 | 4: PERSIST k | pass 500 | leave 4 | pass 60000 | heal | expect k 1',
  },
  {
    name: 'a PERSIST of a forgotten node is reported as lost, even after the other nodes restart',
    nodes: 3,
    steps: `${EXTENDED_BY_1} | pass 6000 | ignore 1 0 2 | pass 60000 | crash 0 | crash 2 | start 0 | start 2 | heal | expect k nil`,
  },
  {
    name: 'a PERSIST of a forgotten peer is reported as lost when the delete arrives by gossip',
    seed: 6,
    nodes: 2,
    steps: `${EXTENDED_BY_1} | pass 6000 | crash 0 | start 0 | ignore 1 0 | delay 3000 | pass 9000 | heal | pass 20000`,
  },
  {
    name: 'a partitioned node that is full does not evict an expired key',
    nodes: 2,
    steps: `${EXTENDED_BY_1} | pass 6000 | crash 0 | start 0 | room 0 800 | 0: SET other 1 | pass 6000 | room 0 0 | heal | expect k 1`,
  },
  {
    name: 'a daemon at its memory limit does not evict an expired key that another daemon created',
    nodes: 2,
    steps:
      '1: SET k 1 PX 5000 | pass 500 | split 1 | 1: PERSIST k | pass 6000 | room 0 800 | 0: SET other 1 | pass 6000 | room 0 0 | heal | expect k 1',
  },
  {
    name: 'a daemon at its memory limit accepts DEL of a counter',
    nodes: 1,
    steps: '0: INCRBY k 1 | pass 100 | memory 1 | 0: DEL k | pass 100 | expect k nil',
  },
  {
    name: 'deleted increments do not reappear when the counter tombstone is dropped to free memory',
    nodes: 2,
    steps:
      '0: INCRBY k 1 | pass 500 | split 0 | 1: DEL k | 0: INCRBY k 4 | pass 100 | heal | expect k 4 | room 0 2000 | pass 1000 | expect k 4',
  },
  {
    name: 'a counter tombstone is kept while a partitioned daemon still increments the counter',
    nodes: 2,
    steps:
      '0: INCRBY k 1 | pass 500 | 1: INCRBY k 4 | pass 500 | split 0 | 0: DEL k | 1: INCRBY k 16 | pass 100 | room 0 2000 | pass 1000 | heal | expect k 16',
  },
  {
    name: 'a partitioned daemon brings no deleted increments back beside a full one (K18)',
    nodes: 2,
    steps:
      '1: INCRBY k 4 | pass 500 | split 0 | 0: DEL k | 1: INCRBY k 16 | pass 100 | room 0 400 | 0: SET other 1 | pass 10000 | room 0 0 | heal | expect k 16',
  },
  {
    name: 'HDEL removes a field that has expired locally but whose TTL another node extended',
    nodes: 2,
    steps:
      '0: HSET k a 1; HSET k b 4; PEXPIRE k 2000 | pass 500 | split 0 | 1: PERSIST k | pass 3000 | 0: HDEL k a | pass 100 | heal | expect k b=4',
  },
  {
    name: 'garbage collection first fetches a TTL extension that gossip has dropped',
    nodes: 2,
    steps: [
      `0: SET warm 1 PX 1000; ${LEASES.map((key, at) => `SET ${key} 1 PX ${8000 + at * 1000}`).join('; ')}`,
      'pass 500 | gossip 1 | delay 1000 | pass 7300',
      ...LEASES.map((key) => `1: PERSIST ${key} | pass 1000`),
    ].join(' | '),
  },
  {
    name: 'DBSIZE is correct when a string is deleted and its expired sibling remains',
    seed: 592,
    nodes: 5,
    steps:
      'split 4 1 | 2: SET k 1 | 4: SET k 4 PX 2000 | pass 5595 | heal | pass 380 | 2: PEXPIRE k 0',
  },
  {
    name: 'DBSIZE is correct when a clock correction makes a set member visible again',
    nodes: 2,
    steps:
      '1: SADD k a; PEXPIRE k 8000 | pass 13 | clock 1 3600000 | 1: SADD k c | pass 60 | 1: SREM k c',
  },
  {
    name: 'ZREM does not remove a concurrent ZINCRBY increment or ZADD',
    nodes: 2,
    steps:
      '0: ZINCRBY k 1.1 a; ZADD k 1 b | pass 500 | split 0 | 0: ZREM k a; ZREM k b | 1: ZINCRBY k 4.2 a; ZADD k 16 b | pass 500 | heal | expect k a=4.2 b=16',
  },
  {
    name: 'of concurrent ZADDs the latest wins, with GT the greatest, with LT the least',
    nodes: 2,
    steps:
      'split 0 | 0: ZADD k 4 a; ZADD k GT 64 b; ZADD k LT 4 c | pass 500 | 1: ZADD k 1 a; ZADD k GT 16 b; ZADD k LT 16 c | pass 500 | heal | expect k a=1 c=4 b=64',
  },
  {
    name: 'INCRBY adds to a decimal number that is SET concurrently',
    nodes: 2,
    steps: '0: SET k 1.5 | 1: INCRBY k 4 | pass 500 | expect k 5.5',
  },
  {
    name: 'RPUSH appends after existing elements although the clock is an hour behind',
    nodes: 2,
    steps: '0: RPUSH k # | pass 500 | clock 1 -3600000 | 1: RPUSH k # | pass 500 | expect k e1 e2',
  },
  {
    name: 'RPUSH appends after existing elements although the clock is seconds behind',
    nodes: 2,
    steps: '0: RPUSH k # | pass 500 | clock 1 -3000 | 1: RPUSH k # | pass 500 | expect k e1 e2',
  },
  {
    name: 'the elements of two RPUSHes in the same millisecond do not interleave',
    nodes: 2,
    steps: '0: RPUSH k # # # | 1: RPUSH k # # # | pass 500',
  },
  {
    name: 'an expired counter and its tombstone are garbage-collected together while a partitioned member still increments the counter',
    seed: 8175,
    nodes: 3,
    isStar: true,
    steps:
      '1: INCRBYFLOAT balance *.5 | pass 50 | 1: PEXPIRE balance 8000 | pass 100 | only 0 2 | 1: PERSIST balance | pass 12000 | 1: INCRBYFLOAT balance *.5 | 0: SET balance *.5 PX 51000 | pass 30000',
  },
  {
    name: 'an alarm is raised when a hash expires despite a concurrent PEXPIRE, even if the field also has a tombstone',
    seed: 16410,
    nodes: 2,
    steps:
      '1: HINCRBY profile b * | 0: HSET profile b * | pass 6 | 1: HDEL profile b | 0: PEXPIRE profile 4000 | pass 50 | split 0 | 0: PEXPIRE profile 300000 | ignore 0 0 1 | pass 40000',
  },
  {
    name: 'an alarm is raised when a string expires despite a concurrent PEXPIRE, even if it has a later sibling that has expired',
    nodes: 2,
    expiry: { grace: 600_000 },
    steps: [
      'split 0 | 1: SET sensor * | pass 20 | 0: SET sensor * PX 18000 | pass 100 | heal | pass 28000 | 0: PEXPIRE sensor 4000',
      'pass 50 | split 0 | 0: PEXPIRE sensor 300000 | pass 3000 | ignore 0 0 1 | pass 37000 | heal | pass 5000',
    ].join(' | '),
  },
  {
    name: 'an RPUSH survives a concurrent LTRIM, even during a type conflict between the list and a hash',
    nodes: 3,
    steps:
      'split 2 | 2: HSET k a 1 | 0: RPUSH k # # | pass 500 | split 0 | 0: LTRIM k 1 0 | 1: RPUSH k # | pass 500 | heal | expect k a=1 | 0: HDEL k a | pass 500 | expect k e3',
  },
  {
    name: 'a read-only replica notifies watchers when the removal of a TTL makes an expired value visible again',
    seed: 2131,
    nodes: 3,
    isStar: true,
    readers: 2,
    steps:
      'split 1 0 | 2: SET sensor * KEEPTTL | heal | gossip 1 | pass 475 | 0: PEXPIRE sensor 8000 | move 4 0 | pass 50 | split 0 | 0: SET sensor * PX 6000 | pass 1838 | 2: SET sensor * KEEPTTL | pass 12000 | only 0 1 | pass 3000',
  },
  {
    name: 'a read-only replica keeps a counter tombstone that an upstream node dropped to free memory',
    seed: 3303,
    nodes: 3,
    isStar: true,
    readers: 2,
    steps:
      'move 4 2 | 0: INCRBYFLOAT balance *.5 | pass 50 | split 2 | 0: INCRBYFLOAT balance *.5 | 2: SET balance *.5 PX 2000 | pass 334 | 0: DEL balance | heal | pass 2500 | room 1 600 | 1: INCRBYFLOAT balance *.5 | move 4 1',
  },
  {
    name: 'watchers get no event when a value with an expired fixed TTL is removed',
    seed: 5836,
    nodes: 5,
    writers: 3,
    expiry: { purgeInterval: 500 },
    steps:
      'only 0 4 | 0: INCRBY limiter *; PEXPIRE limiter 1000 NX | pass 12000 | 4: SET sensor2 * PX 2000 | pass 12 | 3: SET sensor2 * PX 5000',
  },
  {
    name: 'the old TTL metadata of an overwritten key is freed after two long partitions',
    seed: 2309,
    nodes: 3,
    writers: 1,
    expiry: { purgeInterval: 500 },
    steps:
      'split 2 | sleep 172800000 | pass 20321 | heal | 0: INCRBYFLOAT balance *.5 | pass 45 | pass 407 | pass 50 | 2: PEXPIRE balance 2000 | pass 50 | split 2 | 0: PERSIST balance | pass 500 | 0: DEL balance | pass 2291 | gossip 1 | 1: INCRBY balance * | pass 6119 | 0: INCRBYFLOAT balance *.1; PEXPIRE balance 199780000 NX | heal | 1: PEXPIRE balance 2000 | pass 372 | 2: SET balance *.5 PX 494199000 | crash 0 | 1: INCRBYFLOAT balance *.5 | sleep 172800000 | pass 29231 | start 0 | pass 814',
  },
  {
    name: 'a PERSIST issued after the value was already garbage-collected raises no data-loss alarm',
    seed: 4377,
    nodes: 3,
    writers: 2,
    expiry: { purgeInterval: 500 },
    steps:
      '1: ZREMRANGEBYSCORE window 0 5000; ZADD window * b; PEXPIRE window 175000 | pass 355 | move 1 - | 1: ZREMRANGEBYSCORE window 0 5000; ZADD window * b; PEXPIRE window 116000 | 0: ZREMRANGEBYSCORE window 0 5000; ZADD window * a; PEXPIRE window 173000 | pass 15152 | 0: PEXPIRE window 4000 | pass 30000 | move 1 0 | pass 5464 | 1: PERSIST window',
  },
  {
    name: 'a read-only replica keeps a PERSIST when it moves to a member that is full',
    seed: 7935,
    nodes: 2,
    readers: 1,
    steps:
      '0: HINCRBYFLOAT totals b *.5 | 1: HINCRBY totals a * | move 2 1 | pass 13 | 0: HSET totals c *.5 | pass 50 | 0: PEXPIRE totals 2000 | pass 50 | split 0 | 1: PERSIST totals | pass 2500 | room 0 4000 | 0: HINCRBYFLOAT totals c *.5 | pass 450 | 0: HINCRBYFLOAT totals c *.5 | pass 273 | move 2 0',
  },
  {
    name: 'a single node and its read-only replicas stay consistent, even if the replicas purge expired keys first',
    seed: 8810,
    nodes: 1,
    readers: 2,
    steps:
      '0: SET sensor2 * PX 3000 | pass 15457 | clock 0 86400000 | 0: SET lease2 * XX PX 202398000',
  },
]
