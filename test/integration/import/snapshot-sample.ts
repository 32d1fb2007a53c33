/** What the snapshots in `snapshots/` hold. `npm run campaign -- import-trial --record` lets real servers write them. */
import path from 'node:path'
import { PROJECT_ROOT } from '../../harness/daemons.ts'
import type { Words } from '../../harness/redis-source.ts'

export const SNAPSHOTS = path.join(PROJECT_ROOT, 'test/integration/import/snapshots')

/** One of each width that the encodings have. */
const INTEGERS = [0, 12, 13, -1, 127, 128, -4096, 4096, -32769, 2 ** 23, 2 ** 31, -(2n ** 63n)].map(
  String,
)
const COMPRESSIBLE = 'abc'.repeat(100)
const FAR = 4_102_444_800_000

/** As `readRedis` shows it. */
export const SAMPLE = {
  text: 'caf\xc3\xa9\0\r\n',
  empty: '',
  compressed: COMPRESSIBLE,
  ...Object.fromEntries(INTEGERS.map((number) => [`n${number}`, number])),
  expiring: ['x', FAR],
  'small hash': [...INTEGERS.map((number) => `${number}=${number}`), `f=${'v'.repeat(64)}`].sort(),
  'large hash': [[`f=${COMPRESSIBLE}`, 'g='], FAR],
  'persisted hash': ['f=v'],
  integers: INTEGERS.toSorted(),
  'small integers': ['-2', '1'],
  'small set': ['1', 'a'],
  'large set': [COMPRESSIBLE, 'b'],
  list: ['0:1', '1:a', `2:${COMPRESSIBLE}`],
  'small zset': ['a:1.5'],
  'large zset': [`${COMPRESSIBLE}:Infinity`],
  '\0\xff\0d\x0flast': '15',
}

/** A server refuses the commands that it does not know. */
export const SAMPLE_COMMANDS: Words[] = [
  ['MSET', 'text', SAMPLE.text, 'empty', '', 'compressed', COMPRESSIBLE],
  ...INTEGERS.map((number) => ['SET', `n${number}`, number]),
  ['SET', 'expiring', 'x', 'PXAT', FAR],
  ['HSET', 'small hash', ...INTEGERS.flatMap((number) => [number, number]), 'f', 'v'.repeat(64)],
  ['HSET', 'large hash', 'f', COMPRESSIBLE, 'g', ''],
  ['PEXPIREAT', 'large hash', FAR],
  ['HSET', 'persisted hash', 'f', 'v'],
  ['HPEXPIREAT', 'persisted hash', FAR, 'FIELDS', 1, 'f'],
  ['HPERSIST', 'persisted hash', 'FIELDS', 1, 'f'],
  ['SADD', 'integers', ...INTEGERS],
  ['SADD', 'small integers', 1, -2],
  ['SADD', 'small set', 'a', 1],
  ['SADD', 'large set', COMPRESSIBLE, 'b'],
  ['RPUSH', 'list', 1, 'a', COMPRESSIBLE],
  ['ZADD', 'small zset', 1.5, 'a'],
  ['ZADD', 'large zset', 'inf', COMPRESSIBLE],
  ['PFADD', 'visitors', 'a'],
  ...['1-1', '2-1', '3-1'].map((id) => ['XADD', 'stream', id, 'f', 'v']),
  ['XGROUP', 'CREATE', 'stream', 'g', 0],
  ['XREADGROUP', 'GROUP', 'g', 'c', 'STREAMS', 'stream', '>'],
  ['XNACK', 'stream', 'g', 'FAIL', 'IDS', 1, '1-1'],
  ['XADD', 'stream', 'IDMP', 'producer', 'message', '*', 'f', 'v'],
  ['HSETEX', 'small ttl', 'PXAT', FAR, 'FIELDS', 1, 'f', 'v'],
  ['HSETEX', 'large ttl', 'PXAT', FAR, 'FIELDS', 1, 'f', COMPRESSIBLE],
  ['ARSET', 'array', 1000, 5, 1.5, 'a', COMPRESSIBLE],
  ['ARINSERT', 'array', 'b'],
  ['VADD', 'vectors', 'VALUES', 2, 1, 2, 'a'],
  ['FUNCTION', 'LOAD', "#!lua name=l\nredis.register_function('f', function() return 1 end)"],
  ['SELECT', 15],
  ['SET', 'last', 15],
]
