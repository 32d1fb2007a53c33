/**
 * Writes in JSON, one object for each write. POST /v1/write, POST /v1/batch and `hearsay batch` read them.
 *
 *     put      {"op":"put","key":K,"value":V,"expiresAt":E,"token":T}      delete   {"op":"delete","key":K,"token":T}
 *     incr     {"op":"incr","key":K,"by":N}                                hincr    {"op":"hincr","key":K,"field":F,"by":N}
 *     hset     {"op":"hset","key":K,"field":F,"value":V,"beside":true}     hdel     {"op":"hdel","key":K,"field":F}
 *     sadd     {"op":"sadd","key":K,"member":M}                            srem     {"op":"srem","key":K,"member":M}
 *     expire   {"op":"expire","key":K,"expiresAt":E}                       persist  {"op":"persist","key":K}
 *
 * With `beside` the values of a field stay, as concurrent ones. N is a whole number. If it has too many digits for a JSON number, write it as text.
 */
import type { Operation } from '../../api/daemon.ts'
import { HearsayError } from '../../errors.ts'
import { nearest } from '../../nearest.ts'
import {
  askedExpiryOf,
  bad,
  bytesField,
  expiryField,
  fieldValueOf,
  parseObject,
  refuseUnknownFields,
  required,
  tokenOf,
} from './json.ts'
import type { JsonObject } from './json.ts'
import { LINE_BYTES_MAX } from './limits.ts'
import { LineSplitter } from './lines.ts'

type Op = Operation['op']

const KEY = ['op', 'key', 'keyBase64']
const VALUE = ['value', 'valueBase64']
const FIELD = ['field', 'fieldBase64']
const MEMBER = ['member', 'memberBase64']

/** The fields that each of them may have. */
const FIELDS: Record<Op, Set<string>> = {
  put: new Set([...KEY, ...VALUE, 'expiresAt', 'token']),
  delete: new Set([...KEY, 'token']),
  incr: new Set([...KEY, 'by']),
  hincr: new Set([...KEY, ...FIELD, 'by']),
  hset: new Set([...KEY, ...FIELD, ...VALUE, 'beside']),
  hdel: new Set([...KEY, ...FIELD]),
  sadd: new Set([...KEY, ...MEMBER]),
  srem: new Set([...KEY, ...MEMBER]),
  expire: new Set([...KEY, 'expiresAt']),
  persist: new Set(KEY),
}

export function mutationJson(mutation: Operation): string {
  const fields = [`"op":"${mutation.op}"`, bytesField('key', mutation.key)]
  if ('field' in mutation) fields.push(bytesField('field', mutation.field))
  if ('member' in mutation) fields.push(bytesField('member', mutation.member))
  if ('value' in mutation) fields.push(bytesField('value', mutation.value))
  if ('by' in mutation && mutation.by !== undefined) fields.push(`"by":"${mutation.by}"`)
  if ('beside' in mutation && mutation.beside) fields.push('"beside":true')
  const expiry = 'expiresAt' in mutation ? expiryField(mutation.expiresAt) : ''
  const token =
    'token' in mutation && mutation.token !== undefined
      ? `,"token":${JSON.stringify(mutation.token)}`
      : ''
  return `{${fields.join(',')}${expiry}${token}}`
}

export function mutationOfJson(text: string): Operation {
  return mutationOfObject(parseObject(text))
}

/** One write on each line. An error names its line. */
export function mutationsOfLines(text: Uint8Array): Operation[] {
  const splitter = new LineSplitter(LINE_BYTES_MAX)
  const bytes = Buffer.from(text.buffer, text.byteOffset, text.byteLength)
  const found: Operation[] = []
  for (const { number, text: line, fault } of [...splitter.push(bytes), ...splitter.end()]) {
    try {
      if (fault === 'too-long') throw bad(`longer than ${LINE_BYTES_MAX} bytes`)
      if (fault !== undefined) throw bad('not UTF-8; for bytes that are not text, use keyBase64')
      if (line.trim() !== '') found.push(mutationOfJson(line))
    } catch (error) {
      if (!(error instanceof HearsayError)) throw error
      throw new HearsayError(error.code, `line ${number}: ${error.message}`, { cause: error })
    }
  }
  if (found.length === 0) throw bad('there is no write in it')
  return found
}

export function isOp(op: unknown): op is Op {
  return typeof op === 'string' && Object.hasOwn(FIELDS, op)
}

/** Throws BAD_REQUEST. */
export function mutationOfObject(object: JsonObject): Operation {
  const { op } = object
  if (!isOp(op)) throw unknownOp(op)
  refuseUnknownFields(object, FIELDS[op])
  const key = required(object, 'key')
  switch (op) {
    case 'put': {
      const value = required(object, 'value')
      return { op, key, value, ...askedExpiryOf(object), ...tokenOf(object) }
    }
    case 'delete':
      return { op, key, ...tokenOf(object) }
    case 'incr':
      return { op, key, ...byOf(object) }
    case 'hincr':
      return { op, key, field: required(object, 'field'), ...byOf(object) }
    case 'hset':
      return { op, key, ...fieldValueOf(object) }
    case 'hdel':
      return { op, key, field: required(object, 'field') }
    case 'sadd':
    case 'srem':
      return { op, key, member: required(object, 'member') }
    case 'expire': {
      const { expiresAt } = askedExpiryOf(object)
      if (expiresAt === undefined) throw bad('"expiresAt" is missing')
      return { op, key, expiresAt }
    }
    case 'persist':
    default:
      return { op, key }
  }
}

/** Names that other programs have. */
const OTHER_NAMES: Record<string, Op> = { set: 'put', del: 'delete', remove: 'delete' }

function unknownOp(op: unknown): Error {
  const known = Object.keys(FIELDS)
  const text = typeof op === 'string' ? op.toLowerCase() : ''
  const meant = Object.hasOwn(OTHER_NAMES, text) ? OTHER_NAMES[text] : nearest(text, known)
  const proposal = meant === undefined ? '' : `; did you mean "${meant}"?`
  return bad(`"op" must be one of ${known.join(', ')}${proposal}`)
}

function byOf({ by }: JsonObject): { by?: bigint } {
  if (by === undefined) return {}
  const isNumber = Number.isSafeInteger(by)
  const isDigits = typeof by === 'string' && /^-?\d{1,19}$/.test(by)
  if (isNumber || isDigits) return { by: BigInt(by as number | string) }
  throw bad('"by" must be an integer; one of more than 15 digits as text')
}
