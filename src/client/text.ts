/** Keys and values are bytes in the daemon. In a program they are text, unless the program asks for bytes. */
import { isUtf8 } from 'node:buffer'

import { HearsayError, wrongTypeError } from '../errors.ts'
import { formatOutput } from './stored-json.ts'

export type Value = string | Uint8Array

/**
 * Throws a TypeError for anything else than text or bytes, so that no program writes "undefined" or "[object Object]" by
 * mistake. Bytes are copied, because the caller may reuse them before the request is sent.
 */
export function encodeValue(value: Value, what = 'the value'): Uint8Array {
  if (value instanceof Uint8Array) return Buffer.from(value)
  if (typeof value === 'string') return encodeUtf8(value, what)
  throw wrongTypeError(what, 'a string or a Uint8Array', value)
}

export function encodeKey(key: string, what = 'the key'): Uint8Array {
  if (typeof key === 'string') return encodeUtf8(key, what)
  throw wrongTypeError(what, 'a string', key)
}

export function formatJson(value: unknown): string {
  const text = formatOutput(value)
  if (text === undefined) throw wrongTypeError('the value', 'something that JSON has', value)
  return text
}

const LONE_SURROGATE = /\p{Surrogate}/u

/** Text that was truncated in the middle of a character has no UTF-8 form: other bytes would be written, and two keys could become one. */
function encodeUtf8(text: string, what: string): Uint8Array {
  if (!LONE_SURROGATE.test(text)) return Buffer.from(text)
  throw new HearsayError('BAD_REQUEST', `${what} has half a surrogate pair; was it truncated?`)
}

/** Bytes that are not UTF-8 become U+FFFD, as everywhere in Node. */
export function decodeUtf8(bytes: Uint8Array): string {
  if (bytes instanceof Buffer) return bytes.toString()
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString()
}

/** Undefined for a key that is not UTF-8, because no string can represent it. */
export function decodeKey(key: Uint8Array): string | undefined {
  return isUtf8(key) ? decodeUtf8(key) : undefined
}
