/** Histories that are written by hand or were found, each for one rule. The oracle judges them like drawn ones. */
import { DAY_MS } from '../scenario.ts'
import type { Story } from './story.ts'

const HOLD = { hold: 15_000 }
/** A key that expires and is collected, so that all members have been in one round. */
const ROUND = '0: SET warm * PX 1000 | pass 40000'

const EXTENDED_BY_1 = '0: SET k 1 PX 5000 | pass 500 | split 1 | 1: PERSIST k'

/** They expire one after the other, so that one does while a round runs. */
const LEASES = Array.from('abcdefghijkl')

export const STORIES: readonly Story[] = [
  {
    name: 'a logout beside a request that extends the session',
    nodes: 2,
    steps:
      '0: SET k * PX 60000 | pass 500 | 0: DEL k | 1: PEXPIRE k 60000 | pass 500 | expect k nil',
  },
  {
    name: 'a limiter that is reset while another node counts keeps its TTL',
    nodes: 2,
    steps:
      '0: INCRBY k 1; PEXPIRE k 20000 | pass 500 | 0: DEL k | 1: INCRBY k 4 | pass 500 | expect k 4 | pass 20000 | expect k nil',
  },
  {
    name: 'a reset does not expire with the generation that follows it',
    nodes: 2,
    steps:
      '1: INCRBY k 1 | pass 500 | split 0 | 0: SET k 16 PX 2000 | 1: INCRBY k 4 | pass 500 | heal | pass 60000 | expect k 4',
  },
  {
    name: 'one of two does not collect what the other has extended',
    nodes: 2,
    ...HOLD,
    steps: `${ROUND} | 0: SET k 1 PX 5000 | pass 500 | split 0 | 1: PERSIST k | pass 120000 | heal | expect k 1`,
  },
  {
    name: 'a minority of two does not collect what the majority has extended',
    nodes: 5,
    ...HOLD,
    steps: `${ROUND} | 0: SET k 1 PX 5000 | pass 500 | split 0 1 | 2: PERSIST k | pass 120000 | heal | expect k 1`,
  },
  {
    name: 'a quorum waits for an absent member as long as expiry.hold',
    nodes: 3,
    steps: `${ROUND} | 0: SET k 1 PX 5000 | pass 500 | split 2 | 2: PERSIST k | sleep ${DAY_MS - 3_600_000} | pass 60000 | heal | expect k 1`,
  },
  {
    name: 'after expiry.hold, an extension that only an absent member knows is lost',
    nodes: 3,
    steps: `${ROUND} | 0: SET k 1 PX 5000 | pass 500 | split 2 | 2: PERSIST k | sleep ${DAY_MS + 60_000} | pass 60000 | heal | expect k nil`,
  },
  {
    name: 'a member that was linked since the fence can know new generations',
    nodes: 3,
    steps: `split 2 | ${ROUND} | 0: SET k 1 PX 9000 | pass 100 | heal | pass 2500 | split 2 | 2: PERSIST k | pass 60000 | heal | expect k 1`,
  },
  {
    name: 'a fast clock deletes nothing',
    nodes: 3,
    steps: `0: SET k 1 PX 600000 | pass 500 | clock 0 3600000 | pass 60000 | clock 0 0 | expect k 1`,
  },
  {
    name: 'a fast clock deletes nothing in a fleet of two',
    nodes: 2,
    ...HOLD,
    steps: `0: SET k 1 PX 600000 | pass 500 | clock 0 3600000 | pass 60000 | clock 0 0 | expect k 1`,
  },
  {
    name: 'a lone node whose clock has jumped deletes nothing at once',
    nodes: 1,
    steps: `0: SET k 1 PX 600000 | pass 500 | clock 0 3600000 | pass 60000 | clock 0 0 | expect k 1`,
  },
  {
    name: 'two nodes that convert an old counter at once do not double it',
    nodes: 2,
    isOld: true,
    steps:
      '0: INCRBY k 1; PEXPIRE k 600000 | pass 500 | upgrade 0 | pass 5000 | upgrade 1 | pass 120000 | 0: PEXPIRE k 500000 | 1: PEXPIRE k 400000 | pass 500 | expect k 1',
  },
  {
    name: 'the switch to format 2 survives a loss of power',
    seed: 14,
    nodes: 2,
    steps: 'leave 1 | crash 0',
  },
  {
    name: 'a count above 2^30 is kept',
    nodes: 1,
    steps: '0: INCRBY k 1073741824 | pass 100 | expect k 1073741824',
  },
  {
    name: 'the last member frees what expired before its restart, once the others are forgotten',
    nodes: 2,
    steps: '0: SET k 1 PX 1000 | pass 100 | leave 1 | crash 0 | start 0 | forget 1',
  },
  {
    name: 'increments stay in their generation, where a reset of what has expired reaches them',
    nodes: 2,
    steps:
      'split 0 | 0: INCRBY k 1; PEXPIRE k 20000 | 1: INCRBY k 4; PEXPIRE k 60000 | pass 100 | heal | expect k 5 | split 0 | 0: INCRBY k 16 | pass 21000 | 1: DEL k | pass 100 | heal | expect k 16',
  },
  {
    name: 'an extension of one generation keeps its increments, also if their node has counted in another',
    nodes: 3,
    steps:
      '0: INCRBY k 1; PEXPIRE k 20000 | split 1 | 1: INCRBY k 4; PEXPIRE k 60000 | pass 100 | split 2 | 2: PERSIST k | pass 100 | crash 2 | heal | expect k 5 | 0: INCRBY k 16 | pass 100 | start 2 | pass 70000 | expect k 1',
  },
  {
    name: 'two nodes that wake up together agree on one fence',
    seed: 3374,
    nodes: 3,
    isStar: true,
    steps: '0: SET k 1 PX 1000 | leave 1 | sleep 3600000',
  },
  {
    name: 'a full map collects before it refuses a write',
    nodes: 3,
    steps:
      '0: SET a 1 PX 1000; SET b 1 PX 1000; SET c 1 PX 1000; SET d 1 PX 1000 | pass 1100 | memory 1000 | 0: SET k 1 | pass 6000 | expect k 1',
  },
  {
    name: 'watchers are told when the removal of a record ends a key',
    seed: 301,
    nodes: 3,
    steps:
      '0: SADD k c; PEXPIRE k 5000 | gossip 0.3 | pass 2776 | 0: SADD k a; PEXPIRE k 6000 | pass 21 | 0: SADD k b; PEXPIRE k 1000',
  },
  {
    name: 'a put replaces what has expired here and was extended elsewhere',
    nodes: 2,
    steps:
      '0: SET k 1 PX 2000 | pass 500 | split 0 | 1: PERSIST k | pass 3000 | 0: SET k 4 PX 30000 | heal | expect k 4 | pass 31000 | expect k nil',
  },
  {
    name: 'a reset removes counts that have expired here and were extended elsewhere',
    nodes: 2,
    steps:
      '1: INCRBY k 1; PEXPIRE k 2000 | pass 500 | split 0 | 1: PERSIST k; INCRBY k 4 | pass 3000 | 0: DEL k | pass 100 | heal | expect k 4',
  },
  {
    name: 'a reset outlives the next increment of its node',
    nodes: 2,
    isOld: true,
    steps:
      '0: INCRBY k 1; PEXPIRE k 600000 | pass 500 | upgrade 0 | pass 5000 | upgrade 1 | pass 120000 | split 0 | 1: PERSIST k | 0: DEL k; INCRBY k 4; PEXPIRE k 2000 | pass 3000 | heal | expect k nil',
  },
  {
    name: 'a node that has not heard of a shorter TTL cannot extend what a round has deleted',
    nodes: 3,
    isStar: true,
    steps:
      '0: SET k 1 | pass 500 | gossip 1 | 1: PEXPIRE k 1000 | pass 10000 | 2: PEXPIRE k 600000 | pass 20000',
  },
  {
    name: 'a returning member keeps the record that hides its own write',
    nodes: 3,
    ...HOLD,
    steps:
      '0: HSET k a 1 | pass 500 | gossip 1 | 2: HSET k b 4 | pass 10 | gossip 0 | 0: PEXPIRE k 2000 | pass 50 | split 2 | pass 60000 | heal | expect k nil',
  },
  {
    name: 'the TTL of a plain string does not end the next one',
    nodes: 2,
    steps: '0: SET k 1 | pass 500 | 0: PEXPIRE k 5000 | 1: SET k 4 | pass 6000 | expect k 4',
  },
  {
    name: 'a count that is written again stays in its generation',
    nodes: 2,
    steps:
      'crash 0 | start 0 | 0: INCRBY k 1; PEXPIRE k 200000 | pass 190000 | expect k 1 | pass 10000 | expect k nil',
  },
  {
    name: 'a member that is away holds the switch back',
    nodes: 3,
    isOld: true,
    steps: 'crash 2 | upgrade 0 | pass 5000 | upgrade 1 | pass 120000',
  },
  {
    name: 'a round keeps the record of a key that is deleted while it runs',
    nodes: 2,
    steps:
      '0: HSET k a 1; PEXPIRE k 600000 | pass 500 | gossip 1 | delay 1500 | 0: SET early 1 PX 100 | pass 20000 | 0: PEXPIRE k 60000; DEL k | pass 10 | 1: HSET k b 4 | pass 20000',
  },
  {
    name: 'members that are online in turn confirm in turn, however briefly they stay',
    nodes: 4,
    isStar: true,
    steps:
      '0: SET k 1 PX 3000 | pass 500 | only 0 | pass 30000 | only 0 1 | pass 4000 | only 0 | pass 11000 | only 0 2 | pass 4000 | only 0 | pass 11000 | only 0 3 | pass 4000 | freed 0',
  },
  {
    name: 'a quorum confirms in turn',
    nodes: 5,
    ...HOLD,
    steps:
      '0: SET k 1 PX 3000 | pass 500 | only 0 | pass 30000 | only 0 1 | pass 15000 | only 0 2 | pass 15000 | freed 0',
  },
  {
    name: 'a confirmation does not cover a TTL that was shortened without its member',
    nodes: 3,
    steps:
      '0: SET k 1 PX 600000; SET warm 1 PX 1000 | pass 500 | only 0 | 1: PEXPIRE k 2000 | pass 15000 | only 0 2 | pass 5000 | only 0 | pass 15000 | only 0 1 | pass 5000 | 2: PERSIST k | pass 100 | heal | expect k 1',
  },
  {
    name: 'a confirmation does not cover what expires after it',
    nodes: 3,
    steps:
      '0: SET k 1 PX 40000; SET warm 1 PX 1000 | pass 500 | only 0 | pass 15000 | only 0 2 | pass 5000 | only 0 | 2: PERSIST k | pass 30000 | only 0 1 | pass 5000 | heal | expect k 1',
  },
  {
    name: 'a fast clock confirms no more than that of the collector',
    nodes: 3,
    steps:
      '0: SET k 1 PX 60000; SET warm 1 PX 1000 | pass 500 | clock 2 3600000 | only 0 | pass 15000 | only 0 2 | pass 5000 | only 0 | clock 2 0 | 2: PERSIST k | pass 60000 | only 0 1 | pass 5000 | heal | expect k 1',
  },
  {
    name: 'a member that expects somebody else does not confirm for all',
    nodes: 3,
    steps: `${EXTENDED_BY_1} | pass 3000 | ignore 1 0 | pass 60000 | heal | expect k 1`,
  },
  {
    name: 'a member that goes may have handed its extension to one that has confirmed',
    nodes: 3,
    steps: `${EXTENDED_BY_1} | only 0 | pass 15000 | only 0 2 | pass 5000 | only 1 2 | pass 5000 | leave 1 | pass 3000 | forget 1 | pass 60000 | heal | expect k 1`,
  },
  {
    name: 'a forgotten member reports the extension that it loses',
    nodes: 3,
    steps: `${EXTENDED_BY_1} | pass 3000 | ignore 1 0 2 | pass 60000 | heal | expect k nil`,
  },
  {
    name: 'a member that only holds an extension reports its loss',
    nodes: 5,
    ...HOLD,
    steps:
      '0: SET k 1 PX 5000 | pass 500 | split 3 4 | 4: PERSIST k | pass 500 | leave 4 | pass 60000 | heal | expect k nil',
  },
  {
    name: 'the mark outlasts a restart',
    nodes: 3,
    ...HOLD,
    steps: `${EXTENDED_BY_1} | pass 60000 | crash 0 | crash 2 | start 0 | start 2 | heal | expect k nil`,
  },
  {
    name: 'an extension that gossip removes is reported',
    seed: 6,
    nodes: 2,
    steps: `${EXTENDED_BY_1} | pass 6000 | crash 0 | start 0 | delay 3000 | heal | pass 1000 | room 0 800 | 0: SET other 1 | pass 20000`,
  },
  {
    name: 'a full daemon that has restarted alone evicts its own expired key, and the loss is reported',
    nodes: 2,
    steps: `${EXTENDED_BY_1} | pass 6000 | crash 0 | start 0 | room 0 800 | 0: SET other 1 | pass 6000 | heal | expect other 1 | expect k nil`,
  },
  {
    name: 'a full daemon does not evict what another one has created',
    nodes: 2,
    steps:
      '1: SET k 1 PX 5000 | pass 500 | split 1 | 1: PERSIST k | pass 6000 | room 0 800 | 0: SET other 1 | pass 6000 | room 0 0 | heal | expect k 1',
  },
  {
    name: 'a full daemon evicts what it has written last',
    nodes: 2,
    steps: `${EXTENDED_BY_1} | 0: SET reading 1 PX 6000 | pass 100 | crash 0 | pass 7000 | start 0 | room 0 1200 | 0: SET other 1 | pass 6000 | heal | expect other 1 | expect k 1`,
  },
  {
    name: 'a full daemon deletes a counter',
    nodes: 1,
    steps: '0: INCRBY k 1 | pass 100 | memory 1 | 0: DEL k | pass 100 | expect k nil',
  },
  {
    name: 'a daemon repeats a reset in its part before it deletes the tombstone',
    nodes: 2,
    steps:
      '0: INCRBY k 1 | pass 500 | split 0 | 1: DEL k | 0: INCRBY k 4 | pass 100 | heal | expect k 4 | room 0 2000 | pass 1000 | expect k 4',
  },
  {
    name: 'a daemon keeps the tombstone of an absent one that still counts',
    nodes: 2,
    steps:
      '0: INCRBY k 1 | pass 500 | 1: INCRBY k 4 | pass 500 | split 0 | 0: DEL k | 1: INCRBY k 16 | pass 100 | room 0 2000 | pass 1000 | heal | expect k 16',
  },
  {
    name: 'HDEL removes a field that has expired here and was extended elsewhere',
    nodes: 2,
    steps:
      '0: HSET k a 1; HSET k b 4; PEXPIRE k 2000 | pass 500 | split 0 | 1: PERSIST k | pass 3000 | 0: HDEL k a | pass 100 | heal | expect k b=4',
  },
  {
    name: 'a round fetches an extension that gossip has lost',
    nodes: 2,
    steps: [
      `0: SET warm 1 PX 1000; ${LEASES.map((key, at) => `SET ${key} 1 PX ${8000 + at * 1000}`).join('; ')}`,
      'pass 500 | gossip 1 | delay 1000 | pass 7300',
      ...LEASES.map((key) => `1: PERSIST ${key} | pass 1000`),
    ].join(' | '),
  },
  {
    name: 'DBSIZE follows when a plain string goes, and its expired sibling stays',
    seed: 592,
    nodes: 5,
    steps:
      'split 4 1 | 2: SET k 1 | 4: SET k 4 PX 2000 | pass 5595 | heal | pass 380 | 2: PEXPIRE k 0',
  },
  {
    name: 'DBSIZE follows a member of format 1 that a corrected clock shows again',
    nodes: 2,
    isOld: true,
    steps:
      '1: SADD k a; PEXPIRE k 8000 | pass 13 | clock 1 3600000 | 1: SADD k c | pass 60 | 1: SREM k c',
  },
  {
    name: 'ZREM beside ZINCRBY leaves only that increment, and a concurrent ZADD stays',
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
    name: 'a whole increment counts on a concurrent string with a fraction',
    nodes: 2,
    steps: '0: SET k 1.5 | 1: INCRBY k 4 | pass 500 | expect k 5.5',
  },
  {
    name: 'a push by a slow clock follows the elements that it has seen',
    nodes: 2,
    steps: '0: RPUSH k # | pass 500 | clock 1 -3600000 | 1: RPUSH k # | pass 500 | expect k e1 e2',
  },
  {
    name: 'a push by a clock that is seconds behind follows the elements that it has seen',
    nodes: 2,
    steps: '0: RPUSH k # | pass 500 | clock 1 -3000 | 1: RPUSH k # | pass 500 | expect k e1 e2',
  },
  {
    name: 'two pushes of the same millisecond do not interleave',
    nodes: 2,
    steps: '0: RPUSH k # # # | 1: RPUSH k # # # | pass 500',
  },
  {
    name: 'in format 1 a string can expire before the TTL of its key',
    seed: 4894,
    nodes: 3,
    isOld: true,
    steps:
      '1: INCRBY quota * | pass 1526 | 0: SET quota * PX 18000 | pass 48 | 0: INCRBY quota * | pass 395 | 2: SET quota * PX 1000 | 0: PEXPIRE quota 5000 LT',
  },
  {
    name: 'the reset of an expired counter is collected with it, while an absent member counts on',
    seed: 8175,
    nodes: 3,
    isStar: true,
    ...HOLD,
    steps:
      '1: INCRBYFLOAT balance *.5 | pass 50 | 1: PEXPIRE balance 8000 | pass 100 | only 0 2 | 1: PERSIST balance | pass 12000 | 1: INCRBYFLOAT balance *.5 | 0: SET balance *.5 PX 51000 | pass 30000',
  },
  {
    name: 'the tombstone of a concurrent counter does not silence the alarm for a field',
    seed: 16410,
    nodes: 2,
    steps:
      '1: HINCRBY profile b * | 0: HSET profile b * | pass 6 | 1: HDEL profile b | 0: PEXPIRE profile 4000 | pass 50 | split 0 | 0: PEXPIRE profile 300000 | ignore 0 0 1 | pass 40000',
  },
  {
    name: 'a trim leaves a concurrent push, and a hash hides a list until its last field goes',
    nodes: 3,
    steps:
      'split 2 | 2: HSET k a 1 | 0: RPUSH k # # | pass 500 | split 0 | 0: LTRIM k 1 0 | 1: RPUSH k # | pass 500 | heal | expect k a=1 | 0: HDEL k a | pass 500 | expect k e3',
  },
  {
    name: 'a reader that lets go of an expiry record reports the value that it had hidden',
    seed: 2131,
    nodes: 3,
    isStar: true,
    readers: 2,
    ...HOLD,
    steps:
      'split 1 0 | 2: SET sensor * KEEPTTL | heal | gossip 1 | pass 475 | 0: PEXPIRE sensor 8000 | move 4 0 | pass 50 | split 0 | 0: SET sensor * PX 6000 | pass 1838 | 2: SET sensor * KEEPTTL | pass 12000 | only 0 1 | pass 3000',
  },
  {
    name: 'a reader keeps the tombstone of a reset that a full member has deleted',
    seed: 3303,
    nodes: 3,
    isStar: true,
    readers: 2,
    ...HOLD,
    steps:
      'move 4 2 | 0: INCRBYFLOAT balance *.5 | pass 50 | split 2 | 0: INCRBYFLOAT balance *.5 | 2: SET balance *.5 PX 2000 | pass 334 | 0: DEL balance | heal | pass 2500 | room 1 600 | 1: INCRBYFLOAT balance *.5 | move 4 1',
  },
  {
    name: 'the removal of a value whose fixed TTL has ended is silent',
    seed: 5836,
    nodes: 5,
    writers: 3,
    ...HOLD,
    expiry: { purgeInterval: 500 },
    steps:
      'only 0 4 | 0: INCRBY limiter *; PEXPIRE limiter 1000 NX | pass 12000 | 4: SET sensor2 * PX 2000 | pass 12 | 3: SET sensor2 * PX 5000',
  },
  {
    name: 'a quorum collects an old expiry record as soon as its values are replaced',
    seed: 2309,
    nodes: 3,
    writers: 1,
    ...HOLD,
    expiry: { purgeInterval: 500 },
    steps:
      'split 2 | sleep 172800000 | pass 20321 | heal | 0: INCRBYFLOAT balance *.5 | pass 45 | pass 407 | pass 50 | 2: PEXPIRE balance 2000 | pass 50 | split 2 | 0: PERSIST balance | pass 500 | 0: DEL balance | pass 2291 | gossip 1 | 1: INCRBY balance * | pass 6119 | 0: INCRBYFLOAT balance *.1; PEXPIRE balance 199780000 NX | heal | 1: PEXPIRE balance 2000 | pass 372 | 2: SET balance *.5 PX 494199000 | crash 0 | 1: INCRBYFLOAT balance *.5 | sleep 172800000 | pass 29231 | start 0 | pass 814',
  },
  {
    name: 'a PERSIST after the collection of a value extends nothing that is lost',
    seed: 4377,
    nodes: 3,
    writers: 2,
    ...HOLD,
    expiry: { purgeInterval: 500 },
    steps:
      '1: ZREMRANGEBYSCORE window 0 5000; ZADD window * b; PEXPIRE window 175000 | pass 355 | move 1 - | 1: ZREMRANGEBYSCORE window 0 5000; ZADD window * b; PEXPIRE window 116000 | 0: ZREMRANGEBYSCORE window 0 5000; ZADD window * a; PEXPIRE window 173000 | pass 15152 | 0: PEXPIRE window 4000 | pass 30000 | move 1 0 | pass 5464 | 1: PERSIST window',
  },
  {
    name: 'the alarm of a lost extension may come after a reader has seen the loss',
    seed: 7935,
    nodes: 2,
    readers: 1,
    ...HOLD,
    steps:
      '0: HINCRBYFLOAT totals b *.5 | 1: HINCRBY totals a * | move 2 1 | pass 13 | 0: HSET totals c *.5 | pass 50 | 0: PEXPIRE totals 2000 | pass 50 | split 0 | 1: PERSIST totals | pass 2500 | room 0 4000 | 0: HINCRBYFLOAT totals c *.5 | pass 450 | 0: HINCRBYFLOAT totals c *.5 | pass 273 | move 2 0',
  },
  {
    name: 'a lone member purges later than its readers',
    seed: 8810,
    nodes: 1,
    readers: 2,
    ...HOLD,
    steps:
      '0: SET sensor2 * PX 3000 | pass 15457 | clock 0 86400000 | 0: SET lease2 * XX PX 202398000',
  },
]
