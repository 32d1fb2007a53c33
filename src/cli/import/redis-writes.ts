/**
 * What the commands of Redis do to the keys of an import. Some write a key in a way that import does not know: these are
 * remembered by what they are, so that they can be counted.
 */
import { isOfDatabase } from '../../core/kinds/databases.ts'
import { integerOf } from '../../core/kinds/reading.ts'
import { bytesOfLatin1 } from '../../latin1.ts'
import { Arguments, NOT_AN_INTEGER, wrongNumber } from '../../redis/arguments.ts'
import { copyOptions } from '../../redis/copying.ts'
import { coreKey } from '../../redis/databases.ts'
import { endOfNew, readExpire, UNITS } from '../../redis/expiry.ts'
import { Failure } from '../../redis/reply.ts'
import { inAll, inAny, inFirstAlone } from '../../redis/sets.ts'
import type { Combine } from '../../redis/sets.ts'
import { offsetAt, overwritten, setOptions } from '../../redis/strings.ts'
import { commandOf } from '../../redis/table.ts'
import { WRONG_TYPE } from '../../redis/values.ts'
import { Foreign } from './redis-data.ts'
import type { Hash, Members, RedisData } from './redis-data.ts'

type Write = (data: RedisData, args: Arguments) => void

/** Of keys that are written by these commands. */
const KINDS: readonly [commands: RegExp, one: string][] = [
  [/^[lr](?:push|pushx|pop|trim|set|rem|insert)$|^(?:lmove|rpoplpush|lmpop)$/, 'list'],
  [
    /^(?:z(?:add|rem|incrby|popmin|popmax|mpop)|z\w+store|zrem\w+|geoadd|georadius\w*|geosearchstore)$/,
    'sorted set',
  ],
  [/^x(?:add|del|trim|group|setid|ack|claim|autoclaim|readgroup)$/, 'stream'],
  [/^pf(?:add|merge)$/, 'HyperLogLog'],
]

/** These write a string, a hash or a set in a way that import does not know. The number is the position of the key. */
const OTHER_WRITES = new Map([
  ['setbit', 1],
  ['bitfield', 1],
  ['bitop', 2],
  ['incrbyfloat', 1],
  ['hincrbyfloat', 1],
  ['spop', 1],
  ['restore', 1],
])

/** Of commands that the server does not know. */
const LEAST_WORDS = new Map([['flushall', 1]])
const SCRIPTS = new Set(['eval', 'evalsha', 'fcall', 'function', 'script'])

export function isRedisWrite(word: string): boolean {
  const name = word.toLowerCase()
  return WRITES.has(name) || OTHER_WRITES.has(name) || kindOf(name) !== undefined
}

function kindOf(name: string): string | undefined {
  return KINDS.find(([commands]) => commands.test(name))?.[1]
}

function numberOf(bytes: Uint8Array): bigint {
  const number = bytes.length === 0 ? 0n : integerOf(bytes)
  if (number === undefined) throw new Failure(NOT_AN_INTEGER)
  return number
}

function sum(old: Uint8Array, by: bigint): Uint8Array {
  return bytesOfLatin1(String(numberOf(old) + by))
}

const incrementing =
  (by: (args: Arguments) => bigint): Write =>
  (data, args) => {
    const step = by(args)
    data.changeString(args.key(1), (old) => sum(old, step))
  }

const expiring =
  (name: string, unit: 'EX' | 'PX' | 'EXAT' | 'PXAT'): Write =>
  (data, args) => {
    const hasChanged = data.end(args.key(1), readExpire(args, name, UNITS[unit]!))
    // This time was over whenever the command ran.
    if (hasChanged && args.bigint(2) <= 0n) data.delete(args.key(1))
  }

const settingWithEnd =
  (name: string, unit: 'EX' | 'PX'): Write =>
  (data, args) =>
    data.set(args.key(1), args.bytes(3), {
      end: endOfNew(args, { unit: UNITS[unit]!, at: 2 }, name),
    })

const deleting: Write = (data, args) => {
  for (const key of args.keys()) data.delete(key)
}

const settingFields: Write = (data, args) => {
  if (args.length % 2 !== 0) throw wrongNumber('hset')
  data.change<Hash>(args.key(1), Map, (hash) => {
    for (let at = 2; at < args.length; at += 2) hash.set(args.text(at), args.bytes(at + 1))
  })
}

const settingAll: Write = (data, args) => {
  if (args.length % 2 === 0) throw wrongNumber('mset')
  for (let at = 1; at < args.length; at += 2) data.set(args.key(at), args.bytes(at + 1))
}

const renaming: Write = (data, args) => {
  const [from, to] = [args.key(1), args.key(2)]
  const held = data.find(from)
  if (held === undefined || (args.word(0) === 'RENAMENX' && data.find(to) !== undefined)) return
  data.delete(from)
  data.put(to, held.value, held.until)
}

const copying: Write = (data, args) => {
  const { database, replaces } = copyOptions(args, (at) => args.integer(at))
  if (!data.hasDatabase(database)) return
  const to = coreKey(database, args.text(2))
  const held = data.find(args.key(1))
  if (held === undefined || (!replaces && data.find(to) !== undefined)) return
  const { value, until } = held
  const copy = value instanceof Map ? new Map(value) : value instanceof Set ? new Set(value) : value
  data.put(to, copy, until)
}

/** Leaves the target out if one of the sets cannot be imported. */
const storing =
  (combine: Combine): Write =>
  (data, args) => {
    const target = args.key(1)
    const sets: string[][] = []
    for (const key of args.keys(2)) {
      const value = data.find(key)?.value ?? new Set<string>()
      if (value instanceof Foreign) return data.put(target, value)
      if (!(value instanceof Set)) throw new Failure(WRONG_TYPE)
      sets.push([...value])
    }
    const members = new Set(combine(sets))
    if (members.size === 0) data.delete(target)
    else data.put(target, members)
  }

const moving: Write = (data, args) => {
  const [from, to, member] = [args.key(1), args.key(2), args.text(3)]
  const source = data.find(from)?.value
  if (source === undefined || from === to) return
  if (source instanceof Foreign) return data.put(to, source, data.find(to)?.until)
  let wasThere = false
  data.change<Members>(from, Set, (members) => (wasThere = members.delete(member)))
  if (wasThere) data.change<Members>(to, Set, (members) => void members.add(member))
}

const WRITES = new Map<string, Write>(
  Object.entries({
    select: (data, args) => {
      const database = args.integer(1)
      if (database < 0) throw new Failure('ERR DB index is out of range')
      data.database = database
    },
    set: (data, args) => data.set(args.key(1), args.bytes(2), setOptions(args)),
    setex: settingWithEnd('setex', 'EX'),
    psetex: settingWithEnd('psetex', 'PX'),
    setnx: (data, args) => data.set(args.key(1), args.bytes(2), { needs: 'no key' }),
    getset: (data, args) => data.set(args.key(1), args.bytes(2)),
    mset: settingAll,
    msetnx: (data, args) => {
      const isNew = args.keys().every((key, at) => at % 2 === 1 || data.find(key) === undefined)
      if (isNew) settingAll(data, args)
    },
    append: (data, args) =>
      data.changeString(args.key(1), (old) => Buffer.concat([old, args.bytes(2)])),
    setrange: (data, args) => {
      const [at, part] = [offsetAt(args, 2), args.bytes(3)]
      if (part.length > 0) data.changeString(args.key(1), (old) => overwritten(old, at, part))
    },
    incr: incrementing(() => 1n),
    decr: incrementing(() => -1n),
    incrby: incrementing((args) => args.bigint(2)),
    decrby: incrementing((args) => -args.bigint(2)),
    hset: settingFields,
    hmset: settingFields,
    hsetnx: (data, args) =>
      data.change<Hash>(args.key(1), Map, (hash) => {
        if (!hash.has(args.text(2))) hash.set(args.text(2), args.bytes(3))
      }),
    hincrby: (data, args) =>
      data.change<Hash>(args.key(1), Map, (hash) => {
        const old = hash.get(args.text(2)) ?? new Uint8Array(0)
        hash.set(args.text(2), sum(old, args.bigint(3)))
      }),
    hdel: (data, args) =>
      data.change<Hash>(args.key(1), Map, (hash) => {
        for (const field of args.texts(2)) hash.delete(field)
      }),
    sadd: (data, args) =>
      data.change<Members>(args.key(1), Set, (members) => {
        for (const member of args.texts(2)) members.add(member)
      }),
    srem: (data, args) =>
      data.change<Members>(args.key(1), Set, (members) => {
        for (const member of args.texts(2)) members.delete(member)
      }),
    smove: moving,
    sinterstore: storing(inAll),
    sunionstore: storing(inAny),
    sdiffstore: storing(inFirstAlone),
    del: deleting,
    unlink: deleting,
    getdel: deleting,
    rename: renaming,
    renamenx: renaming,
    copy: copying,
    expire: expiring('expire', 'EX'),
    pexpire: expiring('pexpire', 'PX'),
    expireat: expiring('expireat', 'EXAT'),
    pexpireat: expiring('pexpireat', 'PXAT'),
    persist: (data, args) => data.end(args.key(1), () => 0),
    flushdb: (data, args) => data.clear((key) => isOfDatabase(args.database, key)),
    flushall: (data) => data.clear(() => true),
  } satisfies Record<string, Write>),
)

/** Throws a `Failure` for a command that is wrong, or that import does not know. */
export function runCommand(data: RedisData, words: readonly Uint8Array[], line: number): void {
  data.line = line
  const args = new Arguments(words, data.database)
  const name = args.text(0).toLowerCase()
  const write = WRITES.get(name)
  const keyAt = OTHER_WRITES.get(name) ?? (name === 'xgroup' ? 2 : 1)
  const known = commandOf(words)
  const isKnown = !(known instanceof Failure)
  const least = isKnown ? Math.abs(known.command.arity) : (LEAST_WORDS.get(name) ?? keyAt + 1)
  if (words.length < least) throw wrongNumber(name)
  if (name !== 'select' && !data.hasDatabase(data.database)) return
  if (write !== undefined) return write(data, args)
  const kind = kindOf(name)
  if (kind !== undefined) data.putForeign(args.key(keyAt), new Foreign(kind))
  else if (OTHER_WRITES.has(name)) {
    data.putForeign(args.key(keyAt), new Foreign('key', ` written by ${name.toUpperCase()}`))
  } else if (SCRIPTS.has(name)) data.leftOut.add('script')
  // Not its text, which may be a part of a secret value.
  else if (!isKnown) throw new Failure('import does not know this command')
  else if (known.command.does === 'write' || name === 'discard') {
    throw new Failure(`import cannot read the command ${name.toUpperCase()}`)
  }
}
