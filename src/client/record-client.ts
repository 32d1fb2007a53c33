/** Typed objects as hashes, with the JSON of one property in each field. So concurrent edits of different properties merge. */
import { Readable } from 'node:stream'
import { isDeepStrictEqual } from 'node:util'
import type { ControlClient } from '../control/client/client.ts'
import { isOutage } from '../control/client/reconnecting-watch.ts'
import { retry } from '../control/client/retries.ts'
import type { SentOperation } from '../control/format/mutation-json.ts'
import { HearsayError, wrongTypeError } from '../errors.ts'
import { isJson } from '../util/is-json.ts'
import { installArgumentChecks, RECORD_METHODS } from './arguments.ts'
import { withTimeout } from './calls.ts'
import type { Ask, MapCalls } from './calls.ts'
import { collectParts } from './data-types-client.ts'
import { toOperation } from './operations.ts'
import type { Write } from './operations.ts'
import type {
  AnyReadOptions,
  ConfirmOptions,
  ListOptions,
  QueryOptions,
  ReadOptions,
  WatchOptions,
} from './options.ts'
import { decodeHashFields, tokenOfAbsentKey } from './results.ts'
import type { Change, Entry, Written } from './results.ts'
import { checkSchema, tolerate, validate } from './schema.ts'
import type { Schema, Tolerance } from './schema.ts'
import { formatStored, isRecord, parseStored, partAt } from './stored-json.ts'
import type { Stored } from './stored-json.ts'
import { decodeUtf8, encodeKey, formatJson } from './text.ts'

/** The texts of the fields of a hash. */
type Fields = Record<string, string>

/** The methods of `Client` that records are built on. */
interface HashClient {
  delete(key: string, options: ConfirmOptions): Promise<boolean>
  list(prefix: string, options: Omit<ListOptions, 'as'>): AsyncIterable<Entry>
  watch(prefix: string, options: Omit<WatchOptions, 'as'>): AsyncIterable<Change>
}

export interface RecordWriteOptions extends ConfirmOptions {
  /** The whole record expires after this time. */
  ttlMs?: number
}

type NumberField<T> = string &
  { [K in keyof T]-?: NonNullable<T[K]> extends number ? K : never }[keyof T]

/** A watch reads the records of up to this many changes in one request. */
const WATCH_READ_KEYS = 256

/** A `Client` for records. Its calls throw INVALID_VALUE for a record that the schema refuses. */
export class RecordClient<T, Input = T> {
  static {
    installArgumentChecks(RecordClient.prototype, RECORD_METHODS)
  }

  readonly #map: HashClient
  readonly #calls: MapCalls
  readonly #schema: Schema<T, Input>

  /** @internal Use `record` of a client instead. */
  constructor(map: HashClient, calls: MapCalls, schema: Schema<T, Input>) {
    checkSchema(schema)
    this.#map = map
    this.#calls = calls
    this.#schema = schema
  }

  async get(key: string, options: ReadOptions = {}): Promise<T | undefined> {
    const name = encodeKey(key)
    const fields = await this.#calls.read(options, (control, timeoutMs) =>
      readFields(control, name, withTimeout(options, timeoutMs)),
    )
    return this.#parseIfPresent(key, fields)
  }

  /** Returns what `get` would for up to 10,000 keys, all read at one moment. */
  async getMany(keys: readonly string[], options: AnyReadOptions = {}): Promise<(T | undefined)[]> {
    if (!Array.isArray(keys)) throw wrongTypeError('the keys', 'an array', keys)
    const asked: string[] = [...keys]
    const found = await this.#readMany(asked, options)
    const other = asked.find((key) => found.get(key) === null)
    if (other !== undefined) throw new HearsayError('WRONG_KIND', `${other} is no hash`)
    return Promise.all(asked.map((key) => this.#parseIfPresent(key, found.get(key))))
  }

  /** The siblings of each field that has several, the one that `get` shows first. An `update` of the field replaces them. */
  async conflicts(key: string, options: ReadOptions = {}): Promise<{ [K in keyof T]?: T[K][] }> {
    const name = encodeKey(key)
    const parts = await this.#calls.read(options, (control, timeoutMs) =>
      collectParts(control.kindsAfter(withTimeout(options, timeoutMs)).fieldsWithAll(name)),
    )
    const all = parts.map(
      (part) =>
        [decodeUtf8(part.name), part.siblings.map(({ value }) => decodeUtf8(value))] as const,
    )
    const winners = Object.fromEntries(all.map(([field, [text]]) => [field, text!]))
    const conflicts: [string, unknown[]][] = []
    for (const [field, texts] of all.filter(([, { length }]) => length > 1)) {
      const records = await Promise.all(
        texts.map((text) => this.#parse(key, { ...winners, [field]: text })),
      )
      const values = records.map((record) => partAt(record, [field]))
      if (values.some((value) => value !== undefined)) conflicts.push([field, values])
    }
    return Object.fromEntries(conflicts) as { [K in keyof T]?: T[K][] }
  }

  /** Replaces the whole key, with the defaults of the schema. Writes nothing that a read would refuse. */
  async put(key: string, value: Input, options: RecordWriteOptions = {}): Promise<Written> {
    const given = splitIntoFields(formatJson(value))
    return this.#calls.writeWhenReady(encodeKey(key), options, async () => {
      const fields = await this.#complete(key, given)
      return prepare(key, [{ op: 'delete', key }, ...setFields(key, fields)], options)
    })
  }

  /**
   * Writes only these fields, and deletes those that are `undefined`. Writes nothing if the schema refuses the result, as
   * this machine would have it.
   */
  async update(
    key: string,
    changes: { [K in keyof Input]?: Input[K] | undefined },
    options: RecordWriteOptions & Omit<ReadOptions, 'allowBehind'> = {},
  ): Promise<Written> {
    const [name, changed] = [encodeKey(key), splitIntoFields(formatJson(changes))]
    const removed = Object.keys(changes).filter((field) => !Object.hasOwn(changed, field))
    if (Object.keys(changes).length === 0 && options.ttlMs === undefined)
      return { token: tokenOfAbsentKey(name), superseded: 0 }
    const read = (control: ControlClient, waits: ReadOptions) => readFields(control, name, waits)
    return this.#calls.update(name, options, read, async (stored) => {
      const kept = pick(stored, (field) => !removed.includes(field))
      const all = await this.#complete(key, { ...kept, ...changed })
      await this.#requireKnown(key, all, Object.keys(changes))
      const written = pick(all, (field) => Object.hasOwn(changed, field))
      const deletes = removed.map((field): Write => ({ op: 'hdel', key, field }))
      // The sets come first: a hash that is empty for a moment would lose its TTL.
      return prepare(key, [...setFields(key, written), ...deletes], options)
    })
  }

  /**
   * Adds to a number, or to its default or 0 if the field is absent. Concurrent increments add up. Returns the sum as this machine
   * knows it, and writes nothing if the schema refuses that.
   */
  async incr(
    key: string,
    field: NumberField<Input>,
    by = 1,
    options: ConfirmOptions = {},
  ): Promise<number> {
    if (!Number.isFinite(by)) throw wrongTypeError('by', 'a finite number', by)
    const name = encodeKey(key)
    encodeKey(field, 'the field')
    const read = (control: ControlClient) => readFields(control, name, {})
    const { value } = await this.#calls.update(name, options, read, async (stored) => {
      const isAbsent = !Object.hasOwn(stored, field)
      const defaults: Fields = isAbsent ? await this.#complete(key, stored).catch(() => ({})) : {}
      // Machines that each store the default agree on it, whereas it would add up as a part of their increments.
      const start = pick(defaults, (name) => name === field && Boolean(Number(defaults[name])))
      const current = Number(partAt({ ...stored, ...start }, [field]) ?? 0)
      // The daemon refuses a field that is no number.
      if (!Number.isNaN(current))
        await this.#requireKnown(key, { ...stored, [field]: `${current + by}` }, [field])
      const op = Number.isInteger(current) && Number.isSafeInteger(by) ? 'hincr' : 'hincrfloat'
      return prepare(key, [...setFields(key, start), { op, key, field, by }], options)
    })
    return Number(value)
  }

  /** Returns whether the key was there. A field that another machine writes at the same time stays. */
  delete(key: string, options: ConfirmOptions = {}): Promise<boolean> {
    return this.#map.delete(key, options)
  }

  async *list(
    prefix = '',
    { onInvalid, ...query }: Omit<QueryOptions, 'delimiter'> & Tolerance = {},
  ): AsyncGenerator<{ key: string; value: T }, void> {
    for await (const { key, fields } of this.#map.list(prefix, { ...query, fields: true })) {
      const value = await tolerate(key, this.#parseIfPresent(key, fields ?? null), onInvalid)
      if (value !== undefined) yield { key, value }
    }
  }

  /** A change of a hash does not carry its fields. So each record is read after its change, and may be newer. */
  async *watch(
    prefix = '',
    { onInvalid, ...options }: Omit<WatchOptions, 'as'> & Tolerance = {},
  ): AsyncGenerator<Change<T>, void> {
    const left = new AbortController()
    const signal = AbortSignal.any(
      [left.signal, options.signal ?? [], this.#calls.settings.signal ?? []].flat(),
    )
    const changes = Readable.from(this.#map.watch(prefix, { ...options, signal }), {
      highWaterMark: WATCH_READ_KEYS,
    })
    try {
      for await (const first of changes) {
        const batch = [first as Change]
        while (changes.readableLength > 0 && batch.length < WATCH_READ_KEYS)
          batch.push(changes.read() as Change)
        const found = await this.#readChanged(batch, signal)
        for (const { key, uncertain } of batch) {
          if (signal.aborted) return
          const value = await tolerate(key, this.#parseIfPresent(key, found.get(key)), onInvalid)
          yield { key, value, ...(uncertain && { uncertain }) }
        }
      }
    } catch (error) {
      if (!signal.aborted) throw error
    } finally {
      left.abort()
    }
  }

  /** Like the watch, it outlasts an outage of the daemon, however long. */
  #readChanged(changes: Change[], signal: AbortSignal): Promise<Map<string, Fields | null>> {
    const keys = changes.map(({ key }) => key)
    return retry(Infinity, isOutage, () => this.#readMany(keys, { signal }), signal)
  }

  /** A key of another type has `null`. */
  async #readMany(keys: string[], options: AnyReadOptions): Promise<Map<string, Fields | null>> {
    const names = [...new Set(keys)].map((key) => encodeKey(key))
    const listed = await this.#calls.read(options, (control) => control.getMany(names, true))
    return new Map(
      listed.map(({ key, fields }) => [
        decodeUtf8(key),
        fields ? (decodeHashFields(fields, 'text') as Fields) : null,
      ]),
    )
  }

  async #parseIfPresent(key: string, fields: Fields | null | undefined): Promise<T | undefined> {
    if (fields === null) throw new HearsayError('INVALID_VALUE', `the value of ${key} is no hash`)
    return fields && Object.keys(fields).length > 0 ? this.#parse(key, fields) : undefined
  }

  #parse(key: string, fields: Fields): Promise<T> {
    return validate(this.#schema, key, JSON.parse(joinFields(fields)))
  }

  /** Checks the fields. A schema lists no names, so one counts as unknown if even an invalid value for it has no effect. */
  async #requireKnown(key: string, fields: Fields, names: string[]): Promise<void> {
    const output = await this.#parse(key, fields)
    for (const name of names.filter((one) => partAt(output, [one]) === undefined)) {
      const json: unknown = { ...JSON.parse(joinFields(fields)), [name]: Symbol() }
      if (!isDeepStrictEqual(await validate(this.#schema, key, json).catch(() => null), output))
        continue
      const message = `${key} was not written: the schema does not know the field ${name}`
      throw new HearsayError('INVALID_VALUE', message)
    }
  }

  /** Checks the fields, and adds the defaults of the schema. */
  async #complete(key: string, fields: Fields): Promise<Fields> {
    const { textOfPut } = await import('./json-write.ts')
    const read = (json: unknown) => validate(this.#schema, key, json)
    return splitIntoFields(await textOfPut(key, joinFields(fields), read))
  }
}

async function readFields(
  control: ControlClient,
  key: Uint8Array,
  waits: ReadOptions,
): Promise<Fields> {
  const fields = await collectParts(control.kindsAfter(waits).fields(key))
  return decodeHashFields(fields, 'text') as Fields
}

/** A field that is not JSON counts as a text, as it does for `where-json`. */
function joinFields(fields: Fields): string {
  const members = Object.entries(fields).map(
    ([name, text]) => `${JSON.stringify(name)}:${isJson(text) ? text : JSON.stringify(text)}`,
  )
  return `{${members.join(',')}}`
}

function splitIntoFields(json: string): Fields {
  const stored = parseStored(json)
  if (!isRecord(stored)) throw wrongTypeError('a record', 'an object', JSON.parse(json))
  return Object.fromEntries(
    Object.entries<Stored>(stored).map(([name, one]) => [name.slice(1), formatStored(one)]),
  )
}

function pick(fields: Fields, isWanted: (field: string) => boolean): Fields {
  return Object.fromEntries(Object.entries(fields).filter(([field]) => isWanted(field)))
}

function setFields(key: string, fields: Fields): Write[] {
  return Object.entries(fields).map(([field, value]) => ({ op: 'hset', key, field, value }))
}

/** One atomic write. Its result is that of its last change. */
function prepare(
  key: string,
  writes: Write[],
  options: RecordWriteOptions,
): [SentOperation[], Ask<Written>] {
  if (writes.at(-1)?.op === 'delete')
    throw new HearsayError('INVALID_VALUE', `${key} was not written: a record needs a field`)
  const { ttlMs } = options
  const expiry: Write[] = ttlMs === undefined ? [] : [{ op: 'expire', key, ttlMs }]
  const operations = [...writes, ...expiry].map(toOperation)
  const ask: Ask<Written> = async (control, timeoutMs) => {
    const all = await control.batch(operations, withTimeout(options, timeoutMs))
    const superseded = all.reduce((sum, one) => sum + one.superseded, 0)
    return { ...(all.findLast(({ dot }) => dot !== undefined) ?? all.at(-1)!), superseded }
  }
  return [operations, ask]
}
