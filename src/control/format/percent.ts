/**
 * Percent-encoding of bytes in URLs. A key may be any bytes. URLSearchParams and routers refuse what is not UTF-8, or
 * change it silently, so they cannot be used.
 */
import { HearsayError } from '../../errors.ts'

const HEX = '0123456789ABCDEF'
const UNRESERVED = new Set(
  Buffer.from('ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_.~', 'latin1'),
)

/** Escapes everything except the unreserved characters of RFC 3986. */
export function percentEncode(bytes: Uint8Array): string {
  // URL parsers remove a path segment of dots, escaped or not. The client of hearsay sends the path unchanged.
  let text = ''
  for (const byte of bytes) {
    text += UNRESERVED.has(byte)
      ? String.fromCharCode(byte)
      : `%${HEX.charAt(byte >> 4)}${HEX.charAt(byte & 15)}`
  }
  return text
}

/** `text` has one character for each byte, as Node gives it. `what` names the place in the message of BAD_REQUEST. */
export function percentDecode(text: string, what: string): Uint8Array {
  const raw = Buffer.from(text, 'latin1')
  const percent = 37
  if (!raw.includes(percent)) return raw
  const bytes = Buffer.alloc(raw.length)
  let length = 0
  for (let at = 0; at < raw.length; at++) {
    const byte = raw[at] ?? 0
    if (byte !== percent) {
      bytes[length++] = byte
      continue
    }
    const digits = raw.toString('latin1', at + 1, at + 3)
    if (!/^[0-9A-Fa-f]{2}$/.test(digits)) {
      throw new HearsayError(
        'BAD_REQUEST',
        `${what}: ${JSON.stringify(`%${digits}`)} is not a percent-encoded byte; write a percent sign as %25`,
      )
    }
    bytes[length++] = Number.parseInt(digits, 16)
    at += 2
  }
  return bytes.subarray(0, length)
}

/** The bytes of one parameter in a query string. `+` is a space, as in forms. */
export function queryParamBytes(url: string, name: string): Uint8Array | undefined {
  return queryParamValues(url, name).next().value
}

/** The bytes of each value of a parameter that may be repeated. */
export function* queryParamValues(url: string, name: string): Generator<Uint8Array, undefined> {
  const start = url.indexOf('?')
  if (start === -1) return undefined
  for (const part of url.slice(start + 1).split('&')) {
    const equals = part.indexOf('=')
    // The name may be escaped as well. If it was ignored, the answer would list everything.
    const decoded = decodeFormUrlEncoded(
      equals === -1 ? part : part.slice(0, equals),
      'query parameter',
    )
    if (Buffer.from(decoded).toString('latin1') !== name) continue
    yield decodeFormUrlEncoded(
      equals === -1 ? '' : part.slice(equals + 1),
      `query parameter ${name}`,
    )
  }
  return undefined
}

function decodeFormUrlEncoded(text: string, what: string): Uint8Array {
  return percentDecode(text.replaceAll('+', ' '), what)
}

type QueryValue = Uint8Array | number | boolean | string | undefined

/** A query string with its question mark; empty without parameters. `undefined` and `false` are left out, and a list repeats its name. */
export function formatQueryString(
  parameters: Record<string, QueryValue | readonly QueryValue[]>,
): string {
  const parts: string[] = []
  for (const [name, given] of Object.entries(parameters)) {
    for (const value of [given].flat()) {
      if (value === undefined || value === false) continue
      const text = value instanceof Uint8Array ? percentEncode(value) : encodeURIComponent(value)
      parts.push(`${name}=${text}`)
    }
  }
  return parts.length === 0 ? '' : `?${parts.join('&')}`
}
