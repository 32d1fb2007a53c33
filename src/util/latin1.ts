/** Conversions of binary strings that the core needs from Node. They depend only on their argument, so the core may call them. */

import { Buffer } from 'node:buffer'

/** V8 keeps an array of up to this length on its heap, and must move it out to give its `buffer`. */
const HEAP_ARRAY_BYTES_MAX = 64

/** Bytes as a string with one character of 0 to 255 for each. Eight times as fast as the means of the language itself. */
export function latin1Of(bytes: Uint8Array): string {
  return latin1At(bytes, 0, bytes.length)
}

export function latin1At(bytes: Uint8Array, from: number, length: number): string {
  if (bytes instanceof Buffer) return bytes.toString('latin1', from, from + length)
  if (length === bytes.length && length <= HEAP_ARRAY_BYTES_MAX)
    return Reflect.apply(String.fromCharCode, undefined, bytes) as string
  return Buffer.from(bytes.buffer, bytes.byteOffset + from, length).toString('latin1')
}

/** A view of the same bytes, with which `latin1At` takes half the time. */
export function viewForLatin1(bytes: Uint8Array): Uint8Array {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
}

export function latin1Copy(text: string): string {
  return Buffer.from(text, 'latin1').toString('latin1')
}

export function hexOfLatin1(text: string): string {
  return Buffer.from(text, 'latin1').toString('hex')
}

const POOL_BYTES = 8192

let pool = Buffer.allocUnsafeSlow(POOL_BYTES)
let poolUsed = 0

/**
 * An array with any contents. Small ones share a pool, in which space costs a tenth of a separate array, so copy an array that is kept
 * for long. The pool of Node cannot be used: it returns a view, of which a second view would have to be made.
 */
export function allocPooledBytes(length: number): Uint8Array<ArrayBuffer> {
  if (poolUsed + length > POOL_BYTES) {
    pool = Buffer.allocUnsafeSlow(Math.max(length, POOL_BYTES))
    poolUsed = 0
  }
  poolUsed += length
  return new Uint8Array(pool.buffer, poolUsed - length, length)
}

/** The way back from `latin1Of`, into `allocPooledBytes`. */
export function bytesOfLatin1(text: string): Uint8Array<ArrayBuffer> {
  const bytes = allocPooledBytes(text.length)
  pool.write(text, poolUsed - text.length, 'latin1')
  return bytes
}
