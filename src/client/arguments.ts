/**
 * An argument is obeyed or refused, also in a program without types. Only an unknown option is let pass, with a warning,
 * because released programs may give one.
 */
import { WHEN_FULL } from '../control/client/producer.ts'
import { HearsayError, wrongTypeError } from '../errors.ts'
import { findClosestName } from '../util/nearest.ts'

/** Returns the value as the client needs it. Throws if it cannot be obeyed. */
type Reader = (value: unknown, name: string) => unknown

export interface Signature {
  /** How many arguments come before the options. */
  before: number
  options?: Readonly<Record<string, Reader>>
  /** The method refuses unknown options itself. */
  isStrict?: true
  /** The second argument has names and their values. */
  record?: string
  /** The method is a generator, which throws when it is read. */
  streams?: true
}

/** Also takes digits as text, because settings often come from the environment. */
const parseNumberOption: Reader = (value, name) => {
  const isDigits = typeof value === 'string' && /^-?\d+$/.test(value)
  if (isDigits || typeof value === 'bigint') return Number(value)
  if (typeof value === 'number') return value
  throw wrongTypeError(name, 'a number', value)
}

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
  (value) => value instanceof Object && 'aborted' in value,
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
  if ((WHEN_FULL as readonly unknown[]).includes(value)) return value
  throw new TypeError("whenFull must be 'wait', 'drop-oldest' or 'fail'")
}

const CONFIRM = { wait: parseNumberOption, timeoutMs: parseNumberOption }
const GET: Signature = {
  before: 1,
  options: {
    as: parseTextOrBytesOption,
    after: text,
    staleMs: parseNumberOption,
    timeoutMs: parseNumberOption,
  },
}
const WHOLE: Signature = { before: 1, options: { as: parseTextOrBytesOption } }
const RANGE: Signature = {
  before: 1,
  options: {
    as: parseTextOrBytesOption,
    start: parseNumberOption,
    stop: parseNumberOption,
    reverse: parseBooleanOption,
  },
  isStrict: true,
}
const QUERY = {
  from: text,
  before: text,
  reverse: parseBooleanOption,
  after: text,
  limit: parseNumberOption,
  delimiter: text,
  where: conditions,
  whereJson: conditions,
  onScanned: listener,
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
    retryTimeoutMs: parseNumberOption,
    patienceMs: parseNumberOption,
    waitForReady: parseBooleanOption,
    readyTimeoutMs: parseNumberOption,
  },
}

/** Keys of several maps could not be told apart in the results of this client. Throws BAD_ARGUMENT. */
export function rejectMapPattern(map: string | undefined): void {
  if (map?.endsWith('*') !== true) return
  const message = `${map} is a pattern: name one map, or use ControlClient to list or watch several`
  throw new HearsayError('BAD_ARGUMENT', message)
}

export const METHODS = {
  ready: { before: 0, options: { waitMs: parseNumberOption, signal } },
  get: GET,
  getAll: GET,
  put: {
    before: 2,
    options: { ...CONFIRM, ttlMs: parseNumberOption, fixed: parseBooleanOption },
    isStrict: true,
  },
  append: {
    before: 2,
    options: {
      ttlMs: parseNumberOption,
      fixed: parseBooleanOption,
      whenFull: parseWhenFullOption,
      onWait: listener,
      signal,
    },
    isStrict: true,
  },
  lease: { before: 2, options: { ttlMs: parseNumberOption, onStatus: listener }, isStrict: true },
  delete: { before: 1, options: { ...CONFIRM, token: text } },
  list: {
    before: 1,
    options: { as: parseTextOrBytesOption, ...QUERY, fields: parseBooleanOption },
    streams: true,
  },
  count: { before: 1, options: QUERY },
  watch: {
    before: 1,
    options: { as: parseTextOrBytesOption, changesOnly: parseBooleanOption, signal },
    streams: true,
  },
  watchBatches: { before: 1, options: { as: parseTextOrBytesOption, signal }, streams: true },
  batch: { before: 1, options: CONFIRM },
  incr: { before: 2 },
  expire: { before: 2 },
  persist: { before: 1 },
  hset: { before: 2, record: 'the fields' },
  hget: { before: 2, options: { as: parseTextOrBytesOption } },
  hgetall: WHOLE,
  hdel: { before: 2 },
  hincr: { before: 3 },
  sadd: VARIADIC,
  srem: VARIADIC,
  smembers: WHOLE,
  sismember: { before: 2 },
  incrFloat: { before: 2 },
  hincrFloat: { before: 3 },
  zadd: {
    before: 2,
    record: 'the scores',
    options: { greater: parseBooleanOption, less: parseBooleanOption },
    isStrict: true,
  },
  zincr: { before: 3 },
  zrem: VARIADIC,
  zscore: { before: 2 },
  zrange: {
    ...RANGE,
    options: { ...RANGE.options, from: parseNumberOption, before: parseNumberOption, cursor },
  },
  lpush: VARIADIC,
  rpush: VARIADIC,
  lrange: RANGE,
  ltrim: { before: 3 },
  lrem: { before: 3 },
  lpop: WHOLE,
  rpop: WHOLE,
} satisfies Record<string, Signature>

type Method = (this: unknown, ...args: unknown[]) => unknown

/** Puts the check before each method. It compiles only if each has a signature. */
export function installArgumentChecks<T>(
  prototype: T,
  signatures: Record<Exclude<keyof T, 'socket' | 'map'>, Signature>,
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
  // As in keys.map(map.get, map), which adds an index and the array.
  if (Array.isArray(args[2]) && typeof args[1] === 'number' && args[2][args[1]] === args[0])
    return args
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
    isGiven ? validateOptions(method, signature, options as Record<string, unknown>) : undefined,
  ]
}

function validateOptions(
  method: string,
  signature: Signature,
  given: Record<string, unknown>,
): object {
  const { options: known = {}, isStrict = false } = signature
  const options = { ...given }
  for (const [name, read] of Object.entries(known)) {
    const value = given[name]
    if (value !== undefined && value !== null) options[name] = read(value, name)
  }
  for (const [name, value] of isStrict ? [] : Object.entries(given)) {
    if (value !== undefined && !Object.hasOwn(known, name))
      warnOfUnknownOption(method, name, Object.keys(known))
  }
  return options
}

/** An array, a Map and the like have no names of their own that could be meant. */
function isRecord(value: unknown): boolean {
  return Object.prototype.toString.call(value) === '[object Object]'
}

const WARNINGS_MAX = 100
const warned = new Set<string>()

function warnOfUnknownOption(method: string, name: string, known: readonly string[]): void {
  const meant = findClosestName(name, known)
  const message = `${method} ignores the option ${name}${meant === undefined ? '' : `; did you mean ${meant}?`}`
  if (warned.has(message) || warned.size >= WARNINGS_MAX) return
  warned.add(message)
  process.emitWarning(message, { type: 'HearsayWarning', code: 'HEARSAY_UNKNOWN_OPTION' })
}
