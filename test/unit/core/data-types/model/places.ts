/** The keys that clients use in these worlds, with a few members and fields each. */
import { encodeSubkey } from '../../../../../src/core/data-types/keys/subkeys.ts'

export interface Place {
  key: string
  field?: string
}

export const COUNTER = 'n'
const HASH = 'h'
const SET = 's'

export const COUNTERS: Place[] = [{ key: COUNTER }, { key: HASH, field: 'n' }]
/** A member of a sorted set. */
export const SCORE: Place = { key: 'z', field: 'n' }
export const MEMBERS: Place[] = ['x', 'y'].map((field) => ({ key: SET, field }))

export function nameOf({ key, field }: Place): string {
  if (field === undefined) return key
  if (key === SCORE.key) return encodeSubkey(key, 'score', field)
  return encodeSubkey(key, key === SET ? 'm' : 'f', field)
}
