/**
 * Writes in JSON, one object for each write. POST /v1/write, POST /v1/batch and `hearsay batch` read them.
 *
 *     put      {"op":"put","key":K,"value":V,"expiresAt":E,"fixed":true,"token":T}
 *     delete   {"op":"delete","key":K,"token":T}
 *     others   {"op":"hset","key":K,"field":F,"value":V}, with the arguments that `OPERATIONS` lists
 *
 * `put` and `expire` take "ttlMs" in place of "expiresAt": a duration from now on the daemon's clock.
 *
 * An integer that has too many digits for a JSON number is written as text.
 */
import { getArgumentValue, OPERATIONS, parseScoreText, formatScore } from '../../api/data-types.ts'
import type { ArgumentType, OperationName } from '../../api/data-types.ts'
import type { Operation } from '../../api/daemon.ts'
import { EXPIRY_MS_MAX } from '../../api/limits.ts'
import { checkBytes } from '../../util/check-bytes.ts'
import { findClosestName } from '../../util/nearest.ts'
import {
  parseRequestExpiry,
  badRequest,
  formatBytesField,
  formatExpiryFields,
  parseFixedTtlFlag,
  refuseUnknownFields,
  requireBytesField,
  parseTokenField,
} from './json.ts'
import type { BytesName, JsonObject } from './json.ts'

type Op = Operation['op']

/** A write as a client sends it. Its TTL may be a duration, because the client's clock may be wrong. */
export type SentOperation =
  | Operation
  | (Omit<Extract<Operation, { op: 'put' }>, 'expiresAt'> & { ttlMs: number })
  | { op: 'expire'; key: Uint8Array; ttlMs: number }

/** Turns a duration into an expiry by the time that `map` knows. Throws CLOCK_NOT_SET. */
export function startTtl(sent: SentOperation, map: { ttlStart(): number }): Operation {
  if (!('ttlMs' in sent) || sent.ttlMs === undefined) return sent as Operation
  const { ttlMs, ...rest } = sent
  return { ...rest, expiresAt: map.ttlStart() + ttlMs }
}

const KEY = ['op', 'key', 'keyBase64']

interface Codec {
  /** Undefined if it is absent. Throws BAD_REQUEST. */
  read(object: JsonObject, name: string): unknown
  write(name: string, value: never): string
}

const CODECS: Record<ArgumentType, Codec> = {
  bytes: {
    read: (object, name) => requireBytesField(object, name as BytesName),
    write: formatBytesArgument,
  },
  integer: { read: parseBigintField, write: (name, integer: bigint) => `"${name}":"${integer}"` },
  decimal: {
    read: parseDecimalField,
    write: (name, text: string) => `"${name}":${JSON.stringify(text)}`,
  },
  score: {
    read: parseScoreField,
    write: (name, score: number) =>
      Number.isFinite(score)
        ? formatUnquotedField(name, score)
        : `"${name}":"${Number.isNaN(score) ? score : formatScore(score)}"`,
  },
  index: { read: parseIndexField, write: formatUnquotedField },
  moment: { read: (object) => parseRequestExpiry(object).expiresAt, write: formatUnquotedField },
  flag: { read: parseFlagField, write: formatUnquotedField },
}

function formatBytesArgument(name: string, bytes: Uint8Array): string {
  checkBytes(name, bytes)
  return formatBytesField(name as BytesName, bytes)
}

function formatUnquotedField(name: string, value: number | boolean): string {
  return `"${name}":${value}`
}

/** The fields that each write may have. */
const FIELDS: Record<string, Set<string>> = {
  put: new Set([...KEY, 'value', 'valueBase64', 'expiresAt', 'fixed', 'token']),
  delete: new Set([...KEY, 'token']),
}
for (const [op, all] of Object.entries(OPERATIONS)) {
  const names = all.flatMap(({ name, type }) => (type === 'bytes' ? [name, `${name}Base64`] : name))
  FIELDS[op] = new Set([...KEY, ...names])
}
for (const op of ['put', 'expire']) FIELDS[op]!.add('ttlMs')

/** The arguments of a write, or the element that it adds, as fields of an object. */
export function formatArguments(op: OperationName, write: object): string[] {
  return OPERATIONS[op].flatMap((argument) => {
    const value = getArgumentValue(write, argument)
    if (value === undefined || value === false) return []
    return CODECS[argument.type].write(argument.name, value as never)
  })
}

/** Throws BAD_REQUEST. */
export function parseOpArguments(op: OperationName, object: JsonObject): object {
  const all: Record<string, unknown> = {}
  for (const { name, type, isOptional } of OPERATIONS[op]) {
    const value = CODECS[type].read(object, name)
    if (value !== undefined) all[name] = value
    else if (!isOptional) throw badRequest(`"${name}" is missing`)
  }
  return all
}

export function formatMutationJson(mutation: SentOperation): string {
  const ttl =
    'ttlMs' in mutation && mutation.ttlMs !== undefined ? `,"ttlMs":${mutation.ttlMs}` : ''
  const start = `"op":"${mutation.op}",${formatBytesArgument('key', mutation.key)}${ttl}`
  if (mutation.op !== 'put' && mutation.op !== 'delete') {
    // The daemon says what is wrong with an unknown one.
    const rest = isOp(mutation.op) ? formatArguments(mutation.op, mutation) : []
    return `{${[start, ...rest].join(',')}}`
  }
  const value =
    mutation.op === 'put'
      ? `,${formatBytesArgument('value', mutation.value)}${formatExpiryFields(mutation)}`
      : ''
  const token = mutation.token === undefined ? '' : `,"token":${JSON.stringify(mutation.token)}`
  return `{${start}${value}${token}}`
}

export function isOp(op: unknown): op is Op {
  return typeof op === 'string' && Object.hasOwn(FIELDS, op)
}

/** Throws BAD_REQUEST. */
export function parseMutationObject(object: JsonObject): SentOperation {
  const { op } = object
  if (!isOp(op)) throw unknownOpError(op)
  refuseUnknownFields(object, FIELDS[op]!)
  const key = requireBytesField(object, 'key')
  if (op === 'delete') return { op, key, ...parseTokenField(object) }
  const ttl = parseTtlField(object)
  if (op === 'expire' && ttl !== undefined) return { op, key, ...ttl }
  if (op !== 'put') return { op, key, ...parseOpArguments(op, object) } as Operation
  const value = requireBytesField(object, 'value')
  return {
    op,
    key,
    value,
    ...(ttl ?? parseRequestExpiry(object)),
    ...parseFixedTtlFlag(object),
    ...parseTokenField(object),
  }
}

function parseTtlField({ ttlMs, expiresAt }: JsonObject): { ttlMs: number } | undefined {
  if (ttlMs === undefined) return undefined
  if (expiresAt !== undefined) throw badRequest('"ttlMs" and "expiresAt" are both given; give one')
  if (typeof ttlMs === 'number' && Number.isInteger(ttlMs) && ttlMs > 0)
    return { ttlMs: Math.min(ttlMs, EXPIRY_MS_MAX) }
  throw badRequest('"ttlMs" must be a positive integer of milliseconds')
}

/** Names that other programs have. */
const OTHER_NAMES: Record<string, Op> = { set: 'put', del: 'delete', remove: 'delete' }

function unknownOpError(op: unknown): Error {
  const known = Object.keys(FIELDS)
  const text = typeof op === 'string' ? op.toLowerCase() : ''
  const meant = Object.hasOwn(OTHER_NAMES, text) ? OTHER_NAMES[text] : findClosestName(text, known)
  const proposal = meant === undefined ? '' : `; did you mean "${meant}"?`
  return badRequest(`"op" must be one of ${known.join(', ')}${proposal}`)
}

function parseBigintField(object: JsonObject, name: string): bigint | undefined {
  const value = object[name]
  if (value === undefined) return undefined
  const isDigits = typeof value === 'string' && /^-?\d{1,19}$/.test(value)
  if (isDigits || Number.isSafeInteger(value)) return BigInt(value as number | string)
  throw badRequest(`"${name}" must be an integer; one of more than 15 digits as text`)
}

function parseFlagField(object: JsonObject, name: string): true | undefined {
  const value = object[name]
  if (value === undefined || typeof value === 'boolean') return value || undefined
  throw badRequest(`"${name}" must be true or false`)
}

function parseDecimalField(object: JsonObject, name: string): string | undefined {
  const value = object[name]
  if (value === undefined) return undefined
  const text = typeof value === 'number' || typeof value === 'string' ? String(value) : ''
  if (Number.isFinite(parseScoreText(text))) return text
  throw badRequest(`"${name}" must be a finite number; as text it keeps all its digits`)
}

function parseScoreField(object: JsonObject, name: string): number | undefined {
  const value = object[name]
  if (value === undefined) return undefined
  const score = typeof value === 'string' ? parseScoreText(value) : value
  if (typeof score === 'number') return score
  throw badRequest(`"${name}" must be a number, "inf" or "-inf"`)
}

function parseIndexField(object: JsonObject, name: string): number | undefined {
  const value = object[name]
  if (value === undefined || Number.isSafeInteger(value)) return value as number | undefined
  throw badRequest(`"${name}" must be an integer`)
}
