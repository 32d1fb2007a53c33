/** What `batch` takes, and how it is sent to the daemon. */
import { getArgumentValue, isOperationName, OPERATIONS } from '../api/data-types.ts'
import type {
  Argument,
  ArgumentsOf,
  ArgumentValues,
  Flat,
  OperationName,
} from '../api/data-types.ts'
import { refuseUnknownFields } from '../control/format/json.ts'
import type { SentOperation } from '../control/format/mutation-json.ts'
import { HearsayError, wrongTypeError } from '../errors.ts'
import { encodeKey, encodeValue } from './text.ts'
import type { Value } from './text.ts'

/** Beyond the daemon's argument types, the client takes a string for bytes, and a `number` for every numeric type. */
interface ClientValues extends Omit<ArgumentValues, 'bytes' | 'integer' | 'decimal'> {
  bytes: Value
  integer: number | bigint
  decimal: number | string
}

/**
 * The name of a hash field is text, like a key. The argument `beside`, which adds a concurrent value to a field, is
 * omitted: only import and HTTP offer it.
 */
type ClientArguments<Given> = {
  [N in keyof Given as Exclude<N, 'beside'>]: N extends 'field' ? string : Given[N]
}

type TableWrite = {
  [Op in OperationName]: Flat<
    { op: Op; key: string } & ClientArguments<ArgumentsOf<Op, ClientValues>>
  >
}[Exclude<OperationName, 'expire'>]

/** One write. The key expires after `ttlMs`. With a version `token`, only the values that it names are replaced. */
export type Write =
  | {
      op: 'put'
      key: string
      value: Value
      ttlMs?: number
      fixed?: boolean
      token?: string | undefined
    }
  | { op: 'delete'; key: string; token?: string | undefined }
  | { op: 'expire'; key: string; ttlMs: number }
  | TableWrite

const ARGUMENTS = Object.values(OPERATIONS).flatMap((all) => all.map(({ name }) => name))
/** The fields that a write may have. Only import and HTTP have `beside` and `expiresAt`. */
const FIELDS = new Set([
  'op',
  'key',
  'ttlMs',
  'fixed',
  'token',
  ...ARGUMENTS.filter((name) => name !== 'beside' && name !== 'expiresAt'),
])

/**
 * Converts a write to the form of the daemon. Throws BAD_REQUEST for a misspelt or misplaced field: a value that should
 * expire would be kept forever.
 *
 * @internal
 */
export function toOperation(write: Write): SentOperation {
  refuseUnknownFields(write, FIELDS)
  const operation = toOperationIgnoringExtraFields(write)
  for (const [name, value] of Object.entries<unknown>(write)) {
    if (value === undefined || name in operation) continue
    const hint = name === 'ttlMs' ? ": add a write with op 'expire' to the batch" : ''
    throw new HearsayError('BAD_REQUEST', `${write.op} does not take ${name}${hint}`)
  }
  return operation
}

function toOperationIgnoringExtraFields(write: Write): SentOperation {
  const { op } = write
  const key = encodeKey(write.key)
  if (op === 'put')
    return {
      op,
      key,
      value: encodeValue(write.value),
      ...expiryOf(write.ttlMs),
      ...parseFixedTtlOption(write.fixed),
      ...parseTokenOption(write.token),
    }
  if (op === 'delete') return { op, key, ...parseTokenOption(write.token) }
  if (op === 'expire') return { op, key, ttlMs: checkTtl(write.ttlMs) }
  if (!isOperationName(op)) {
    throw new TypeError(`op must be put, delete, incr and so on, not ${String(op)}`)
  }
  const all = OPERATIONS[op].map((one) => [
    one.name,
    convertArgument(one, getArgumentValue(write, one)),
  ])
  return {
    op,
    key,
    ...Object.fromEntries(all.filter(([, value]) => value !== undefined)),
  } as SentOperation
}

function convertArgument({ name, type }: Argument, value: unknown): unknown {
  if (type === 'integer') return toBigIntOrThrow(value as number | bigint | undefined)
  if (type === 'decimal' && typeof value === 'number') return String(value)
  const isNumber = type === 'score' || type === 'index'
  if (isNumber && value !== undefined && (typeof value !== 'number' || Number.isNaN(value))) {
    throw wrongTypeError(name, 'a number', value)
  }
  if (type === 'index' && value !== undefined) return Number(toBigIntOrThrow(value as number, name))
  if (type !== 'bytes') return value
  if (name === 'field') return encodeKey(value as string, 'the field')
  return encodeValue(value as Value, `the ${name}`)
}

function expiryOf(ttlMs: number | undefined): { ttlMs?: number } {
  return ttlMs === undefined ? {} : { ttlMs: checkTtl(ttlMs) }
}

function parseFixedTtlOption(fixed: unknown): { fixed?: boolean } {
  if (fixed === undefined) return {}
  if (typeof fixed !== 'boolean') throw wrongTypeError('fixed', 'a boolean', fixed)
  return { fixed }
}

function parseTokenOption(token: unknown): { token?: string } {
  if (token === undefined) return {}
  if (typeof token !== 'string') throw wrongTypeError('token', 'a string', token)
  return { token }
}

function checkTtl(ttlMs: number): number {
  if (Number.isSafeInteger(ttlMs) && ttlMs > 0) return ttlMs
  throw new HearsayError(
    'BAD_REQUEST',
    `ttlMs must be an integer of milliseconds above 0, not ${quoteValue(ttlMs)}`,
  )
}

function toBigIntOrThrow(by: number | bigint = 1, name = 'by'): bigint {
  if (typeof by === 'bigint' || Number.isSafeInteger(by)) return BigInt(by)
  throw new HearsayError('BAD_REQUEST', `${name} must be an integer, not ${quoteValue(by)}`)
}

/**
 * Formats a value for an error message. A string gets quotes, because digits from the environment would otherwise look
 * like a valid number.
 */
function quoteValue(value: unknown): string {
  return typeof value === 'string' ? `the string ${JSON.stringify(value)}` : String(value)
}
