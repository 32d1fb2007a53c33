/** What every reader of a file returns: keys, each with its line, and a list of what the file has and hearsay cannot import. */
import { parseUtf8Bytes } from '../control/format/json.ts'
import type { ImportedKey } from '../control/format/import-json.ts'
import type { JsonObject } from '../control/format/json.ts'
import { HearsayError } from '../errors.ts'
import { formatCount } from '../text/quantities.ts'

export interface FileKey {
  /** Counted from 1, as editors do. In a source without lines, the position of the key. */
  line: number
  key: ImportedKey
}

export interface FileKeys {
  /** The name of the format, as in "read as FORM". */
  form: string
  keys: AsyncIterable<FileKey> | Iterable<FileKey>
  /** The file may be meant as another format. */
  warning?: string
  /** Only for a source without lines: about how many positions it has. */
  positions?: number
  /** Whether `keys` can be iterated more than once. */
  isRepeatable?: boolean
  /** Releases the files or the connection. */
  close?: () => void
}

export const FORMATS = [
  'hearsay',
  'json',
  'pairs',
  'yaml',
  'csv',
  'env',
  'properties',
  'consul',
  'etcd',
  'redis',
  'dynamodb',
] as const
export type Format = (typeof FORMATS)[number]

export interface ReadOptions {
  /** Instead of recognising it. `json` is one object of settings, or with `key` a list of objects. */
  format?: Format
  /** CSV, JSON and DynamoDB: the column that has the keys, or several with commas between them. */
  key?: string
  /** With `key`: each JSON object is stored as it is, not as a hash. */
  asJson?: boolean
  /** With `key`: each JSON object is stored as a hash with the JSON of one member in each field. */
  asRecord?: boolean
  /** DynamoDB: the attribute that has the time when an item expires. */
  ttlAttribute?: string
  /** YAML: which document, from 1. Empty ones do not count. */
  document?: number
  /** The encoding of text that is not UTF-8 and has no byte-order mark. */
  encoding?: string
  /** `.env`: takes values that programs read differently literally. */
  literal?: boolean
  /** CSV: expands the backslash escapes that cqlsh writes. */
  unescape?: boolean
  /** etcd: takes an export in which no key has a value. */
  emptyValues?: boolean
  /** The file is called `*.properties`. Options that imply another format win. */
  isPropertiesFile?: boolean
  /** What the caller will put before each key. */
  prefix?: Uint8Array
  /** Called periodically while a snapshot is checked. */
  onChecked?: (keys: number) => void
  /** Called if the source can be read, but may not give what the user expects. */
  onWarning?: (text: string) => void
}

/** A kind of JSON object that describes one key. */
export interface JsonForm {
  /** The name of the form, as in "read as NAME". */
  name: string
  matches(object: JsonObject): boolean
  /** Throws BAD_REQUEST or BAD_IMPORT_LINE. */
  read(object: JsonObject, skipReport: SkipReport): ImportedKey
}

export function badFileError(reason: string): HearsayError {
  return new HearsayError('BAD_IMPORT_LINE', reason)
}

/** Ends the reading. Earlier keys may be imported already. */
export class BadLine extends HearsayError {
  readonly line: number

  constructor(line: number, reason: string, cause?: unknown) {
    super('BAD_IMPORT_LINE', reason, { cause })
    this.line = line
  }
}

/** Calls `read`, and adds the line to its error. */
export function addLineNumberToErrors<T>(line: number, read: () => T): T {
  try {
    return read()
  } catch (error) {
    if (!(error instanceof HearsayError) || error instanceof BadLine) throw error
    throw new BadLine(line, error.message, error)
  }
}

/** What is skipped, counted by kind, so that nothing is skipped silently. */
export class SkipReport {
  readonly #counts = new Map<string, { noun: string; why: string; count: number }>()
  /** The kinds that are live data in the source. They fail an import, unless it allows that. */
  readonly liveKinds = new Set<string>()

  /** `noun` names what was skipped, in the singular; `why` may follow it. */
  add(noun: string, why = '', count = 1): void {
    const counted = this.#counts.get(noun + why)
    if (counted === undefined) this.#counts.set(noun + why, { noun, why, count })
    else counted.count += count
  }

  /** As `add`, for data that a reader of the source would see. */
  addLive(noun: string, why = '', count = 1): void {
    this.add(noun, why, count)
    this.liveKinds.add(noun + why)
  }

  get counts(): Iterable<{ noun: string; why: string; count: number }> {
    return this.#counts.values()
  }

  /** As in "2 streams; 1 script". */
  format(kinds: Iterable<string> = this.#counts.keys()): string {
    return Array.from(kinds, (kind) => {
      const { noun, why, count } = this.#counts.get(kind)!
      return formatCount(count, noun) + why
    }).join('; ')
  }
}

export function keyFromTextPair(key: string, value: string): ImportedKey {
  return { key: parseUtf8Bytes(key, 'key'), siblings: [{ value: parseUtf8Bytes(value, 'value') }] }
}
