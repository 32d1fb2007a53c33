/** Strings and expiry times in the form of Redis. */
import type { Draft } from '../../core/data-types/write/transaction.ts'
import { bytesOf, expiryOf, kindOf, readCellOf } from '../../core/data-types/read/reading.ts'
import type { CellValue, KeyKind } from '../../core/data-types/read/reading.ts'
import type { Look } from './read-view.ts'
import { Failure } from '../resp/reply.ts'

export const WRONG_TYPE = 'WRONGTYPE Operation against a key holding the wrong kind of value'

/** Undefined if the key does not exist. Throws WRONGTYPE for a hash or a set. */
export function stringAt(look: Look, key: string): CellValue | undefined {
  const value = readCellOf(look, key, key, look.wall)
  if (value === undefined && look.hasKinds && kindOf(look, key, look.wall) !== undefined) {
    throw new Failure(WRONG_TYPE)
  }
  return value
}

export function bytesAt(look: Look, key: string): Uint8Array | null {
  const value = stringAt(look, key)
  return value === undefined ? null : bytesOf(value)
}

/** Throws WRONGTYPE for a key of another kind. Returns whether the key exists. */
export function isKind(look: Look, key: string, kind: KeyKind): boolean {
  const found = kindOf(look, key, look.wall)
  if (found === undefined) return false
  if (found !== kind) throw new Failure(WRONG_TYPE)
  return true
}

/** Wall-clock milliseconds; 0 for never, and for a key that has expired: what is written next is a new key. */
export function endOf(look: Look, key: string): number {
  return expiryOf(look, key, look.wall)
}

export function isThere(draft: Draft | Look, key: string): boolean {
  return kindOf(draft, key, draft.wall) !== undefined
}
