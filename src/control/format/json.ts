/**
 * Bytes in JSON, and the fields that lines of JSON have in common.
 *
 * Bytes are written as text, `"key": "abc"`, if they are valid UTF-8 without control characters (except tab, line feed and
 * carriage return). Otherwise they are written as base64 under another name, `"keyBase64": "/wA="`. So the name always says
 * which form it is. A reader accepts both forms for any bytes. Control characters are written as base64 because JSON would
 * need six bytes for each.
 *
 * A stream of lines that could not continue ends with {"error":{"code":C,"message":M}}.
 */
import { isUtf8 } from 'node:buffer'
import { HearsayError } from '../../errors.ts'
import { findClosestName } from '../../util/nearest.ts'

// Tab, line feed and carriage return are left out: they are text.
// oxlint-disable-next-line no-control-regex -- control characters are what it looks for
export const CONTROL_CHARACTER = /[\u0000-\u0008\u000b\u000c\u000e-\u001f]/
/** Up to this length, reading each byte is faster than making a `Buffer`. */
const SHORT_BYTES_MAX = 64
/** Printable ASCII that JSON does not escape. */
const PLAIN_ASCII = /^[ !#-[\]-~]*$/

/** The names of fields that contain bytes. */
export type BytesName = 'key' | 'value' | 'field' | 'member' | 'folder'

/** A field of bytes with its name, as it is written in an object. */
export function formatBytesField(name: BytesName, bytes: Uint8Array): string {
  // Most keys and fields end here, in a quarter of the time.
  if (bytes.length <= SHORT_BYTES_MAX) {
    const text = Reflect.apply(String.fromCharCode, undefined, bytes) as string
    if (PLAIN_ASCII.test(text)) return `"${name}":"${text}"`
  }
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  if (isUtf8(buffer)) {
    const text = buffer.toString('utf8')
    if (!CONTROL_CHARACTER.test(text)) return `"${name}":${JSON.stringify(text)}`
  }
  return `"${name}Base64":"${buffer.toString('base64')}"`
}

export function formatExpiryFields({
  expiresAt,
  fixed,
}: {
  expiresAt?: number
  fixed?: boolean
}): string {
  const expiry = expiresAt === undefined ? '' : `,"expiresAt":${expiresAt}`
  return fixed === true ? `${expiry},"fixed":true` : expiry
}

export function badRequest(message: string): HearsayError {
  return new HearsayError('BAD_REQUEST', message)
}

export type JsonObject = Record<string, unknown>

/** For the answers of a daemon. What people write goes through `parseJson`, which names the place of a fault. */
export function parseObject(text: string): JsonObject {
  let value: unknown
  try {
    value = JSON.parse(text)
  } catch (cause) {
    throw new HearsayError('BAD_REQUEST', 'not JSON', { cause })
  }
  return requireObject(value, 'the line')
}

export function requireObject(value: unknown, what: string): JsonObject {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) {
    throw badRequest(`${what} is not a JSON object`)
  }
  return value as JsonObject
}

/** The bytes under `name` or `nameBase64`; undefined if neither exists. */
export function parseBytesField(object: JsonObject, name: BytesName): Buffer | undefined {
  const text = object[name]
  const base64 = object[`${name}Base64`]
  if (base64 === undefined) return text === undefined ? undefined : parseUtf8Bytes(text, name)
  if (text !== undefined) throw badRequest(`both "${name}" and "${name}Base64" are given; give one`)
  return parseBase64Bytes(base64, `${name}Base64`)
}

export function parseUtf8Bytes(text: unknown, name: string): Buffer {
  if (typeof text !== 'string') throw badRequest(`"${name}" must be a string`)
  // UTF-8 cannot represent half a surrogate pair: encoding it would write other bytes than intended.
  if (!text.isWellFormed())
    throw badRequest(`"${name}" holds half a surrogate pair; use "${name}Base64"`)
  return Buffer.from(text, 'utf8')
}

export function parseBase64Bytes(text: unknown, name: string): Buffer {
  if (typeof text !== 'string') throw badRequest(`"${name}" must be a string`)
  const unpadded = text.length - (text.endsWith('==') ? 2 : text.endsWith('=') ? 1 : 0)
  const bytes = Buffer.from(text, 'base64')
  // Buffer.from skips characters that are not base64. The length shows whether it skipped any.
  if (unpadded % 4 === 1 || bytes.length !== Math.floor((unpadded * 3) / 4)) {
    throw badRequest(`"${name}" is not base64`)
  }
  return bytes
}

export function requireBytesField(object: JsonObject, name: BytesName): Buffer {
  const bytes = parseBytesField(object, name)
  if (bytes === undefined) throw badRequest(`"${name}" or "${name}Base64" is missing`)
  return bytes
}

export function parseExpiryField(object: JsonObject): { expiresAt?: number } {
  const { expiresAt } = object
  if (expiresAt === undefined) return {}
  if (!Number.isSafeInteger(expiresAt) || (expiresAt as number) < 0) {
    throw badRequest('"expiresAt" must be an integer of milliseconds since 1970')
  }
  return { expiresAt: expiresAt as number }
}

/** The expiry in a request. Unlike `parseExpiryField`, it refuses a time in the wrong unit. */
export function parseRequestExpiry(object: JsonObject): { expiresAt?: number } {
  const { expiresAt } = parseExpiryField(object)
  // Zero has always meant that there is none.
  if (expiresAt === undefined || expiresAt === 0) return {}
  return { expiresAt: requirePlausibleExpiry(expiresAt, '"expiresAt"') }
}

export function parseFixedTtlFlag({ fixed }: JsonObject): { fixed?: true } {
  if (fixed === undefined || fixed === false) return {}
  if (fixed !== true) throw badRequest('"fixed" must be true or false')
  return { fixed }
}

export function parseTokenField(object: JsonObject): { token?: string } {
  const { token } = object
  if (token === undefined) return {}
  if (typeof token !== 'string') throw badRequest('"token" must be a string')
  return { token }
}

/**
 * Throws BAD_REQUEST for a field that is not known. If a misspelt one were ignored, a value that should expire would be kept
 * forever.
 */
export function refuseUnknownFields(object: JsonObject, known: Set<string>): void {
  for (const name in object) {
    if (known.has(name)) continue
    const span = /^(?:ttl|lease|expir)/i.test(name) && known.has('expiresAt')
    const meant = findClosestName(name, known) ?? (span ? 'expiresAt' : undefined)
    const proposal =
      meant === undefined
        ? `; known are ${[...known].join(', ') || 'none'}`
        : `; did you mean "${meant}"${meant === 'expiresAt' ? ', milliseconds since 1970' : ''}?`
    throw badRequest(`unknown field ${JSON.stringify(name)}${proposal}`)
  }
}

/** An earlier expiry is in the wrong unit, unless the clock itself is earlier, as on a machine that was just switched on. */
const EARLIEST_MS = Date.UTC(2020, 0)

/**
 * Refuses an expiry before `EARLIEST_MS`; any other time in the past is allowed. `name` is the field or parameter as the
 * caller wrote it. Throws BAD_REQUEST.
 */
export function requirePlausibleExpiry(expiresAt: number, name: string): number {
  if (expiresAt >= EARLIEST_MS || Date.now() < EARLIEST_MS) return expiresAt
  const seconds = expiresAt * 1000
  const meant =
    seconds >= EARLIEST_MS
      ? `; if it is in seconds, write ${seconds} (${new Date(seconds).toISOString()})`
      : ''
  throw new HearsayError(
    'BAD_REQUEST',
    `${name} is ${expiresAt}, in the year ${new Date(expiresAt).getUTCFullYear()}: it must be in milliseconds since 1970${meant}`,
  )
}
