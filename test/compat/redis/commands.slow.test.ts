/** Sends the same random commands to redis-server and to one daemon. Both must give the same answers. */
import assert from 'node:assert/strict'
import { commandsOf } from '../../harness/redis-memory.ts'
import { encodeCommand, eventsUntilNow, RedisWorld, shown } from '../../harness/redis.ts'
import type { WireClient, WireReply } from '../../harness/redis.ts'
import { Seeded } from '../../harness/seeded.ts'
import { drawCommand, drawOrderedCommand } from './random-commands.ts'
import { SCALE } from '../../harness/scale.ts'
import { SEED as FIRST_SEED } from '../../harness/seed.ts'

const SEEDS = 10 * SCALE
const DRAWS = [
  { subject: 'strings, hashes and sets', draw: drawCommand, batches: 40, batchMax: 8 },
  { subject: 'sorted sets, lists and floats', draw: drawOrderedCommand, batches: 25, batchMax: 24 },
]

/** Commands whose answers have no fixed order in Redis. */
const UNORDERED = new Set([
  'keys',
  'smembers',
  'sinter',
  'sunion',
  'sdiff',
  'hkeys',
  'hvals',
  'hgetall',
])
/** The answers are times. They differ a little, because the two servers are not asked at the same moment. */
const NEARLY = new Set(['ttl', 'pttl', 'expiretime', 'pexpiretime'])

/** The reply in the form in which both are compared. `name` is the command that it answers. */
function normal(reply: WireReply, name: string): unknown {
  const { sign, text, items } = reply
  if (items !== undefined) {
    if (!UNORDERED.has(name)) return [sign, ...items.map((item) => normal(item, ''))]
    const flat = items.map(shown)
    if (name !== 'hgetall') return [sign, ...flat.sort()]
    return [
      sign,
      ...flat.flatMap((one, at) => (at % 2 === 0 ? [`${one}=${flat[at + 1]}`] : [])).sort(),
    ]
  }
  // A score has no negative zero here.
  if (text === '-0') return `${sign}0`
  if (!NEARLY.has(name) || sign !== ':' || Number(text) < 0) return `${sign}${text}`
  return name.startsWith('p') ? Math.round(Number(text) / 20_000) : Math.round(Number(text) / 20)
}

/** Remembers the queued commands: EXEC answers all of them in one array. */
class Queue {
  #names: string[] | undefined

  compare(name: string, reply: WireReply): unknown {
    const { sign, text, items } = reply
    if (name === 'exec' && items !== undefined) {
      const names = this.#names ?? []
      this.#names = undefined
      return items.map((item, at) => normal(item, names[at] ?? ''))
    }
    if (name === 'multi' && text === 'OK') this.#names = []
    else if (sign === '+' && text === 'QUEUED') this.#names?.push(name)
    return normal(reply, name)
  }
}

const SCRIPTS = {
  'edge cases of sorted sets and lists': [
    'ZADD z 1.5 a',
    'ZRANDMEMBER z',
    'ZRANDMEMBER z -2 WITHSCORES',
    'ZRANDMEMBER z 2 WITHSCORES',
    'ZRANDMEMBER z -9223372036854775807 WITHSCORES',
    'ZRANDMEMBER none',
    'ZRANDMEMBER none -2',
    'ZSCAN z 0',
    'ZADD z inf b',
    'ZINCRBY z -inf b',
    'ZINCRBY z NX a',
    'RPUSH l a',
    'SCAN 0 COUNT 100 TYPE zset',
    'SCAN 0 COUNT 100 TYPE list',
    'OBJECT ENCODING l',
    "EVAL return(redis.call('zrange','z',0,-1,'withscores')) 0",
    "EVAL redis.setresp(3);return(redis.call('zrange','z',0,-1,'withscores')) 0",
    "EVAL redis.setresp(3);return(redis.call('zscore','z','a').double*2) 0",
    "EVAL return{redis.call('lpop','none',1),redis.call('lmpop',1,'l','left')} 0",
  ],
  'WAIT and SUBSCRIBE inside MULTI': [
    'MULTI',
    'WAIT 0 0',
    'WAIT 2 100',
    'WAIT x 1',
    'WAIT 1 -1',
    'SUBSCRIBE a b',
    'GET x',
    'EXEC',
    'GET x',
  ],
  'PSUBSCRIBE and UNSUBSCRIBE inside MULTI': [
    'MULTI',
    'PSUBSCRIBE a*',
    'UNSUBSCRIBE',
    'PUNSUBSCRIBE',
    'UNSUBSCRIBE x y',
    'EXEC',
    'PING',
  ],
  'SUBSCRIBE and PUBLISH on one channel inside MULTI': [
    'MULTI',
    'SUBSCRIBE a',
    'PUBLISH a hello',
    'PUBSUB NUMSUB a',
    'PING',
    'EXEC',
    'UNSUBSCRIBE a',
  ],
  'MULTI on a subscribed connection': [
    'SUBSCRIBE a',
    'MULTI',
    'PING',
    'UNSUBSCRIBE',
    'EXEC',
    'DISCARD',
  ],
  'nested MULTI, WATCH and SELECT inside MULTI': [
    'MULTI',
    'MULTI',
    'WATCH a',
    'SET a 1',
    'SELECT 1',
    'GET a',
    'SELECT 0',
    'GET a',
    'EXEC',
  ],
  'CLUSTER subcommands': ['CLUSTER SLOTS', 'CLUSTER', 'CLUSTER INFO', 'PING'],
  'FLUSHDB inside and outside MULTI': [
    'SET a 1',
    'MULTI',
    'FLUSHDB',
    'DBSIZE',
    'SET b 1',
    'EXEC',
    'KEYS *',
    'FLUSHDB x',
    'FLUSHDB',
  ],
  'RESET inside MULTI': ['HSET h f 1', 'MULTI', 'SELECT 17', 'RESET', 'EXEC', 'PING'],
  'HGETALL, UNWATCH and CONFIG GET inside MULTI': [
    'MULTI',
    'HSET h f 1',
    'HGETALL h',
    'UNWATCH',
    'CONFIG GET databases',
    'ECHO a',
    'EXEC',
  ],
  'EXEC and DISCARD with extra arguments': [
    'MULTI',
    'SET a 1',
    'DISCARD x',
    'EXEC',
    'MULTI',
    'SET a 1',
    'EXEC x',
    'EXEC',
    'GET a',
    'EXEC x',
  ],
  'PEXPIREAT with NX, XX, GT and LT': [
    'SET a 1 PXAT 88888888888000',
    'PEXPIREAT a 77777777777000 GT',
    'PEXPIREAT a 99999999999000 GT',
    'PEXPIREAT a 99999999999000 LT',
    'PEXPIREAT a 88888888888000 LT',
    'PEXPIREAT a 99999999999000 NX',
    'PEXPIRETIME a',
    'PERSIST a',
    'PEXPIREAT a 99999999999000 XX',
    'PEXPIREAT a 99999999999000 GT',
    'PEXPIREAT a 99999999999000 LT',
    'PEXPIRETIME a',
    'PEXPIREAT a 99999999999000 GT LT',
    'PEXPIREAT a 99999999999000 XX LT',
    'PEXPIREAT a 99999999999000 NX GT',
    'PEXPIREAT a 99999999999000 FOO',
    'SET a 2 PXAT 1',
    'EXISTS a',
  ],
  'expiry options and invalid arguments of string commands': [
    'SET a 1 EX',
    'SET a 1 EX 1 PX 1',
    'SET twice 1 EXAT 1 EXAT 88888888888',
    'EXPIRETIME twice',
    'GETEX twice PXAT 1 PXAT 99999999999000',
    'EXPIRETIME twice',
    'GETEX twice PERSIST PERSIST',
    'DEL twice',
    'SET a 1 KEEPTTL EX 1',
    'SET a 1 EX 1 KEEPTTL',
    'SET a 1 NX XX',
    'SET a 1 XX NX',
    'SET a 1 EX 9223372036854775807',
    'SETEX a -1 1',
    'PSETEX a 9223372036854775807 1',
    'SET a 1 PXAT 99999999999000',
    'SET a 2 KEEPTTL',
    'PEXPIRETIME a',
    'GETEX a EX',
    'GETEX a EX 0',
    'GETEX a PERSIST x',
    'GETEX a PXAT 88888888888000',
    'PEXPIRETIME a',
    'GETEX none EX x',
    'SETRANGE a -1 x',
    'SETRANGE none 5 x',
    'STRLEN none',
    'APPEND a x',
    'PEXPIRETIME a',
    'INCRBY a 1',
    'DECRBY none -9223372036854775808',
  ],
  'invalid connection commands and unknown commands': [
    'AUTH x',
    'AUTH other x',
    'AUTH default x y',
    'HELLO 4',
    'HELLO x',
    'HELLO 2 FOO',
    'PING a b',
    'CLIENT SETNAME \xe9',
    'CLIENT FOO',
    'CLIENT',
    'COMMAND COUNT x',
    'SELECT -1',
    'CONFIG',
    'FOO a b',
    `FOO ${'x'.repeat(200)} b`,
  ],
  'edge cases of HRANDFIELD, SRANDMEMBER and SPOP': [
    'HSET h f 1',
    'HRANDFIELD h -3',
    'HRANDFIELD h 3 WITHVALUES',
    'HRANDFIELD h -2 WITHVALUES',
    'HRANDFIELD h 1 FOO',
    'HRANDFIELD h 1 WITHVALUES x',
    'HRANDFIELD none -3',
    'HRANDFIELD h -9223372036854775807 WITHVALUES',
    'SADD s m',
    'SRANDMEMBER s -2',
    'SRANDMEMBER s 5',
    'SRANDMEMBER s 1 x',
    'SPOP s 0',
    'SPOP s -1',
    'SPOP s 1 1',
    'SPOP s 5',
    'SPOP s 5',
    'EXISTS s',
  ],
  'edge cases of SMOVE and COPY': [
    'SADD s m',
    'SMOVE s t m',
    'EXISTS s',
    'SMOVE t t m',
    'SMOVE t t x',
    'SMOVE t h m',
    'HSET h f 1',
    'SMOVE h t m',
    'COPY none a',
    'COPY h h',
    'COPY h h DB 0',
    'COPY h t',
    'COPY h t REPLACE',
    'TYPE t',
  ],
  'character classes in KEYS patterns': [
    'MSET a-b 1 a]b 2 a\\b 3 a^b 4 aab 5',
    'KEYS a[-x]b',
    'KEYS a[x\\]]b',
    'KEYS a[x\\\\]b',
    'KEYS a[b-_]b',
    'KEYS a[_-b]*',
    'KEYS a[^-^a\\]]b',
    'KEYS aa[',
    'KEYS aa[^',
    'KEYS aab[\\',
  ],
  'edge cases of OBJECT, SCAN and CONFIG SET': [
    'SET a 12345',
    'OBJECT ENCODING a',
    `SET a ${'x'.repeat(44)}`,
    'OBJECT ENCODING a',
    `SET a ${'x'.repeat(45)}`,
    'OBJECT ENCODING a',
    'OBJECT ENCODING none',
    'MEMORY USAGE none',
    'OBJECT FOO a',
    'SCAN 0 COUNT 0',
    'SCAN 0 MATCH',
    'SCAN x',
    'SCAN 0 COUNT 100 TYPE hash',
    'SCAN 0 COUNT 100 TYPE string',
    'HSCAN a 0',
    'SSCAN none 0',
    'CONFIG SET notify-keyspace-events Q',
    'CONFIG SET nothing 1',
    'CONFIG SET notify-keyspace-events',
  ],
}

/** Of these, one letter of `notify-keyspace-events` lets a client hear some. */
const EVENTFUL = [
  ['SET', 'a', 1],
  ['APPEND', 'a', 1],
  ['SETRANGE', 'a', 0, 2],
  ['INCR', 'a'],
  ['EXPIRE', 'a', 1000],
  ['PERSIST', 'a'],
  ['RENAME', 'a', 'b'],
  ['HSET', 'h', 'f', 1],
  ['HINCRBY', 'h', 'f', 1],
  ['HDEL', 'h', 'f'],
  ['SADD', 's', 'x', 'y', 'z'],
  ['SREM', 's', 'x'],
  ['SINTERSTORE', 't', 's'],
  ['SUNIONSTORE', 't', 's'],
  ['SDIFFSTORE', 't', 's', 'none'],
  ['SPOP', 's'],
  ['DEL', 't'],
  ...[
    'INCRBYFLOAT n 1.5; HINCRBYFLOAT h f 1.5; LPUSH l a b; RPUSH l c d; LPOP l; RPOP l; LTRIM l 0 0; LREM l 0 a',
    'ZADD z 0 a 0 b 0 c 0 d 0 e 0 f; ZREMRANGEBYLEX z - [a; ZINCRBY z 1 b; ZRANGESTORE y z 0 1; ZUNIONSTORE y 1 z',
    'ZINTERSTORE y 1 z; ZDIFFSTORE y 1 z; ZREM z c; ZREMRANGEBYSCORE z 1 1; ZREMRANGEBYRANK z 0 0; ZPOPMIN z; ZPOPMAX z',
  ].flatMap(commandsOf),
]

async function repliesTo(client: WireClient, script: readonly string[]): Promise<string[]> {
  const words = script.map((line) => encodeCommand(line.split(' ')))
  client.socket.write(Buffer.concat([...words, encodeCommand(['RESET'])]))
  const replies: string[] = []
  while (replies.at(-1) !== '+RESET' || replies.length < script.length) {
    replies.push(shown((await client.next())[0]!))
  }
  return replies
}

describe('hearsay and redis-server', function () {
  const world = new RedisWorld()
  let redis: string | undefined

  before(async function () {
    redis = await world.redisServer()
    if (redis === undefined) this.skip()
  })
  after(() => world.end())

  for (const protocol of [2, 3]) {
    for (const [name, script] of Object.entries(SCRIPTS)) {
      it(`give the same replies for ${name} (RESP${protocol})`, async () => {
        const { socket } = await world.start({ allowFlush: true })
        const answers = [redis!, socket].map(async (where) => {
          const client = world.client(where)
          await client.ask('FLUSHALL')
          await client.ask('HELLO', protocol)
          return repliesTo(client, script)
        })
        const [theirs, ours] = await Promise.all(answers)
        assert.deepEqual(ours, theirs)
      })
    }
  }

  it('report the same arity and key positions in COMMAND INFO', async () => {
    const { socket } = await world.start()
    const [theirs, ours] = await Promise.all(
      [redis!, socket].map(async (where) => {
        const { items } = await world.client(where).ask('COMMAND', 'INFO')
        const entries = items!.map(({ items: [name, arity, , ...rest] = [] }) => {
          return [name!.text!, [arity!, ...rest.slice(0, 3)].map(shown).join(' ')] as const
        })
        return new Map(entries)
      }),
    )
    // Redis lists shard channels as keys, to route them in a cluster.
    for (const name of ['ssubscribe', 'sunsubscribe', 'spublish']) theirs!.delete(name)
    // Since Redis 7.2 they take WITHSCORE.
    for (const name of ['zrank', 'zrevrank'])
      theirs!.set(name, theirs!.get(name)!.replace(/^:3/, ':-3'))
    const common = [...ours!.keys()].filter((name) => theirs!.has(name))
    assert.ok(common.includes('mset'))
    const differing = common.filter((name) => ours!.get(name) !== theirs!.get(name))
    assert.deepEqual(
      differing.map((name) => `${name} ${ours!.get(name)}, but in Redis ${theirs!.get(name)}`),
      [],
    )
  })

  it('emit the same keyspace events for each notify-keyspace-events flag', async () => {
    const { socket } = await world.start({ allowFlush: true })
    const pairs = [redis!, socket].map((where) => [world.client(where), world.client(where)])
    for (const letters of ['Kg', 'K$', 'Ks', 'Kh', 'Kl', 'Kz', 'Kx', 'Ks$', 'E$', 'K', 'g', '']) {
      const heard = pairs.map(async ([client, listener]) => {
        await client!.ask('FLUSHDB')
        await listener!.ask('CONFIG', 'SET', 'notify-keyspace-events', letters)
        await listener!.ask('PSUBSCRIBE', '*')
        await client!.all(EVENTFUL)
        const events = await eventsUntilNow(listener!)
        await listener!.ask('PUNSUBSCRIBE')
        return events
      })
      const [theirs, ours] = await Promise.all(heard)
      assert.deepEqual(ours, theirs, `asked for ${JSON.stringify(letters)}`)
    }
  })

  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
    for (const { subject, draw, batches, batchMax } of DRAWS) {
      it(`give the same replies to random commands on ${subject} (seed ${seed})`, async () => {
        const { socket } = await world.start()
        const [theirs, ours] = [world.client(redis!), world.client(socket)]
        const random = new Seeded(seed)
        const listeners = [world.client(redis!), world.client(socket)]
        for (const listener of listeners) {
          await listener.ask('CONFIG', 'SET', 'notify-keyspace-events', 'KEA')
          await listener.ask('PSUBSCRIBE', '*')
        }
        await theirs.ask('FLUSHALL')
        if (seed % 2 === 0) for (const client of [theirs, ours]) await client.ask('HELLO', 3)
        const queues = [new Queue(), new Queue()] as const
        const history: string[] = []
        for (let batch = 0; batch < batches; batch++) {
          const length = 1 + Math.floor(random.float() * batchMax)
          const commands = Array.from({ length }, () => draw(random))
          const answers = await Promise.all(
            [theirs, ours].map((client: WireClient) => client.all(commands)),
          )
          for (const [at, command] of commands.entries()) {
            history.push(JSON.stringify(command))
            const [expected, found] = answers.map((replies, side) =>
              queues[side as 0 | 1].compare(command[0]!, replies[at]!),
            )
            assert.deepEqual(found, expected, `after ${history.slice(-25).join('\n')}`)
          }
          const [events, ownEvents] = await Promise.all(listeners.map(eventsUntilNow))
          assert.deepEqual(ownEvents, events, `events of ${history.slice(-length).join('\n')}`)
        }
      })
    }
  }
})
