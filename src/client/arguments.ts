/**
 * Validates the arguments of the client's methods, also for programs without types: an argument either takes effect or
 * is rejected. An unknown option that cannot make the result wrong only causes a warning, because existing programs may
 * pass one.
 */
import { EXPIRY_MS_MAX, PEERS_WAITED_FOR_MAX, WAIT_MS_MAX } from '../api/limits.ts'
import { HearsayError, wrongTypeError } from '../errors.ts'
import { findClosestName } from '../util/nearest.ts'
import type { ConfirmOptions, SessionOptions } from './options.ts'
import type { Value } from './text.ts'

/** Converts an option to the form that the client needs. Throws if the value is invalid. */
type Reader = (value: unknown, name: string) => unknown

export interface Signature {
  /** How many arguments come before the options. */
  before: number
  options?: Readonly<Record<string, Reader>>
  /** If this is set, the second argument must be a plain object, and this text names it in the error message. */
  record?: string
  /** The method is an async generator, so a wrong argument throws at the first iteration. */
  streams?: true
}

/** Also takes digits as text, because settings often come from the environment. */
const parseNumberOption: Reader = (value, name) => {
  const isDigits = typeof value === 'string' && /^-?\d+$/.test(value)
  if (isDigits || typeof value === 'bigint') return Number(value)
  if (typeof value === 'number') return value
  throw wrongTypeError(name, 'a number', value)
}

/** Throws BAD_REQUEST, as the daemon would. */
function createRangeChecker(wanted: string, test: (value: number) => boolean): Reader {
  return (value, name) => {
    const number = parseNumberOption(value, name) as number
    if (test(number)) return number
    throw new HearsayError('BAD_REQUEST', `${name} must be ${wanted}, not ${number}`)
  }
}

function integer(least: number, most = Number.MAX_SAFE_INTEGER): Reader {
  const wanted = `an integer from ${least}${most === Number.MAX_SAFE_INTEGER ? '' : ` to ${most}`}`
  return createRangeChecker(wanted, (n) => Number.isInteger(n) && n >= least && n <= most)
}

/** An infinite bound excludes nothing, so it is the same as none. */
function orUnbounded(read: Reader, infinite = Infinity): Reader {
  return (value, name) => (value === infinite ? undefined : read(value, name))
}

/** Reads a score, or a duration that only the client uses. Either may be infinite or negative. */
const anyNumber = createRangeChecker('a number', (value) => !Number.isNaN(value))
const index = createRangeChecker('an integer', Number.isSafeInteger)
/** `validateOptions` checks the range of `timeoutMs`, which depends on the other options. */
const timeoutMs: Reader = (value, name) => parseNumberOption(value, name)
const waitMs = integer(0, WAIT_MS_MAX)
const ttlMs = createRangeChecker(
  `an integer of milliseconds above 0 and at most ${EXPIRY_MS_MAX}`,
  (value) => Number.isInteger(value) && value > 0 && value <= EXPIRY_MS_MAX,
)

const parseBooleanOption: Reader = (value, name) => {
  if (([true, 'true', 1] as unknown[]).includes(value)) return true
  if (([false, 'false', 0] as unknown[]).includes(value)) return false
  throw wrongTypeError(name, 'a boolean', value)
}

function createTypeChecker(wanted: string, test: (value: unknown) => boolean): Reader {
  return (value, name) => {
    if (test(value)) return value
    throw wrongTypeError(name, wanted, value)
  }
}

const text = createTypeChecker('a string', (value) => typeof value === 'string')
const signal = createTypeChecker(
  'an AbortSignal',
  (value) => typeof value === 'object' && value !== null && 'aborted' in value,
)
const listener = createTypeChecker('a function', (value) => typeof value === 'function')
const parseTextOrBytesOption: Reader = (value) => {
  if (value === 'text' || value === 'bytes') return value
  throw new TypeError("as must be 'text' or 'bytes'")
}
const conditions = createTypeChecker('a string or an array of strings', (value) =>
  [value].flat().every((one) => typeof one === 'string'),
)

const cursor = createTypeChecker('a { member, score } of the previous page', (value) => {
  const { score } = value as { score?: unknown }
  return typeof score === 'number' && !Number.isNaN(score)
})

const parseWhenFullOption: Reader = (value) => {
  if (value === 'wait' || value === 'drop-oldest' || value === 'fail') return value
  throw new TypeError("whenFull must be 'wait', 'drop-oldest' or 'fail'")
}

const unchecked: Reader = (value) => value

const AS = { as: parseTextOrBytesOption }
const CALL = { deadlineMs: anyNumber, signal }
const CONFIRM = {
  wait: integer(1, PEERS_WAITED_FOR_MAX),
  timeoutMs,
  allowWriteBehind: parseBooleanOption,
  ...CALL,
}
const TTL = { ttlMs, fixed: parseBooleanOption }
const ANY_READ = { allowBehind: parseBooleanOption, ...CALL }
const AWAITED = { after: text, staleMs: orUnbounded(integer(0)), timeoutMs }
const READ = { ...AWAITED, ...ANY_READ }

const writing = (before: number): Signature => ({ before, options: CONFIRM })
const GET: Signature = { before: 1, options: { ...AS, ...READ } }
const POP: Signature = { ...writing(1), options: { ...AS, ...CONFIRM } }
const STREAM: Signature = { before: 1, streams: true }
const RANGE: Signature = {
  before: 1,
  options: {
    ...GET.options,
    start: orUnbounded(index, -Infinity),
    stop: orUnbounded(index),
    reverse: parseBooleanOption,
    // Only a sorted set takes the next three options. For a list the daemon answers WRONG_KIND.
    from: anyNumber,
    before: anyNumber,
    cursor,
  },
}
const QUERY = {
  from: text,
  before: text,
  reverse: parseBooleanOption,
  after: text,
  limit: orUnbounded(integer(1)),
  delimiter: text,
  where: conditions,
  whereJson: conditions,
  siblings: parseBooleanOption,
  onScanned: listener,
  ...ANY_READ,
}
const VARIADIC: Signature = { before: Infinity }

export const CONNECT: Signature = {
  before: 0,
  options: {
    socket: text,
    map: text,
    url: text,
    tokenFile: text,
    caFile: text,
    plainHttp: parseBooleanOption,
    retryTimeoutMs: anyNumber,
    waitForReady: parseBooleanOption,
    readyTimeoutMs: anyNumber,
    ...CALL,
  },
}

export const SESSION: Signature = {
  before: 1,
  options: {
    timeoutMs: parseNumberOption,
    deadlineMs: parseNumberOption,
    allowBehind: parseBooleanOption,
    allowWriteBehind: parseBooleanOption,
  },
}

/**
 * Checks the numeric options of a session. Each call of the session does this and rejects. `session()` does not,
 * because it is synchronous, and programs do not expect it to throw for these. Throws BAD_REQUEST.
 */
export function checkSessionRanges(options: SessionOptions): void {
  waitMs(options.timeoutMs ?? 0, 'timeoutMs')
  anyNumber(options.deadlineMs ?? 0, 'deadlineMs')
}

/** Rejects a pattern of map names, because results do not say which map a key is from. Throws BAD_ARGUMENT. */
export function rejectMapPattern(map: string | undefined): void {
  if (map?.endsWith('*') !== true) return
  const message = `${map} is a pattern: name one map, or use ControlClient to list or watch several`
  throw new HearsayError('BAD_ARGUMENT', message)
}

export const METHODS = {
  ready: { before: 0, options: { waitMs: anyNumber, ...CALL } },
  syncState: { before: 0, options: CALL },
  get: GET,
  getAll: GET,
  getMany: { before: 1, options: { ...AS, ...ANY_READ } },
  put: { before: 2, options: { ...CONFIRM, ...TTL, token: text } },
  update: { before: 2, options: { ...AS, ...AWAITED, ...CONFIRM, ...TTL } },
  append: {
    before: 2,
    options: { ...CONFIRM, ...TTL, whenFull: parseWhenFullOption, onWait: listener },
  },
  lease: {
    before: 2,
    options: {
      ...CONFIRM,
      wait: integer(0, PEERS_WAITED_FOR_MAX),
      ttlMs: parseNumberOption,
      check: unchecked,
      toleratedFailures: unchecked,
      onStatus: listener,
    },
  },
  delete: { before: 1, options: { ...CONFIRM, token: text } },
  list: { ...STREAM, options: { ...AS, ...QUERY, fields: parseBooleanOption } },
  count: { before: 1, options: QUERY },
  watch: { ...STREAM, options: { ...AS, changesOnly: parseBooleanOption, signal } },
  watchBatches: { ...STREAM, options: { ...AS, signal } },
  batch: writing(1),
  incr: writing(2),
  expire: writing(2),
  persist: writing(1),
  hset: { ...writing(2), record: 'the fields' },
  hget: { ...GET, before: 2 },
  hgetall: GET,
  hdel: writing(2),
  hincr: writing(3),
  sadd: VARIADIC,
  srem: VARIADIC,
  smembers: GET,
  sismember: { before: 2, options: READ },
  incrFloat: writing(2),
  hincrFloat: writing(3),
  zadd: {
    before: 2,
    record: 'the scores',
    options: { ...CONFIRM, greater: parseBooleanOption, less: parseBooleanOption },
  },
  zincr: writing(3),
  zrem: VARIADIC,
  zscore: { before: 2, options: READ },
  zrange: RANGE,
  lpush: VARIADIC,
  rpush: VARIADIC,
  lrange: RANGE,
  ltrim: writing(3),
  lrem: writing(3),
  lpop: POP,
  rpop: POP,
} satisfies Record<string, Signature>

/** Derives the signature for a `JsonClient`. */
function ofJson({ options = {}, ...signature }: Signature, more = {}): Signature {
  const { as: _as, fields: _fields, delimiter: _delimiter, ...kept } = options
  return { ...signature, options: { ...kept, ...more } }
}

export const JSON_METHODS = {
  get: ofJson(METHODS.get),
  getAll: ofJson(METHODS.getAll),
  getMany: ofJson(METHODS.getMany),
  put: ofJson(METHODS.put),
  update: ofJson(METHODS.update),
  list: ofJson(METHODS.list, { onInvalid: listener }),
  watch: ofJson(METHODS.watch, { onInvalid: listener }),
  watchBatches: ofJson(METHODS.watchBatches, { onInvalid: listener }),
}

/** A hash has neither version tokens nor a fixed TTL. */
export const RECORD_METHODS = {
  get: JSON_METHODS.get,
  getMany: JSON_METHODS.getMany,
  conflicts: JSON_METHODS.get,
  put: ofJson(writing(2), { ttlMs }),
  update: ofJson({ ...writing(2), record: 'the fields' }, { ...AWAITED, ttlMs }),
  incr: ofJson(writing(3)),
  delete: ofJson(writing(1)),
  list: JSON_METHODS.list,
  watch: JSON_METHODS.watch,
}

type CallOptionName = keyof typeof CONFIRM | keyof typeof READ

/** The options that belong to the operation itself, and not to how its call waits. */
export function withoutCallOptions<T extends object>(options: T): Omit<T, CallOptionName> {
  const own = Object.entries(options).filter(([name]) => !(name in CONFIRM || name in READ))
  return Object.fromEntries(own) as Omit<T, CallOptionName>
}

/** Any number of values, which the options of the write may follow. */
export type Variadic = Value[] | [...values: Value[], options: ConfirmOptions]

/** The last argument is the options if it has only their names. Any other object is a wrong value, and is refused as one. */
export function splitVariadic(given: Variadic): [Value[], ConfirmOptions] {
  const last = given.at(-1)
  if (!isRecord(last) || Object.keys(last).some((name) => !Object.hasOwn(CONFIRM, name)))
    return [given as Value[], {}]
  return [given.slice(0, -1) as Value[], validateOptions('a write', writing(0), last)]
}

/** These patterns match the released formats of version tokens (`daemon/data/token.ts`). */
const VARINT = '[\\x80-\\xff]{0,7}[\\x00-\\x7f]'
const DOT = `.{16}${VARINT}`
const TOKEN = new RegExp(`^(?:\\x01.{4}|\\x02.{4}${DOT}${VARINT})(?:${DOT})*$`, 's')

/**
 * Whether the text looks like a version token. Its checksum cannot be verified without the key, so some random keys
 * match too.
 */
function hasShapeOfToken(text: string): boolean {
  const bytes = Buffer.from(text, 'base64url')
  return bytes.toString('base64url') === text && TOKEN.test(bytes.toString('latin1'))
}

let hasWarnedOfToken = false

/**
 * In a listing, `after` is the last key of a page, but in `get` it is a version token to wait for. A token given to a
 * listing would silently be taken for a key, so this throws BAD_REQUEST. If the text begins with the prefix it may
 * really be a key, and only causes a warning.
 */
export function rejectTokenAsPageKey(prefix: string, after: string | undefined): void {
  if (after === undefined || !hasShapeOfToken(after)) return
  const message =
    'after looks like a token, but in list and count it is the last key of the previous page. To wait for a write, first read its key with { after: token }'
  if (!after.startsWith(prefix)) throw new HearsayError('BAD_REQUEST', message)
  if (!hasWarnedOfToken)
    process.emitWarning(message, { type: 'HearsayWarning', code: 'HEARSAY_UNKNOWN_OPTION' })
  hasWarnedOfToken = true
}

type Method = (this: unknown, ...args: unknown[]) => unknown

/** Wraps each method with the check of its arguments. The call compiles only if each has a signature. */
export function installArgumentChecks<T>(
  prototype: T,
  signatures: Record<Exclude<keyof T, 'socket' | 'map' | 'json' | 'record' | 'session'>, Signature>,
): void {
  const methods = prototype as Record<string, Method>
  for (const [name, signature] of Object.entries<Signature>(signatures)) {
    const method = methods[name]!
    methods[name] = function (...args) {
      try {
        return method.apply(this, validateArguments(name, signature, args))
      } catch (error) {
        return signature.streams === true ? throwingGenerator(error) : Promise.reject(error)
      }
    }
  }
}

async function* throwingGenerator(error: unknown): AsyncGenerator<never> {
  yield await Promise.reject(error)
}

/** The arguments as the method needs them. Throws a TypeError. */
export function validateArguments(
  method: string,
  signature: Signature,
  args: unknown[],
): unknown[] {
  const { before, options: known = {}, record } = signature
  // A method that is used as a callback, as in keys.map(map.get, map), also gets an index and the array.
  if (Array.isArray(args[2]) && typeof args[1] === 'number' && args[2][args[1]] === args[0])
    return args.slice(0, before)
  if (record !== undefined && !isRecord(args[1])) {
    throw new TypeError(
      `${record} of ${method} must be a plain object: ${method}(key, { name: value })`,
    )
  }
  if (args.length <= before) return args
  const [options, ...surplus] = args.slice(before)
  const isGiven = options !== undefined && options !== null
  if (isGiven && !isRecord(options) && signature.options !== undefined) {
    throw wrongTypeError(
      `the options of ${method}`,
      `an object such as { ${Object.keys(known).join(', ')} }`,
      options,
    )
  }
  if ((isGiven && !isRecord(options)) || surplus.some((one) => one !== undefined)) {
    throw new TypeError(`${method} has too many arguments`)
  }
  return [
    ...args.slice(0, before),
    isGiven ? validateOptions(method, signature, options) : undefined,
  ]
}

function validateOptions(
  method: string,
  signature: Signature,
  given: Record<string, unknown>,
): object {
  const { options: known = {} } = signature
  const options = { ...given }
  for (const [name, read] of Object.entries(known)) {
    const value = given[name]
    if (value !== undefined && value !== null) options[name] = read(value, name)
    else if (value === null && (name === 'timeoutMs' || name in CALL)) delete options[name]
  }
  if (known.timeoutMs === timeoutMs && options.timeoutMs !== undefined) {
    // Programs pass the same timeout to all calls, so one that is out of range is rejected only by a call that waits
    // for other daemons.
    const waits = ['wait', 'after', 'staleMs'].some(
      (name) => name in known && options[name] !== undefined,
    )
    const ms = options.timeoutMs as number
    if (waits && options.wait !== 0) waitMs(ms, 'timeoutMs')
    else options.timeoutMs = Math.min(Math.max(Math.ceil(ms) || 0, 0), WAIT_MS_MAX)
  }
  for (const [name, value] of Object.entries(given)) {
    if (value === undefined || Object.hasOwn(known, name)) continue
    // Without its effect, as of a misspelt `token` or `map`, the call could lose or misplace a value.
    const [names, meant] = [Object.keys(known), findClosestName(name, Object.keys(known))]
    const hint = meant === undefined ? `it takes ${names.join(', ')}` : `did you mean "${meant}"?`
    throw new HearsayError('BAD_REQUEST', `${method} does not take ${name}; ${hint}`)
  }
  return options
}

/** Whether it is a plain object. The entries of an array or a Map are no properties, and would be ignored. */
function isRecord(value: unknown): value is Record<string, unknown> {
  return Object.prototype.toString.call(value) === '[object Object]'
}
