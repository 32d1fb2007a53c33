/**
 * Binary strings: bytes that are kept as a string with one character of 0 to 255 for each.
 *
 * A binary string needs little memory (the engine uses one byte per character), can be the key of a Map, and `<` compares
 * it in byte order. Keys, fields and actors are kept in this form.
 */
import { fromString } from 'uint8arrays/from-string'
import { bytesOfLatin1, hexOfLatin1, latin1Of } from '../../latin1.ts'

/** The identity of one run of a daemon: a binary string of 16 bytes. */
export type ActorId = string

/** Up to here a loop is faster than the call: the engine copies so short a string where it adds to it. */
const SHORT_BYTES_MAX = 12
/** For keys and actors a loop is faster than the call. */
const LOOP_BYTES_MAX = 64

export function toBinary(bytes: Uint8Array): string {
  if (bytes.length === 16) return toBinary16(bytes)
  if (bytes.length > SHORT_BYTES_MAX) return latin1Of(bytes)
  let text = ''
  for (let i = 0; i < bytes.length; i++) text += String.fromCharCode(bytes[i]!)
  return text
}

export function fromBinary(text: string): Uint8Array<ArrayBuffer> {
  if (text.length > LOOP_BYTES_MAX) return bytesOfLatin1(text)
  const bytes = new Uint8Array(text.length)
  for (let i = 0; i < text.length; i++) bytes[i] = text.charCodeAt(i)
  return bytes
}

export function toHex(binary: string): string {
  return hexOfLatin1(binary)
}

/** `undefined` if the text is not pairs of hexadecimal digits. Upper and lower case are accepted. */
export function fromHex(hex: string): string | undefined {
  if (!/^(?:[0-9a-f]{2})*$/i.test(hex)) return undefined
  return toBinary(fromString(hex.toLowerCase(), 'base16'))
}

/** Twice as fast as the call, for the length of an actor or a hash. */
function toBinary16(b: Uint8Array): string {
  return String.fromCharCode(
    b[0]!,
    b[1]!,
    b[2]!,
    b[3]!,
    b[4]!,
    b[5]!,
    b[6]!,
    b[7]!,
    b[8]!,
    b[9]!,
    b[10]!,
    b[11]!,
    b[12]!,
    b[13]!,
    b[14]!,
    b[15]!,
  )
}

export function sameBytes(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && a.every((byte, index) => byte === b[index])
}
