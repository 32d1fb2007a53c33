/** The keys that clients use in these worlds, with a few members and fields each. */
import { encodeSubkey } from '../../../../../src/core/data-types/keys/subkeys.ts'

export interface Place {
  key: string
  field?: string
}

export const COUNTER = 'n'
const HASH = 'h'
const SET = 's'
/** This key gets an expiry, as a set and as a hash. */
export const MORTAL_SET = 't'
export const MORTAL_HASH = 'u'
/** This hash has two incarnations before everything else begins. */
export const REBORN = { key: 'v', field: 'n' }

/** This set has a longer TTL on one side of a partition, and then a new one on the other. */
export const APART = { key: 'w', fields: ['here', 'away'] }

/** This set is purged on one side of a partition, and has a longer TTL on the other. */
export const PURGED = { key: 'x', field: 'member' }

export const COUNTERS: Place[] = [{ key: COUNTER }, { key: HASH, field: 'n' }]
/** A member of a sorted set, which exists only in format 2. */
export const SCORE: Place = { key: 'z', field: 'n' }
export const MEMBERS: Place[] = ['x', 'y'].map((field) => ({ key: SET, field }))
export const MORTALS: Place[] = ['x', 'y'].map((field) => ({ key: MORTAL_SET, field }))
export const MORTAL_COUNTER: Place = { key: MORTAL_HASH, field: 'n' }

export function nameOf({ key, field }: Place): string {
  if (field === undefined) return key
  if (key === SCORE.key) return encodeSubkey(key, 'score', field)
  return encodeSubkey(key, key === SET || key === MORTAL_SET ? 'm' : 'f', field)
}
