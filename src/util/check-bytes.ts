import { types } from 'node:util'
import { wrongTypeError } from '../errors.ts'

/**
 * Throws a TypeError that names the argument. A string has a length and indexes too, so without
 * this check it would silently be read as other bytes.
 */
export function checkBytes(name: string, value: unknown): asserts value is Uint8Array {
  if (!types.isUint8Array(value)) throw wrongTypeError(name, 'a Uint8Array', value)
}
