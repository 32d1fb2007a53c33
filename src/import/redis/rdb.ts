/**
 * A streaming parser of RDB snapshots, as Redis 6 to 8 and Valkey write them. A value has no length of its own. So the layout
 * of every type is here, also of those that import only skips.
 */
import { parseScoreText, formatScore } from '../../api/data-types.ts'
import { badFileError } from '../file-key.ts'
import { ARRAY, listElementEntry, FIELD_TTL, MODULE_VALUE, STREAM, stringValue } from './keys.ts'
import type { Entry, RedisKey, RedisValue, SkipReason } from './keys.ts'
import { decodeIntset, decodeListpack, decodeZiplist } from './rdb-encodings.ts'
import { RdbReader } from './rdb-reader.ts'
import type { OpenFile } from './rdb-reader.ts'

const HEADER = /^(?:REDIS(\d{4})|VALKEY(\d{3}))/
const RDB_HEADER_BYTES = 9
/** Enough to tell a snapshot from text. */
export const RDB_SIGNATURE_BYTES = 64

/** Older versions end without a checksum. */
const CHECKSUM_VERSION = 5

const OPCODE = {
  keyMetadata: 243,
  slotInfo: 244,
  function: 245,
  moduleAux: 247,
  idleTime: 248,
  frequency: 249,
  aux: 250,
  resizeDatabase: 251,
  expiryInMs: 252,
  expiryInSeconds: 253,
  selectDatabase: 254,
  end: 255,
} as const

/** A line of text may begin like a snapshot, as `REDIS6379_HOST=a` does. */
export function isRdb(head: Buffer): boolean {
  const text = head.toString('latin1', 0, RDB_SIGNATURE_BYTES)
  return HEADER.test(text) && !/^[ -~]+(?:[\r\n]|$)|^[\w.-]*=/.test(text.slice(RDB_HEADER_BYTES))
}

/** One pass over a snapshot. The fields are complete when `keys` has ended. */
export class RdbParser {
  readonly #reader: RdbReader
  /** Libraries of Redis functions. */
  functions = 0
  /** The server wrote it as the beginning of an append-only file. */
  isPreamble = false

  constructor(file: OpenFile, options: { checksum: boolean }) {
    this.#reader = new RdbReader(file, options)
  }

  get position(): number {
    return this.#reader.position
  }

  /** Throws BAD_IMPORT_LINE, naming the byte. */
  *keys(): Generator<RedisKey> {
    const reader = this.#reader
    const header = reader.readBytes(RDB_HEADER_BYTES).toString('latin1')
    const [, redis, valkey] = HEADER.exec(header) ?? []
    let database = 0
    let expiresAt: number | undefined
    for (let type = reader.readByte(); type !== OPCODE.end; type = reader.readByte()) {
      if (type === OPCODE.selectDatabase) database = reader.readLength()
      else if (type === OPCODE.expiryInMs) expiresAt = Number(reader.readBytes(8).readBigInt64LE())
      else if (type === OPCODE.expiryInSeconds) expiresAt = 1000 * reader.readBytes(4).readInt32LE()
      else if (!this.#readMetadataRecord(type, valkey !== undefined)) {
        const read = SHARED_TYPES[type] ?? (valkey === undefined ? REDIS_TYPES : VALKEY_TYPES)[type]
        if (read === undefined) throw unknownTypeError(type, header, reader.position - 1)
        const name = reader.readString().toString('latin1')
        const value = read(reader)
        yield { database, name, expiresAt, value }
        // The next key begins after the entries, whether the caller took them or not.
        if ('entries' in value) for (const _ of value.entries);
        expiresAt = undefined
      }
    }
    if (Number(redis ?? valkey) >= CHECKSUM_VERSION) reader.verifyChecksum()
  }

  /** Reads a record that is no key. False if `opcode` is the type of a key. */
  #readMetadataRecord(opcode: number, isValkey: boolean): boolean {
    const reader = this.#reader
    if (opcode === OPCODE.aux) {
      const [name, value] = [reader.readString(), reader.readString()].map(String)
      if (name === 'aof-preamble' || name === 'aof-base') this.isPreamble = value === '1'
    } else if (opcode === OPCODE.resizeDatabase) skipLengthFields(reader, 2)
    else if (opcode === OPCODE.slotInfo) skipLengthFields(reader, 3)
    else if (opcode === OPCODE.idleTime) reader.readLength()
    else if (opcode === OPCODE.frequency) reader.readByte()
    else if (opcode === OPCODE.moduleAux) skipModuleValue(reader)
    else if (opcode === OPCODE.function) {
      reader.skipString()
      this.functions++
    } else if (opcode === OPCODE.keyMetadata && !isValkey) {
      skipLengthPrefixedList(reader, () => {
        reader.skip(4)
        skipModuleFields(reader)
      })
    } else return false
    return true
  }
}

/** Layouts that only these servers wrote. */
const RETIRED_TYPES: Readonly<Record<number, string>> = {
  6: 'a module value of a release candidate of Redis 4.0',
  9: 'a hash of Redis 2.4 or earlier',
  22: 'a hash of a release candidate of Redis 7.4',
  23: 'a hash of a release candidate of Redis 7.4',
  246: 'a function of a release candidate of Redis 7.0',
}

function unknownTypeError(type: number, header: string, at: number): Error {
  const retired = header.startsWith('REDIS') ? RETIRED_TYPES[type] : undefined
  if (retired !== undefined) {
    return badFileError(
      `the snapshot (${header}) is too old: at byte ${at} it has ${retired}. Start a server on it, and import from that server`,
    )
  }
  return badFileError(
    `the snapshot (${header}) has the unknown type ${type} at byte ${at}: it is damaged, or from a newer server. ` +
      'If a server can load it, import from that server',
  )
}

type ReadValue = (reader: RdbReader) => RedisValue
type Types = Readonly<Record<number, ReadValue>>

const SHARED_TYPES: Types = {
  0: (reader) => stringValue(reader.readString()),
  1: (reader) => readList(reader, () => [reader.readString()]),
  2: (reader) => ({ type: 'set', entries: readPlainEntries(reader, 'set') }),
  3: (reader) => ({ type: 'zset', entries: readScoredEntries(reader, readTextScore) }),
  4: (reader) => ({ type: 'hash', entries: readPlainEntries(reader, 'hash') }),
  5: (reader) => ({ type: 'zset', entries: readScoredEntries(reader, readBinaryScore) }),
  7: createUnsupportedTypeReader(MODULE_VALUE, skipModuleValue),
  10: (reader) => ({
    type: 'list',
    entries: reader.readPackedCollection(decodeZiplist).map(listElementEntry),
  }),
  11: (reader) => setFromElements(reader.readPackedCollection(decodeIntset)),
  12: (reader) => zsetFromElements(reader, reader.readPackedCollection(decodeZiplist)),
  13: (reader) => hashFromElements(reader, reader.readPackedCollection(decodeZiplist), 2),
  14: (reader) => readList(reader, () => reader.readPackedCollection(decodeZiplist)),
  15: createUnsupportedTypeReader(STREAM, (reader) => skipStream(reader, 1)),
  16: (reader) => hashFromElements(reader, reader.readPackedCollection(decodeListpack), 2),
  17: (reader) => zsetFromElements(reader, reader.readPackedCollection(decodeListpack)),
  18: (reader) =>
    readList(reader, () =>
      reader.readLength() === PLAIN_NODE
        ? [reader.readString()]
        : reader.readPackedCollection(decodeListpack),
    ),
  19: createUnsupportedTypeReader(STREAM, (reader) => skipStream(reader, 2)),
  20: (reader) => setFromElements(reader.readPackedCollection(decodeListpack)),
  21: createUnsupportedTypeReader(STREAM, (reader) => skipStream(reader, 3)),
}

/** From 22 on, Redis and Valkey use the same numbers for different layouts. */
const REDIS_TYPES: Types = {
  24: createUnsupportedTypeReader(FIELD_TTL, (reader) => {
    reader.skip(8)
    skipLengthPrefixedList(reader, () => {
      reader.readLength()
      reader.skipString()
      reader.skipString()
    })
  }),
  // A hash keeps this encoding when its last field TTL is gone. Each field has a third element, its expiry or 0.
  25: (reader) => {
    reader.skip(8)
    const elements = reader.readPackedCollection(decodeListpack)
    const hasTtl = elements.some((element, at) => at % 3 === 2 && String(element) !== '0')
    return hasTtl ? FIELD_TTL : hashFromElements(reader, elements, 3)
  },
  26: createUnsupportedTypeReader(STREAM, (reader) => skipStream(reader, 4)),
  27: createUnsupportedTypeReader(STREAM, (reader) => skipStream(reader, 5)),
  28: createUnsupportedTypeReader(ARRAY, skipArray),
}

const VALKEY_TYPES: Types = {
  22: createUnsupportedTypeReader(FIELD_TTL, (reader) =>
    skipStringKeyedEntries(reader, () => {
      reader.skipString()
      reader.skip(8)
    }),
  ),
}

function* readPlainEntries(reader: RdbReader, type: 'hash' | 'set'): Generator<Entry> {
  for (let left = reader.readCount(); left > 0; left--) {
    const name = reader.readString()
    yield type === 'set' ? { name } : { name, value: reader.readString() }
  }
}

function setFromElements(members: Buffer[]): RedisValue {
  return { type: 'set', entries: members.map((name) => ({ name })) }
}

/** `step`: elements for each field. The first two are its name and its value. */
function hashFromElements(reader: RdbReader, elements: Buffer[], step: number): RedisValue {
  if (elements.length % step !== 0)
    throw reader.corruptionError('a hash ends with a field without value')
  const entries: Entry[] = []
  for (let at = 0; at < elements.length; at += step) {
    entries.push({ name: elements[at]!, value: elements[at + 1]! })
  }
  return { type: 'hash', entries }
}

/** A node of a quicklist that is one large element, and no listpack. */
const PLAIN_NODE = 1

/** A count, then so many nodes with elements. */
function readList(reader: RdbReader, node: () => Buffer[]): RedisValue {
  function* entries(): Generator<Entry> {
    for (let left = reader.readCount(); left > 0; left--) yield* node().map(listElementEntry)
  }
  return { type: 'list', entries: entries() }
}

function* readScoredEntries(
  reader: RdbReader,
  score: (reader: RdbReader) => string,
): Generator<Entry> {
  for (let left = reader.readCount(); left > 0; left--) {
    yield toScoredEntry(reader, reader.readString(), score(reader))
  }
}

function zsetFromElements(reader: RdbReader, elements: Buffer[]): RedisValue {
  const entries: Entry[] = []
  for (let at = 0; at < elements.length; at += 2) {
    entries.push(toScoredEntry(reader, elements[at]!, String(elements[at + 1])))
  }
  return { type: 'zset', entries }
}

function toScoredEntry(reader: RdbReader, name: Buffer, score: string): Entry {
  if (parseScoreText(score) === undefined) throw reader.corruptionError('a score is no number')
  return { name, value: Buffer.from(score) }
}

function readBinaryScore(reader: RdbReader): string {
  const score = reader.readBytes(8).readDoubleLE()
  return Number.isNaN(score) ? 'nan' : formatScore(score)
}

/** The lengths from 253 on stand for NaN and the infinities. */
function readTextScore(reader: RdbReader): string {
  const length = reader.readByte()
  return ['nan', 'inf', '-inf'][length - 253] ?? String(reader.readBytes(length))
}

function createUnsupportedTypeReader(
  reason: SkipReason,
  skip: (reader: RdbReader) => void,
): ReadValue {
  return (reader) => {
    skip(reader)
    return reason
  }
}

/** A count, then so many elements. */
function skipLengthPrefixedList(reader: RdbReader, skipOne: () => void): void {
  for (let left = reader.readCount(); left > 0; left--) skipOne()
}

function skipLengthFields(reader: RdbReader, count: number): void {
  for (let left = count; left > 0; left--) reader.readLength()
}

/** A count, then for each element a string and something else. */
function skipStringKeyedEntries(reader: RdbReader, skipValue: () => void): void {
  skipLengthPrefixedList(reader, () => {
    reader.skipString()
    skipValue()
  })
}

const STREAM_ID_BYTES = 16
const TIME_BYTES = 8

function skipStream(reader: RdbReader, version: number): void {
  const skipIds = (): void => skipLengthPrefixedList(reader, () => reader.skip(STREAM_ID_BYTES))
  // Nodes; the length and the last id; then the first id, the last deleted id, and the number of entries ever added.
  skipStringKeyedEntries(reader, () => reader.skipString())
  skipLengthFields(reader, version >= 2 ? 8 : 3)
  // Consumer groups: the position, pending entries, consumers, and entries that were given back.
  skipStringKeyedEntries(reader, () => {
    skipLengthFields(reader, version >= 2 ? 3 : 2)
    skipLengthPrefixedList(reader, () => {
      reader.skip(STREAM_ID_BYTES + TIME_BYTES)
      reader.readLength()
    })
    skipStringKeyedEntries(reader, () => {
      reader.skip(version >= 3 ? 2 * TIME_BYTES : TIME_BYTES)
      skipIds()
    })
    if (version >= 5) skipIds()
  })
  if (version < 4) return
  // Idempotent producers: two settings, the messages of each producer, two counters.
  skipLengthFields(reader, 2)
  skipStringKeyedEntries(reader, () =>
    skipStringKeyedEntries(reader, () => skipLengthFields(reader, 2)),
  )
  skipLengthFields(reader, 2)
}

/** An optional insert position, then for each element its index, a tag, and a number (tags 1 and 2) or a string. */
function skipArray(reader: RdbReader): void {
  const count = reader.readCount()
  if (reader.readLength() !== 0) reader.readLength()
  for (let left = count; left > 0; left--) {
    reader.readLength()
    const tag = reader.readLength()
    if (tag === 1 || tag === 2) reader.skip(8)
    else reader.skipString()
  }
}

function skipModuleValue(reader: RdbReader): void {
  reader.readLength()
  skipModuleFields(reader)
}

/** Each field has a tag: two kinds of integer, float, double, string. The tag 0 ends them. */
function skipModuleFields(reader: RdbReader): void {
  for (let tag = reader.readLength(); tag !== 0; tag = reader.readLength()) {
    if (tag <= 2) reader.readLength()
    else if (tag <= 4) reader.skip(tag === 3 ? 4 : 8)
    else if (tag === 5) reader.skipString()
    else throw reader.corruptionError('the data of a module is invalid')
  }
}
