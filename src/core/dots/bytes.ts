/**
 * Binary strings: byte sequences stored as strings with one character (0 to 255) per byte.
 *
 * A binary string is compact (V8 uses one byte per character), can be a Map key, and `<` compares
 * it in byte order. Keys, fields and actors use this form.
 */
import { bytesOfLatin1, hexOfLatin1, latin1At, latin1Copy } from '../../util/latin1.ts'

/** The identity of one run of a daemon: a binary string of 16 bytes. */
export type ActorId = string

/**
 * Up to this length, concatenating characters is faster than `latin1At`, because V8 keeps such
 * short strings flat.
 */
const SHORT_BYTES_MAX = 12
/** Up to this length, `fromBinaryString` copies byte by byte, which is faster than a native call. */
const LOOP_BYTES_MAX = 64

export function toBinaryString(bytes: Uint8Array): string {
  return sliceToBinary(bytes, 0, bytes.length)
}

/** `toBinaryString` of a byte range, without allocating a subarray. */
export function sliceToBinary(bytes: Uint8Array, from: number, length: number): string {
  if (length === 16) return sixteenBytesToString(bytes, from)
  if (length > SHORT_BYTES_MAX) return latin1At(bytes, from, length)
  let text = ''
  for (let i = 0; i < length; i++) text += String.fromCharCode(bytes[from + i]!)
  return text
}

export function fromBinaryString(text: string): Uint8Array<ArrayBuffer> {
  if (text.length > LOOP_BYTES_MAX) return bytesOfLatin1(text)
  const bytes = new Uint8Array(text.length)
  for (let i = 0; i < text.length; i++) bytes[i] = text.charCodeAt(i)
  return bytes
}

/** An equal string that shares no memory with `text`. V8 copies short slices by itself. */
export function copyBinaryString(text: string): string {
  return text.length > SHORT_BYTES_MAX ? latin1Copy(text) : text
}

export function toHex(binary: string): string {
  return hexOfLatin1(binary)
}

/**
 * Converts 16 bytes (an actor id or a hash) to a binary string. Unrolled, which is twice as fast as
 * `latin1At`.
 */
function sixteenBytesToString(bytes: Uint8Array, offset: number): string {
  return String.fromCharCode(
    bytes[offset]!,
    bytes[offset + 1]!,
    bytes[offset + 2]!,
    bytes[offset + 3]!,
    bytes[offset + 4]!,
    bytes[offset + 5]!,
    bytes[offset + 6]!,
    bytes[offset + 7]!,
    bytes[offset + 8]!,
    bytes[offset + 9]!,
    bytes[offset + 10]!,
    bytes[offset + 11]!,
    bytes[offset + 12]!,
    bytes[offset + 13]!,
    bytes[offset + 14]!,
    bytes[offset + 15]!,
  )
}

/** Compares binary strings in byte order. */
export function compareBinaryStrings(a: string, b: string): number {
  return a === b ? 0 : a < b ? -1 : 1
}

export function sameBytes(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && a.every((byte, index) => byte === b[index])
}
