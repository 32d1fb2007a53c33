/** Draws the Redis commands of a world's applications. */
import { FIXED_PREFIX } from '../../harness/redis-model.ts'
import type { Seeded } from '../../harness/seeded.ts'
import type { World } from '../scenario.ts'
import type { Timeline } from './timeline.ts'

/** Requests of each application. `K` is its key, `T` a TTL, `F` a field or member; after `, ` comes a command of its own. */
type Applications = Record<string, readonly string[]>

const OF_FORMAT_1: Applications = {
  session: ['SET K * PX T', 'PEXPIRE K T', 'PEXPIRE K T', 'GETEX K PX T', 'DEL K'],
  lease: ['SET K * NX PX T', 'SET K * NX PX T', 'PEXPIRE K T', 'SET K * XX PX T', 'GETDEL K'],
  cache: ['SET K * PX T', 'SET K *', 'SET K * KEEPTTL', 'PERSIST K', 'PEXPIRE K T', 'PEXPIRE K 0'],
  limiter: [
    'INCRBY K *; PEXPIRE K T NX',
    'INCRBY K *, PEXPIRE K T',
    'SET K * NX PX T; INCRBY K *',
    'INCRBY K *',
    'DEL K',
  ],
  quota: [
    'INCRBY K *',
    'INCRBY K *',
    'SET K * PX T',
    'SET K * KEEPTTL',
    'PEXPIRE K T GT',
    'PEXPIRE K T LT',
    'PEXPIRE K T',
    'PERSIST K',
    'DEL K',
  ],
  profile: [
    'HSET K F *; PEXPIRE K T',
    'HSET K F *',
    'HINCRBY K F *',
    'HINCRBY K F *, PEXPIRE K T NX',
    'HDEL K F',
    'PEXPIRE K T',
    'PERSIST K',
    'DEL K',
  ],
  presence: ['SADD K F; PEXPIRE K T', 'SADD K F', 'SREM K F', 'PEXPIRE K T', 'PERSIST K', 'DEL K'],
}

/** These make a key large enough for an index of ranks. */
const MANY_SCORES = Array.from('defghijkl', (member) => `ZADD K * ${member}`).join('; ')
const MANY_ELEMENTS = '# # # # # # # # #'

const OF_FORMAT_2: Applications = {
  leaderboard: [
    MANY_SCORES,
    'ZINCRBY K *.1 F',
    'ZINCRBY K *.25 F',
    'ZINCRBY K * F; PEXPIRE K T NX',
    'ZADD K *.7 F',
    'ZREM K F',
    'ZREMRANGEBYRANK K 0 -11',
    'ZPOPMAX K',
    'PEXPIRE K T',
    'PERSIST K',
    'DEL K',
  ],
  record: [
    'ZADD K GT * a',
    'ZADD K GT *.3 F',
    'ZADD K LT * b',
    'ZADD K LT *.3 F',
    'ZADD K * F',
    'ZREM K F',
  ],
  window: [
    `${MANY_SCORES}; PEXPIRE K T`,
    'ZREMRANGEBYSCORE K 0 5000; ZADD K * F; PEXPIRE K T',
    'ZADD K GT * F',
    'ZINCRBY K * F',
    'ZPOPMIN K',
    'PEXPIRE K T',
  ],
  feed: [
    `LPUSH K ${MANY_ELEMENTS}`,
    'LPUSH K #; LTRIM K 0 11',
    'LPUSH K # # #, LTRIM K 0 3',
    'LPUSH K # #; PEXPIRE K T',
    'RPOP K',
    'PEXPIRE K T',
    'PERSIST K',
    'DEL K',
  ],
  log: [
    `RPUSH K ${MANY_ELEMENTS}`,
    'RPUSH K # #',
    'RPUSH K # #; LTRIM K -12 -1',
    'LPUSH K # #',
    'LPOP K',
    'RPOP K; RPUSH K #',
    'LREM K 0 e5',
    'PEXPIRE K T',
  ],
  balance: [
    'INCRBYFLOAT K *.5',
    'INCRBYFLOAT K *.5',
    'INCRBYFLOAT K *.1; PEXPIRE K T NX',
    'INCRBY K *',
    'INCRBY K *',
    'SET K *.5 PX T',
    'SET K *.9 KEEPTTL',
    'PEXPIRE K T',
    'DEL K',
  ],
  totals: [
    'HINCRBYFLOAT K F *.5',
    'HINCRBYFLOAT K F *.01, PEXPIRE K T',
    'HINCRBY K F *',
    'HSET K F *.5',
    'HDEL K F',
    'PERSIST K',
    'DEL K',
  ],
  // Programs that disagree about the type of a key.
  clash: [
    MANY_SCORES,
    'ZINCRBY K *.1 a',
    'ZREMRANGEBYRANK K 0 -1',
    `RPUSH K ${MANY_ELEMENTS}; PEXPIRE K T`,
    'LPUSH K #',
    'LTRIM K 1 0',
    'HINCRBYFLOAT K a *.5',
    'HDEL K a',
    'SADD K a',
    'SREM K a',
    'INCRBYFLOAT K *.5',
    'SET K * PX T',
    'PEXPIRE K T',
    'DEL K',
    'DEL K',
  ],
}

/** A sensor whose key has a fixed TTL, and programs that do not know that. */
const SENSOR = [
  'SET K * PX T',
  'SET K * PX T',
  'SET K * PX T',
  'SET K * NX PX T',
  'SET K *',
  'SET K * KEEPTTL',
  'INCRBY K *',
  'PEXPIRE K T',
  'PEXPIRE K 0',
  'PERSIST K',
  'DEL K',
]

export const APPLICATIONS: Applications = { ...OF_FORMAT_1, ...OF_FORMAT_2, [FIXED_PREFIX]: SENSOR }

/** What each application counts as in the coverage report. */
export const DATA_TYPES: Record<string, string> = {
  session: 'TTLs',
  lease: 'TTLs',
  cache: 'TTLs',
  limiter: 'counters',
  quota: 'counters',
  profile: 'hashes',
  presence: 'sets',
  leaderboard: 'sorted sets',
  record: 'sorted sets',
  window: 'sorted sets',
  feed: 'lists',
  log: 'lists',
  balance: 'floats',
  totals: 'floats',
  clash: 'type conflicts',
  [FIXED_PREFIX]: 'fixed TTLs',
}

/** Upper bounds of TTLs in seconds, and of the pauses between requests in milliseconds. */
const TEMPOS = [
  {
    ttls: [3, 20, 20, 60, 500_000],
    pauses: [0, 0, 20, 200, 200, 2_000, 2_000, 8_000, 8_000, 25_000],
  },
  // Requests race with each other.
  { ttls: [2, 5, 60], pauses: [0, 0, 0, 20, 50, 500, 2_000] },
  // Keys expire on one node while another extends them, and are collected.
  { ttls: [8, 8, 200], pauses: [50, 50, 500, 3_000, 6_000, 20_000] },
]

export function drawCommands(random: Seeded, world: World, timeline: Timeline): void {
  if (world.applications.length === 0) return
  const { ttls, pauses } = random.pick(TEMPOS)
  const requests = random.int(8, 30)
  for (let i = 0, at = 0; i < requests; i++, at += random.int(0, random.pick(pauses))) {
    const application = random.pick(world.applications)
    const node = random.int(0, world.nodes - 1)
    const request = random
      .pick(APPLICATIONS[application]!)
      .replaceAll(/\bK\b/g, application)
      .replaceAll(/\bF\b/g, random.pick(['a', 'b', 'c']))
      .replaceAll(/\bT\b/g, String(random.int(1, random.pick(ttls)) * 1_000))
    for (const [index, line] of request.split(', ').entries()) {
      if (index > 0) at += 12
      timeline.add(at, { do: 'command', node, line })
    }
  }
}
