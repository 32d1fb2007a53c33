/** A key of Redis, whichever way it was read, and the part of it that hearsay can hold. */
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from '../../api/limits.ts'
import { makeCollectionElement } from '../../control/format/collection-json.ts'
import { isSubkey } from '../../core/data-types/keys/subkeys.ts'
import { DATABASE_COUNT, databasePrefix } from '../../core/data-types/keys/databases.ts'
import { COLLECTIONS } from '../../api/data-types.ts'
import type { Collection, CollectionType } from '../../api/data-types.ts'
import { lengthWithoutDbPrefix } from '../../core/items/key-length.ts'
import { bytesOfLatin1, latin1Of } from '../../util/latin1.ts'
import type { FileKey, SkipReport, ReadOptions } from '../file-key.ts'
import { elementKeyOverheadBytes } from '../sizes.ts'

/** Why a key is left out, in the words of `SkipReport`. */
export interface SkipReason {
  type: 'skipped'
  noun: string
  why: string
}

export function makeSkipReason(noun: string, why = ''): SkipReason {
  return { type: 'skipped', noun, why }
}

const LONG_NAME = ` with a name of more than ${KEY_BYTES_MAX} bytes`
const LONG_ENTRY = `${LONG_NAME}, counting the key`
const LARGE_VALUE = ` with a value of more than ${VALUE_BYTES_MAX} bytes`

export const STREAM = makeSkipReason('stream')
export const ARRAY = makeSkipReason('array')
export const HYPERLOGLOG = makeSkipReason('HyperLogLog')
export const MODULE_VALUE = makeSkipReason('module value')
export const TOO_LARGE = makeSkipReason('key', LARGE_VALUE)
/** Imported without their TTLs, its fields would never expire. */
export const FIELD_TTL = makeSkipReason('hash key', ' with a TTL on a field')

/** A member of a set has no value, and an element of a list has an empty name. The value in a sorted set is the score as text. */
export interface Entry {
  name: Uint8Array
  value?: Uint8Array
}

export function listElementEntry(value: Uint8Array): Entry {
  return { name: NOTHING, value }
}

/** `entries` may read on in a file: take them before the next key, and only once. */
export type RedisValue =
  | { type: 'string'; bytes: Uint8Array }
  | { type: Collection; entries: Iterable<Entry> }
  | SkipReason

export interface RedisKey {
  database: number
  /** One character for each byte. */
  name: string
  /** Milliseconds since 1970. */
  expiresAt: number | undefined
  value: RedisValue
}

/** Redis stores a HyperLogLog as a string with this header. */
export function stringValue(bytes: Uint8Array): RedisValue {
  const header = bytes.length >= 16 && bytes[0] === 0x48 ? latin1Of(bytes.subarray(0, 8)) : ''
  const isHyperLogLog = header === 'HYLL\0\0\0\0' || header === 'HYLL\x01\0\0\0'
  return isHyperLogLog ? HYPERLOGLOG : { type: 'string', bytes }
}

/** The latest expiry that the daemon keeps exactly. Redis takes 64 bits. */
const EXPIRES_AT_MAX = 2 ** 52

/** A large collection is streamed in parts, so that it is never in memory as a whole. */
const PART_ENTRIES_MAX = 1000
const PART_BYTES_MAX = 1024 * 1024

const NOTHING = new Uint8Array(0)

/** Turns keys of Redis into keys to import, and counts the rest. */
export class Converter {
  readonly #skipReport: SkipReport
  readonly #prefix: string

  /** `prefix` is added to each key later. Here it only counts towards the length of names. */
  constructor(skipReport: SkipReport, { prefix = NOTHING }: ReadOptions) {
    this.#skipReport = skipReport
    this.#prefix = latin1Of(prefix)
  }

  *convert(redisKey: RedisKey, line: number): Generator<FileKey> {
    const { database, name, expiresAt } = redisKey
    const value = this.#reasonToSkip(redisKey) ?? redisKey.value
    // What cannot be imported of an expired key is no loss.
    const isLive = expiresAt === undefined || expiresAt > Date.now()
    const skip = (noun: string, why: string) => void (isLive && this.#skipReport.addLive(noun, why))
    if (value.type === 'skipped') return skip(value.noun, value.why)
    const key = bytesOfLatin1(databasePrefix(database) + name)
    const expiry = expiresAt === undefined ? {} : { expiresAt: Math.min(expiresAt, EXPIRES_AT_MAX) }
    if (value.type === 'string') {
      return yield { line, key: { key, siblings: [{ value: value.bytes, ...expiry }] } }
    }
    const sibling = { value: NOTHING, ...expiry }
    let continued = false
    const type = COLLECTIONS[value.type]
    for (const part of this.#splitIntoBatches(
      this.#fullName(redisKey),
      type,
      value.entries,
      skip,
    )) {
      const parts = part.map((entry) => makeCollectionElement(type, entry.name, entry.value))
      yield {
        line,
        key: {
          key,
          siblings: [sibling],
          kind: type.kind,
          parts,
          ...(continued ? { continued } : {}),
        },
      }
      continued = true
    }
    return undefined
  }

  #fullName({ database, name }: RedisKey): string {
    return databasePrefix(database) + this.#prefix + name
  }

  #reasonToSkip(key: RedisKey): SkipReason | undefined {
    const { database, name, value } = key
    if (value.type === 'skipped') return value
    if (database >= DATABASE_COUNT) {
      return makeSkipReason('key', ` in a database above ${DATABASE_COUNT - 1}`)
    }
    if (name === '') return makeSkipReason('key', ' without a name')
    if (database === 0 && isSubkey(name))
      return makeSkipReason('key', ' beginning with the bytes 00 ff')
    if (lengthWithoutDbPrefix(this.#fullName(key)) > KEY_BYTES_MAX)
      return makeSkipReason('key', LONG_NAME)
    return value.type === 'string' && value.bytes.length > VALUE_BYTES_MAX ? TOO_LARGE : undefined
  }

  *#splitIntoBatches(
    key: string,
    type: CollectionType,
    entries: Iterable<Entry>,
    skip: (noun: string, why: string) => void,
  ): Generator<Entry[]> {
    const nameBytesMax = KEY_BYTES_MAX - elementKeyOverheadBytes(key, type)
    let part: Entry[] = []
    let bytes = 0
    for (const entry of entries) {
      const { name, value } = entry
      const one = type.part
      if (name.length > nameBytesMax) skip(one, LONG_ENTRY)
      else if ((value?.length ?? 0) > VALUE_BYTES_MAX) skip(one, LARGE_VALUE)
      else {
        part.push(entry)
        bytes += name.length + (value?.length ?? 0)
        if (part.length < PART_ENTRIES_MAX && bytes < PART_BYTES_MAX) continue
        yield part
        part = []
        bytes = 0
      }
    }
    if (part.length > 0) yield part
  }
}
