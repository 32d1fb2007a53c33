/** Sends the same random commands to redis-server and to one daemon. Both must give the same answers. */
import assert from 'node:assert/strict'
import { encodeCommand, eventsUntilNow, RedisWorld, shown } from '../support/redis.ts'
import type { WireClient, WireReply } from '../support/redis.ts'
import { Seeded } from '../support/seeded.ts'

const SEEDS = Number(process.env['HEARSAY_SEEDS'] ?? 10)
const FIRST_SEED = Number(process.env['HEARSAY_SEED'] ?? 1)
const BATCHES = 40

type Pick = <T>(...of: readonly T[]) => T

const KEYS = ['a', 'b', 'c', 'd', 'e\0', 'f g']
const VALUES = [
  '',
  '0',
  '7',
  '-3',
  '01',
  'x',
  'hello',
  '9223372036854775807',
  '\xff\0',
  'y'.repeat(60),
]
const FIELDS = ['', 'f', 'g', 'h', '1', '2']
const NUMBERS = ['1', '-1', '5', '0', '-9223372036854775808', '9223372036854775807', 'x', '1.5', '']
const COUNTS = ['0', '1', '2', '9', '-2', '-9', 'x']
const ENDS = ['100000', '200000', '0', '-1', 'x', '9223372036854775807']
const PATTERNS = ['*', '?', 'a*', '[a-c]', '[^a]', 'e\0', '\\a', '*g', '[', 'f ?']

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

/** One random command. */
function draw(random: Seeded): string[] {
  const pick: Pick = (...of) => of[Math.floor(random.float() * of.length)]!
  const some = (of: readonly string[], most = 3): string[] =>
    Array.from({ length: 1 + Math.floor(random.float() * most) }, () => pick(...of))
  const key = (): string => pick(...KEYS)
  const value = (): string => pick(...VALUES)
  const field = (): string => pick(...FIELDS)
  const end = (): string[] =>
    pick<string[]>(
      ['EX', pick(...ENDS)],
      ['PX', pick(...ENDS)],
      ['EXAT', '99999999999'],
      ['PXAT', '99999999999999'],
    )
  const options = (): string[] =>
    pick<string[]>(
      [],
      [],
      end(),
      ['KEEPTTL'],
      ['NX'],
      ['XX'],
      ['GET'],
      ['NX', 'GET'],
      [...end(), 'XX', 'GET'],
      ['FOO'],
    )
  const makers: (() => string[])[] = [
    () => ['set', key(), value(), ...options()],
    () => ['set', key(), value(), ...options()],
    () => ['get', key()],
    () => ['get', key()],
    () => ['setex', key(), pick(...ENDS), value()],
    () => ['psetex', key(), pick(...ENDS), value()],
    () => ['setnx', key(), value()],
    () => ['getset', key(), value()],
    () => ['getdel', key()],
    () => ['getex', key(), ...pick<string[]>([], end(), ['PXAT', '1'], ['PERSIST'], ['FOO'])],
    () => ['mget', ...some(KEYS)],
    () => ['mset', key(), value(), ...pick<string[]>([], [key(), value()], [key()])],
    () => ['strlen', key()],
    () => ['append', key(), value()],
    () => ['getrange', key(), pick(...COUNTS), pick(...COUNTS)],
    () => [pick('incr', 'decr'), key()],
    () => [pick('incr', 'decr'), key()],
    () => [pick('incrby', 'decrby'), key(), pick(...NUMBERS)],
    () => [pick('del', 'unlink', 'exists', 'touch'), ...some(KEYS)],
    () => ['type', key()],
    () => ['type', key()],
    () => [
      pick('expire', 'pexpire'),
      key(),
      pick(...ENDS),
      ...pick<string[]>(
        [],
        [],
        ['NX'],
        ['XX'],
        ['GT'],
        ['LT'],
        ['XX', 'GT'],
        ['NX', 'XX'],
        ['GT', 'LT'],
        ['no'],
      ),
    ],
    () => [pick('expireat', 'pexpireat'), key(), pick('99999999999', '99999999998', '1', 'x')],
    () => [pick('ttl', 'pttl', 'expiretime', 'pexpiretime'), key()],
    () => ['persist', key()],
    () => ['keys', pick(...PATTERNS)],
    () => ['dbsize'],
    () => ['hset', key(), field(), value(), ...pick<string[]>([], [field(), value()], [field()])],
    () => ['hset', key(), field(), value()],
    () => ['hmset', key(), field(), value()],
    () => ['hsetnx', key(), field(), value()],
    () => ['hget', key(), field()],
    () => ['hmget', key(), ...some(FIELDS)],
    () => ['hgetall', key()],
    () => ['hdel', key(), ...some(FIELDS)],
    () => [pick('hexists', 'hstrlen'), key(), field()],
    () => [pick('hlen', 'hkeys', 'hvals'), key()],
    () => ['hincrby', key(), field(), pick(...NUMBERS)],
    () => ['sadd', key(), ...some(FIELDS)],
    () => ['sadd', key(), ...some(FIELDS)],
    () => ['srem', key(), ...some(FIELDS)],
    () => ['smembers', key()],
    () => ['sismember', key(), field()],
    () => ['smismember', key(), ...some(FIELDS)],
    () => ['scard', key()],
    () => [pick('sinter', 'sunion', 'sdiff'), ...some(KEYS)],
    () => [pick('srandmember', 'hrandfield', 'spop'), key(), pick('0', 'x')],
    () => ['select', pick('0', '1', '2', '16', 'x')],
    () => ['echo', value()],
    () => [pick('rename', 'renamenx'), key(), key()],
    () => [
      'copy',
      key(),
      key(),
      ...pick<string[]>([], ['REPLACE'], ['DB', pick('0', '1', '16')], ['no']),
    ],
    () => ['smove', key(), key(), field()],
    () => [pick('sinterstore', 'sunionstore', 'sdiffstore'), key(), ...some(KEYS)],
    () => [
      'sintercard',
      pick('1', '2', '0', 'x'),
      ...some(KEYS),
      ...pick<string[]>([], ['LIMIT', pick('0', '1', '-1')]),
    ],
    () => ['msetnx', key(), value(), ...pick<string[]>([], [key(), value()], [key()])],
    () => ['setrange', key(), pick('0', '3', '-1', 'x'), value()],
    () => ['substr', key(), pick(...COUNTS), pick(...COUNTS)],
    () => [pick('multi', 'exec', 'discard')],
    () => ['watch', ...some(KEYS)],
    () => ['unwatch'],
    () => [pick('get', 'set', 'incr', 'hset', 'foo', 'config', 'object')],
    () => [pick('lpush2', 'FOO'), key(), value()],
  ]
  return pick(...makers)()
}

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

const SCRIPTS = [
  [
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
  ['MULTI', 'PSUBSCRIBE a*', 'UNSUBSCRIBE', 'PUNSUBSCRIBE', 'UNSUBSCRIBE x y', 'EXEC', 'PING'],
  ['MULTI', 'SUBSCRIBE a', 'PUBLISH a hello', 'PUBSUB NUMSUB a', 'PING', 'EXEC', 'UNSUBSCRIBE a'],
  ['SUBSCRIBE a', 'MULTI', 'PING', 'UNSUBSCRIBE', 'EXEC', 'DISCARD'],
  ['MULTI', 'MULTI', 'WATCH a', 'SET a 1', 'SELECT 1', 'GET a', 'SELECT 0', 'GET a', 'EXEC'],
  ['CLUSTER SLOTS', 'CLUSTER', 'CLUSTER INFO', 'PING'],
  ['SET a 1', 'MULTI', 'FLUSHDB', 'DBSIZE', 'SET b 1', 'EXEC', 'KEYS *', 'FLUSHDB x', 'FLUSHDB'],
  ['HSET h f 1', 'MULTI', 'SELECT 17', 'RESET', 'EXEC', 'PING'],
  ['MULTI', 'HSET h f 1', 'HGETALL h', 'UNWATCH', 'CONFIG GET databases', 'ECHO a', 'EXEC'],
  [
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
  [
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
  [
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
  [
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
  [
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
  [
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
  [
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
  [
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
]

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

describe('random commands to redis-server and to a daemon', function () {
  this.timeout(120_000)
  const world = new RedisWorld()
  let redis: string | undefined

  before(async function () {
    redis = await world.redisServer()
    if (redis === undefined) this.skip()
  })
  after(() => world.end())

  for (const protocol of [2, 3]) {
    for (const script of SCRIPTS) {
      it(`have the same answers in RESP${protocol}: ${script.join('; ').slice(0, 80)}`, async () => {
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

  it('tell a client the events that it asks for, and no others', async () => {
    const { socket } = await world.start({ allowFlush: true })
    const pairs = [redis!, socket].map((where) => [world.client(where), world.client(where)])
    for (const letters of ['Kg', 'K$', 'Ks', 'Kh', 'Kx', 'Ks$', 'E$', 'K', 'g', '']) {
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
    it(`have the same answers (seed ${seed})`, async () => {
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
      for (let batch = 0; batch < BATCHES; batch++) {
        const length = 1 + Math.floor(random.float() * 8)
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
})
