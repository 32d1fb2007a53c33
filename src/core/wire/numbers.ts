/** Lists of non-negative safe integers as packed varints (LEB128). */
import { decodeUint8Array, encodeUint8Array, encodingLength } from 'uint8-varint'
import type { Arena } from './arena.ts'

/** Encodes numbers as varints, into `arena` if given, and otherwise into a new array. */
export function packNumbers(numbers: ArrayLike<number>, arena?: Arena): Uint8Array<ArrayBuffer> {
  // Indexed loops: `for of` would allocate an object per number, and this runs for every key of a
  // response.
  let length = 0
  for (let i = 0; i < numbers.length; i++)
    length += numbers[i]! < 0x80 ? 1 : encodingLength(numbers[i]!)
  const bytes = arena === undefined ? new Uint8Array(length) : arena.allocate(length)
  let at = 0
  for (let i = 0; i < numbers.length; i++) {
    // A context with many gaps consists of such small numbers.
    if (numbers[i]! < 0x80) bytes[at++] = numbers[i]!
    else {
      encodeUint8Array(numbers[i]!, bytes, at)
      at += encodingLength(numbers[i]!)
    }
  }
  return bytes
}

/** Decodes varints. Returns undefined if they are malformed, or more than `countMax`. */
export function unpackNumbers(bytes: Uint8Array, countMax: number): number[] | undefined {
  // Count the numbers: the last byte of each varint has no continuation bit.
  let count = 0
  for (const byte of bytes) if (byte < 0x80) count++
  if (count > countMax) return undefined
  const numbers = new Array<number>(count)
  let at = 0
  try {
    for (let i = 0; i < count; i++) {
      const number = decodeUint8Array(bytes, at)
      if (!Number.isSafeInteger(number)) return undefined
      numbers[i] = number
      at += encodingLength(number)
      // Reject overlong encodings: they have a continuation bit where the shortest form ends.
      if (bytes[at - 1]! >= 0x80) return undefined
    }
  } catch {
    return undefined
  }
  return at === bytes.length ? numbers : undefined
}
