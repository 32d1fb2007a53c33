/** The random commands of `commands.slow.test.ts`. */
import type { Seeded } from '../../harness/seeded.ts'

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

function choosers(random: Seeded) {
  const pick: Pick = (...of) => of[Math.floor(random.float() * of.length)]!
  const some = (of: readonly string[], most = 3): string[] =>
    Array.from({ length: 1 + Math.floor(random.float() * most) }, () => pick(...of))
  return { pick, some }
}

/** One command for strings, hashes, sets or keys. */
export function drawCommand(random: Seeded): string[] {
  const { pick, some } = choosers(random)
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

/** Sums of these are exact as doubles, too. So Redis has the same digits. */
const FLOATS = ['0', '1', '1', '2', '3', '-1', '0.5', '-2.25', '1e2', '+7', '.5', '3.']
const BAD_FLOATS = ['x', '', 'nan', ' 1', '1 ']
const INDEXES = ['0', '0', '1', '2', '5', '-1', '-1', '-2', '-9', '9223372036854775807']
const MEMBERS = ['', 'f', 'g', 'h', '1', '2', 'ff', '\xff']
const SCORE_BOUNDS = ['-inf', '-inf', '+inf', '+inf', '(inf', '0', '(0', '1', '(1', '2.5', '(', '']
const LEX_BOUNDS = ['-', '-', '+', '+', '[', '(', '[f', '(f', '[g', '(h', '[\xff']
/** Ranges by name are only defined where all scores are equal: this key has no score but 0. */
const LEX = 'lex'

/** One command for sorted sets, lists or float counters. */
export function drawOrderedCommand(random: Seeded): string[] {
  const { pick, some } = choosers(random)
  const mostly = (usual: readonly string[], rare: readonly string[]) => (): string =>
    pick(...(random.float() < 0.93 ? usual : rare))
  const maybe = (...words: string[]): string[] => pick(words, [])
  const stray = (): string[] => (random.float() < 0.95 ? [] : [pick('no', 'LIMIT', 'COUNT', 'REV')])
  const all = ['z1', 'z2', 'z3', 'l1', 'l2', 'n', 'h', 's']
  const key = (): string => pick(...all)
  const zset = mostly(['z1', 'z2', 'z3'], all)
  const list = mostly(['l1', 'l2'], all)
  const float = mostly(FLOATS, BAD_FLOATS)
  const score = mostly(FLOATS, ['inf', '-inf', '+Infinity', '1e999', ...BAD_FLOATS])
  const index = mostly(INDEXES, ['x', '1.5'])
  const count = mostly(['0', '1', '1', '2', '3'], ['-1', 'x', '99'])
  const member = (): string => pick(...MEMBERS)
  const element = (): string => pick('a', 'b', 'c', '', '\xff\0')
  const two = (one: () => string): string[] => [one(), one()]
  const scores = (): string[] => two(mostly(SCORE_BOUNDS, ['x', '[1', 'nan']))
  const names = (): string[] => two(mostly(LEX_BOUNDS, ['f', '', '+f']))
  const limit = (): string[] => maybe('LIMIT', count(), pick('0', '1', '2', '-1', '-5'))
  const range = (): string[] => [
    ...pick(
      [zset(), ...two(index)],
      [zset(), ...two(index), ...limit()],
      [zset(), ...scores(), 'BYSCORE', ...limit()],
      [LEX, ...names(), 'bylex', ...limit()],
    ),
    ...maybe('REV'),
    ...stray(),
  ]
  const counted = (keys: string[]): string[] => [
    mostly([`${keys.length}`], ['0', '9', 'x'])(),
    ...keys,
  ]
  const inputs = (): string[] => some([zset(), zset(), zset(), LEX, 's'])
  const weighted = (keys = inputs()): string[] => [
    ...counted(keys),
    ...maybe('WEIGHTS', ...keys.map(score)),
    ...maybe('AGGREGATE', mostly(['SUM', 'min', 'MAX'], ['AVG'])()),
    ...stray(),
  ]
  const flags = (): string[] => maybe(...some(['NX', 'XX', 'GT', 'LT', 'ch', 'INCR'], 2))
  const pairs = (): string[] => some(MEMBERS, 4).flatMap((one) => [score(), one])
  const makers: (() => string[])[] = [
    ...Array.from({ length: 4 }, () => () => ['zadd', zset(), ...flags(), ...pairs(), ...stray()]),
    () => ['zadd', zset(), ...flags(), 'INCR', score(), member()],
    () => ['zadd', LEX, ...some(MEMBERS, 5).flatMap((one) => ['0', one])],
    () => ['zincrby', zset(), score(), member()],
    () => [pick('zrem', 'zmscore'), zset(), ...some(MEMBERS)],
    () => [pick('zscore', 'zrank', 'zrevrank'), zset(), member()],
    () => ['zcard', zset()],
    () => ['zrange', zset(), '0', '-1', 'WITHSCORES'],
    () => ['zrange', ...range(), ...maybe('WITHSCORES')],
    () => ['zrange', ...range()],
    () => ['zrangestore', zset(), ...range()],
    () => ['zrevrange', zset(), ...two(index), ...maybe('WITHSCORES'), ...stray()],
    () => [
      pick('zrangebyscore', 'zrevrangebyscore'),
      zset(),
      ...scores(),
      ...limit(),
      ...maybe('WITHSCORES'),
      ...stray(),
    ],
    () => [pick('zrangebylex', 'zrevrangebylex'), LEX, ...names(), ...limit(), ...stray()],
    () => [pick('zcount', 'zremrangebyscore'), zset(), ...scores()],
    () => [pick('zlexcount', 'zremrangebylex'), LEX, ...names()],
    () => ['zremrangebyrank', zset(), ...two(index)],
    () => [pick('zpopmin', 'zpopmax'), zset(), ...maybe(count()), ...stray()],
    () => [
      'zmpop',
      ...counted(two(zset)),
      pick('MIN', 'max'),
      ...maybe('COUNT', count()),
      ...stray(),
    ],
    () => ['zrandmember', zset(), pick('0', 'x'), ...maybe('WITHSCORES'), ...stray()],
    () => [pick('zunion', 'zinter'), ...weighted(), ...maybe('WITHSCORES')],
    () => [pick('zunionstore', 'zinterstore'), zset(), ...weighted()],
    () => ['zdiff', ...counted(inputs()), ...maybe('WITHSCORES'), ...stray()],
    () => ['zdiffstore', zset(), ...counted(inputs()), ...stray()],
    () => ['zintercard', ...counted(inputs()), ...maybe('LIMIT', count()), ...stray()],
    ...Array.from({ length: 3 }, () => () => [
      pick('lpush', 'rpush'),
      list(),
      ...some(two(element), 4),
    ]),
    () => [pick('lpushx', 'rpushx'), list(), ...two(element)],
    () => [pick('lpop', 'rpop'), list(), ...maybe(count()), ...stray()],
    () => [
      'lmpop',
      ...counted(two(list)),
      pick('LEFT', 'right'),
      ...maybe('COUNT', count()),
      ...stray(),
    ],
    () => ['lrange', list(), '0', '-1'],
    () => [pick('lrange', 'ltrim'), list(), ...two(index)],
    () => ['lindex', list(), index()],
    () => ['llen', list()],
    () => ['lrem', list(), index(), element()],
    () => [
      'lpos',
      list(),
      element(),
      ...maybe('RANK', index()),
      ...maybe('COUNT', count()),
      ...maybe('MAXLEN', count()),
      ...stray(),
    ],
    () => ['incrbyfloat', mostly(['n'], all)(), mostly([float()], ['inf'])()],
    () => ['hincrbyfloat', mostly(['h'], all)(), 'f', mostly([float()], ['-inf'])()],
    () => pick(['incr', 'n'], ['get', 'n'], ['set', 'n', float()], ['append', 'n', '5']),
    () => pick(['hincrby', 'h', 'f', '1'], ['hget', 'h', 'f'], ['hset', 'h', 'f', float()]),
    () => ['sadd', 's', ...some(MEMBERS)],
    () => [pick('type', 'del', 'persist', 'pexpiretime'), key()],
    () => ['pexpireat', key(), '99999999999999'],
    () => pick(['rename', ...two(zset)], ['rename', ...two(list)]),
    () => ['copy', ...two(pick(zset, list)), 'REPLACE'],
    () => [pick('multi', 'exec', 'exec')],
  ]
  return pick(...makers)()
}
