/** What `batch` takes, and how it is sent to the daemon. */
import { argumentOf, isOperationName, OPERATIONS } from '../api/data-types.ts'
import type {
  Argument,
  ArgumentsOf,
  ArgumentValues,
  Flat,
  OperationName,
} from '../api/data-types.ts'
import { refuseUnknownFields } from '../control/format/json.ts'
import type { Operation } from '../api/daemon.ts'
import { HearsayError, wrongType } from '../errors.ts'
import { bytesOfKey, bytesOfValue } from './text.ts'
import type { Value } from './text.ts'

/** The client also takes text for bytes, and a number for any number. */
interface ClientValues extends Omit<ArgumentValues, 'bytes' | 'integer' | 'decimal'> {
  bytes: Value
  integer: number | bigint
  decimal: number | string
}

/** A field is text, like a key. Only import and HTTP have `beside`. */
type ClientArguments<Given> = {
  [N in keyof Given as Exclude<N, 'beside'>]: N extends 'field' ? string : Given[N]
}

type TableWrite = {
  [Op in OperationName]: Flat<
    { op: Op; key: string } & ClientArguments<ArgumentsOf<Op, ClientValues>>
  >
}[Exclude<OperationName, 'expire'>]

/** One write. `ttlMs`: the key expires after this time. */
export type Write =
  | { op: 'put'; key: string; value: Value; ttlMs?: number; fixed?: boolean }
  | { op: 'delete'; key: string }
  | { op: 'expire'; key: string; ttlMs: number }
  | TableWrite

const ARGUMENTS = Object.values(OPERATIONS).flatMap((all) => all.map(({ name }) => name))
/** Not `beside` and `expiresAt`, which only import and HTTP have. */
const FIELDS = new Set([
  'op',
  'key',
  'ttlMs',
  'fixed',
  ...ARGUMENTS.filter((name) => name !== 'beside' && name !== 'expiresAt'),
])

/** Throws BAD_REQUEST for a misspelt or misplaced name: a value would be kept forever that was meant to expire. */
export function operationOf(write: Write): Operation {
  refuseUnknownFields(write, FIELDS)
  const operation = translated(write)
  for (const [name, value] of Object.entries<unknown>(write)) {
    const isExpiry = name === 'ttlMs'
    if (value === undefined || (isExpiry ? 'expiresAt' : name) in operation) continue
    const hint = isExpiry ? ": add a write with op 'expire' to the batch" : ''
    throw new HearsayError('BAD_REQUEST', `${write.op} does not take ${name}${hint}`)
  }
  return operation
}

function translated(write: Write): Operation {
  const { op } = write
  const key = bytesOfKey(write.key)
  if (op === 'put')
    return {
      op,
      key,
      value: bytesOfValue(write.value),
      ...expiryOf(write.ttlMs),
      ...fixedOf(write.fixed),
    }
  if (op === 'delete') return { op, key }
  if (op === 'expire') return { op, key, expiresAt: Date.now() + spanOf(write.ttlMs) }
  if (!isOperationName(op)) {
    throw new TypeError(`op must be put, delete, incr and so on, not ${String(op)}`)
  }
  const all = OPERATIONS[op].map((one) => [
    one.name,
    translatedArgument(one, argumentOf(write, one)),
  ])
  return {
    op,
    key,
    ...Object.fromEntries(all.filter(([, value]) => value !== undefined)),
  } as Operation
}

function translatedArgument({ name, type }: Argument, value: unknown): unknown {
  if (type === 'integer') return wholeOf(value as number | bigint | undefined)
  if (type === 'decimal' && typeof value === 'number') return String(value)
  const isNumber = type === 'score' || type === 'index'
  if (isNumber && value !== undefined && (typeof value !== 'number' || Number.isNaN(value))) {
    throw wrongType(name, 'a number', value)
  }
  if (type === 'index' && value !== undefined) return Number(wholeOf(value as number, name))
  if (type !== 'bytes') return value
  if (name === 'field') return bytesOfKey(value as string, 'the field')
  return bytesOfValue(value as Value, `the ${name}`)
}

function expiryOf(ttlMs: number | undefined): { expiresAt?: number } {
  return ttlMs === undefined ? {} : { expiresAt: Date.now() + spanOf(ttlMs) }
}

function fixedOf(fixed: unknown): { fixed?: boolean } {
  if (fixed === undefined) return {}
  if (typeof fixed !== 'boolean') throw wrongType('fixed', 'a boolean', fixed)
  return { fixed }
}

function spanOf(ttlMs: number): number {
  if (Number.isSafeInteger(ttlMs) && ttlMs > 0) return ttlMs
  throw new HearsayError(
    'BAD_REQUEST',
    `ttlMs must be an integer of milliseconds above 0, not ${shown(ttlMs)}`,
  )
}

function wholeOf(by: number | bigint = 1, name = 'by'): bigint {
  if (typeof by === 'bigint' || Number.isSafeInteger(by)) return BigInt(by)
  throw new HearsayError('BAD_REQUEST', `${name} must be an integer, not ${shown(by)}`)
}

/** Without quotes, a number from the environment would look right. */
function shown(value: unknown): string {
  return typeof value === 'string' ? `the string ${JSON.stringify(value)}` : String(value)
}
