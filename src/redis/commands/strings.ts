/** Strings and counters. */
import {
  decideOnce,
  increment,
  makeSetStringCommand,
  removeKey,
} from '../../core/data-types/index.ts'
import type { WriteTransaction } from '../../core/data-types/index.ts'
import { VALUE_BYTES_MAX } from '../../api/limits.ts'
import type { Arguments } from './arguments.ts'
import { SYNTAX, wrongArityError } from './arguments.ts'
import { ALL_KEYS, defineReadCommand, defineWriteCommand } from './command.ts'
import type { Commands, Write, WriteCommand } from './command.ts'
import type { Notify } from '../pubsub/keyspace-events.ts'
import { prepareExpireOrPersist, parseDeadline, UNITS } from './expiry.ts'
import type { Deadline, ExpiryOption } from './expiry.ts'
import type { ReadView } from '../db/read-view.ts'
import { Refusal } from '../monitoring/refusals.ts'
import { Failure, OK } from '../resp/reply.ts'
import type { Reply } from '../resp/reply.ts'
import { readStringValueBytes, keyExists } from '../db/values.ts'

const NOTHING = new Uint8Array(0)
const TOO_LONG = 'ERR string exceeds maximum allowed size (proto-max-bulk-len)'

export interface SetOptions {
  deadline?: Deadline
  keepsTtl?: boolean
  /** XX sets only if the key exists, and NX only if it does not. */
  onlyIf?: 'key' | 'no key'
  /** GET: the reply is the old value. */
  returnsOld?: boolean
}

/** Parses the options of SET. */
export function parseSetOptions(args: Arguments): SetOptions {
  const options: SetOptions = {}
  let end: ExpiryOption | undefined
  for (let at = 3; at < args.length; at++) {
    const word = args.upperCase(at)
    const unit = UNITS[word]
    // As in Redis, an option may be repeated, and the last one counts.
    const hasOtherExpiry = (end !== undefined && end.unit !== unit) || options.keepsTtl === true
    if (word === 'NX' && options.onlyIf !== 'key') options.onlyIf = 'no key'
    else if (word === 'XX' && options.onlyIf !== 'no key') options.onlyIf = 'key'
    else if (word === 'GET') options.returnsOld = true
    else if (word === 'KEEPTTL' && end === undefined) options.keepsTtl = true
    else if (unit !== undefined && !hasOtherExpiry && at + 1 < args.length) {
      end = { unit, at: ++at }
    } else throw new Failure(SYNTAX)
  }
  if (end !== undefined) options.deadline = parseDeadline(args, end, 'set')
  return options
}

/** Prepares SET and its variants. NX, XX, GET and the deadline are evaluated only in the first step. */
function prepareSetCommand(
  key: string,
  value: Uint8Array,
  { deadline, keepsTtl, onlyIf, returnsOld }: SetOptions,
  notify: Notify,
): Write {
  return decideOnce<Reply>((start) => {
    const before = returnsOld === true ? readStringValueBytes(start, key) : null
    const isMet = onlyIf === undefined || keyExists(start, key) === (onlyIf === 'key')
    if (!isMet) return before
    const until = deadline?.(start) ?? (keepsTtl === true ? 'keep' : 0)
    const set = makeSetStringCommand(key, value, until)
    return (txn) => {
      if (until !== 'keep' && until !== 0 && until <= txn.wall) removeKey(txn, key)
      else set(txn)
      notify('set', key)
      if (deadline !== undefined) notify('expire', key)
      return returnsOld === true ? before : OK
    }
  })
}

function defineSetexCommand(name: string, unit: 'EX' | 'PX'): WriteCommand {
  return defineWriteCommand(4, (args, notify) => {
    const deadline = parseDeadline(args, { unit: UNITS[unit]!, at: 2 }, name)
    return prepareSetCommand(args.nonEmptyKey(1), args.bytes(3), { deadline }, notify)
  })
}

function incrementAndNotify(txn: WriteTransaction, key: string, by: bigint, notify: Notify): Reply {
  const sum = increment(txn, key, by)
  notify('incrby', key)
  return sum
}

function defineIncrCommand(by: (args: Arguments) => bigint, arity: number): WriteCommand {
  return defineWriteCommand(arity, (args, notify) => {
    const key = args.nonEmptyKey(1)
    const step = by(args)
    return (txn) => incrementAndNotify(txn, key, step, notify)
  })
}

/** GETRANGE: both ends are included, and negative ones count from the end. */
function sliceInclusive(value: Uint8Array, from: number, to: number): Uint8Array {
  const { length } = value
  if (from < 0 && to < 0 && from > to) return value.subarray(0, 0)
  const first = from < 0 ? Math.max(0, length + from) : from
  const last = to < 0 ? Math.max(0, length + to) : Math.min(to, length - 1)
  return first > last ? value.subarray(0, 0) : value.subarray(first, last + 1)
}

function getrange(view: ReadView, args: Arguments): Uint8Array {
  const [from, to] = [args.integer(2), args.integer(3)]
  return sliceInclusive(readStringValueBytes(view, args.key(1)) ?? NOTHING, from, to)
}

function parseDecrement(args: Arguments): bigint {
  const by = args.bigint(2)
  if (by === -(2n ** 63n)) throw new Failure('ERR decrement would overflow')
  return -by
}

function mset(args: Arguments, notify: Notify, name = 'mset'): Write {
  if (args.length % 2 === 0) throw wrongArityError(name)
  const writes: Write[] = []
  for (let at = 1; at < args.length; at += 2) {
    writes.push(prepareSetCommand(args.nonEmptyKey(at), args.bytes(at + 1), {}, notify))
  }
  let at = 0
  return (txn) => {
    for (; at < writes.length; at++) writes[at]!(txn)
    return OK
  }
}

function msetnx(args: Arguments, notify: Notify): Write {
  const set = mset(args, notify, 'msetnx')
  const keys = Array.from({ length: args.length / 2 - 0.5 }, (_, at) => args.key(2 * at + 1))
  return decideOnce<Reply>((start) => {
    if (keys.some((key) => keyExists(start, key))) return 0
    return (txn) => {
      set(txn)
      return 1
    }
  })
}

export function parseOffsetArgument(args: Arguments, at: number): number {
  const offset = args.integer(at)
  if (offset < 0) throw new Failure('ERR offset is out of range')
  return offset
}

/** SETRANGE: zero bytes fill the gap behind a value that is too short. */
export function overwriteRange(old: Uint8Array, from: number, part: Uint8Array): Uint8Array {
  if (part.length === 0) return old
  if (from + part.length > VALUE_BYTES_MAX) throw new Refusal(TOO_LONG)
  const value = new Uint8Array(Math.max(old.length, from + part.length))
  value.set(old)
  value.set(part, from)
  return value
}

/** Replaces a string by what is made of it, unless that is the string itself. Keeps its TTL. */
function prepareStringEdit(
  key: string,
  change: (old: Uint8Array) => Uint8Array,
  event: string,
  notify: Notify,
): Write {
  return decideOnce<Reply>((start) => {
    const old = readStringValueBytes(start, key) ?? NOTHING
    const value = change(old)
    if (value === old) return old.length
    const set = makeSetStringCommand(key, value, 'keep')
    return (txn) => {
      set(txn)
      notify(event, key)
      return value.length
    }
  })
}

function setrange(args: Arguments, notify: Notify): Write {
  const [key, from, part] = [args.nonEmptyKey(1), parseOffsetArgument(args, 2), args.bytes(3)]
  return prepareStringEdit(key, (old) => overwriteRange(old, from, part), 'setrange', notify)
}

function getex(args: Arguments, notify: Notify): Write {
  const key = args.nonEmptyKey(1)
  const word = args.length > 2 ? args.upperCase(2) : undefined
  const unit = word === undefined ? undefined : UNITS[word]
  const [option, words] = unit === undefined ? ['PERSIST', 1] : [word, 2]
  for (let at = 2; at < args.length; at += words) {
    if (args.upperCase(at) !== option || at + words > args.length) throw new Failure(SYNTAX)
  }
  return decideOnce<Reply>((start) => {
    const value = readStringValueBytes(start, key)
    if (value === null || word === undefined) return value
    // Redis looks at the number only if there is a value.
    const deadline = unit && parseDeadline(args, { unit, at: args.length - 1 }, 'getex')
    const change = prepareExpireOrPersist(key, deadline, notify)
    return (txn) => {
      change(txn)
      return value
    }
  })
}

export const STRINGS: Commands = {
  get: defineReadCommand(2, (view, args) => readStringValueBytes(view, args.key(1))),
  mget: defineReadCommand(
    -2,
    (view, args) =>
      args.keys().map((key) => {
        try {
          return readStringValueBytes(view, key)
        } catch (error) {
          if (error instanceof Failure) return null
          throw error
        }
      }),
    ALL_KEYS,
  ),
  strlen: defineReadCommand(
    2,
    (view, args) => readStringValueBytes(view, args.key(1))?.length ?? 0,
  ),
  getrange: defineReadCommand(4, getrange),
  substr: defineReadCommand(4, getrange),
  set: defineWriteCommand(-3, (args, notify) =>
    prepareSetCommand(args.nonEmptyKey(1), args.bytes(2), parseSetOptions(args), notify),
  ),
  setex: defineSetexCommand('setex', 'EX'),
  psetex: defineSetexCommand('psetex', 'PX'),
  setnx: defineWriteCommand(3, (args, notify) => {
    const set = prepareSetCommand(args.nonEmptyKey(1), args.bytes(2), { onlyIf: 'no key' }, notify)
    return (txn) => (set(txn) === OK ? 1 : 0)
  }),
  getset: defineWriteCommand(3, (args, notify) =>
    prepareSetCommand(args.nonEmptyKey(1), args.bytes(2), { returnsOld: true }, notify),
  ),
  getdel: defineWriteCommand(2, (args, notify) => {
    const key = args.nonEmptyKey(1)
    let value: Uint8Array | null | undefined
    return (txn) => {
      value ??= readStringValueBytes(txn, key)
      // Also if it has expired here: elsewhere it may have been extended.
      removeKey(txn, key)
      if (value === null) return null
      notify('del', key)
      return value
    }
  }),
  getex: defineWriteCommand(-2, getex),
  mset: defineWriteCommand(-3, mset, [1, -1, 2]),
  msetnx: defineWriteCommand(-3, msetnx, [1, -1, 2]),
  append: defineWriteCommand(3, (args, notify) => {
    const more = args.bytes(2)
    return prepareStringEdit(
      args.nonEmptyKey(1),
      (old) => Buffer.concat([old, more]),
      'append',
      notify,
    )
  }),
  setrange: defineWriteCommand(4, setrange),
  incr: defineIncrCommand(() => 1n, 2),
  decr: defineIncrCommand(() => -1n, 2),
  incrby: defineIncrCommand((args) => args.bigint(2), 3),
  decrby: defineIncrCommand(parseDecrement, 3),
}
