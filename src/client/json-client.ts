/** The values of a map as JSON of one type. */
import { HearsayError } from '../errors.ts'
import { installArgumentChecks, JSON_METHODS } from './arguments.ts'
import type {
  AnyReadOptions,
  ListOptions,
  PutOptions,
  ReadOptions,
  UpdateOptions,
  WatchOptions,
} from './options.ts'
import { withToken } from './results.ts'
import type { Change, ChangeBatch, Entry, Siblings, Written } from './results.ts'
import { checkSchema, tolerate, validate } from './schema.ts'
import type { Schema, Tolerance } from './schema.ts'
import { formatJson } from './text.ts'

/** The methods of `Client` that the typed client is built on. */
interface TextClient {
  get(key: string, options: ReadOptions): Promise<string | undefined>
  getAll(key: string, options: ReadOptions): Promise<Siblings>
  getMany(keys: readonly string[], options: AnyReadOptions): Promise<(string | undefined)[]>
  update(
    key: string,
    merge: (values: string[]) => Promise<string>,
    options: UpdateOptions,
  ): Promise<Written>
  list(prefix: string, options: Omit<ListOptions, 'as'>): AsyncIterable<Entry>
  watch(prefix: string, options: Omit<WatchOptions, 'as'>): AsyncIterable<Change>
  watchBatches(prefix: string, options: Pick<WatchOptions, 'signal'>): AsyncIterable<ChangeBatch>
}

/** A put that is ordered among the writes of its key at once, and is sent when its text is ready. */
type PutWhenReady = (
  key: string,
  text: () => Promise<string>,
  options: PutOptions,
) => Promise<Written>

/** Most programs make no typed write, so this module is loaded on use. */
let writes: Promise<typeof import('./json-write.ts')> | undefined
const loadWrites = () => (writes ??= import('./json-write.ts'))

/** A `Client` for JSON. Its calls throw INVALID_VALUE for a value that is not JSON, or that the schema refuses. */
export class JsonClient<T, Input = T> {
  static {
    installArgumentChecks(JsonClient.prototype, JSON_METHODS)
  }

  readonly #map: TextClient
  readonly #schema: Schema<T, Input>
  readonly #put: PutWhenReady

  /** @internal Use `json` of a client instead. */
  constructor(map: TextClient, schema: Schema<T, Input>, put: PutWhenReady) {
    checkSchema(schema)
    this.#map = map
    this.#schema = schema
    this.#put = put
  }

  async get(key: string, options: ReadOptions = {}): Promise<T | undefined> {
    return this.#parseIfPresent(key, await this.#map.get(key, options))
  }

  async getAll(key: string, options: ReadOptions = {}): Promise<Siblings<T>> {
    const texts = await this.#map.getAll(key, options)
    return withToken(await this.#parseAll(key, texts), texts.token!)
  }

  async getMany(keys: readonly string[], options: AnyReadOptions = {}): Promise<(T | undefined)[]> {
    const names: readonly string[] = Array.isArray(keys) ? [...keys] : keys
    const texts = await this.#map.getMany(names, options)
    return Promise.all(texts.map((text, at) => this.#parseIfPresent(names[at]!, text)))
  }

  /** Stores the value with the defaults of the schema. Writes nothing that a read would refuse. */
  put(key: string, value: Input, options: PutOptions = {}): Promise<Written> {
    const text = formatJson(value)
    const complete = async (): Promise<string> =>
      (await loadWrites()).textOfPut(key, text, (json) => this.#validate(key, json))
    return this.#put(key, complete, options)
  }

  /**
   * Stores a value that reads back as what `merge` returns, or throws INVALID_VALUE. An object keeps the stored fields
   * that the schema strips. An element of an array keeps them if it is the same object, or an equal one at the same index.
   */
  update(
    key: string,
    merge: (values: T[]) => T | Input | Promise<T | Input>,
    options: UpdateOptions = {},
  ): Promise<Written> {
    const mergeTexts = async (texts: string[]): Promise<string> => {
      const { JsonPatch } = await import('./json-patch.ts')
      const { textOfUpdate } = await loadWrites()
      const values = await this.#parseAll(key, texts)
      const patch = new JsonPatch(texts, values)
      return textOfUpdate(key, patch, await merge(values), (json) => this.#validate(key, json))
    }
    return this.#map.update(key, mergeTexts, options)
  }

  async *list(
    prefix = '',
    options: Omit<ListOptions, 'as' | 'fields' | 'delimiter'> & Tolerance = {},
  ): AsyncGenerator<{ key: string; value: T }, void> {
    const { onInvalid, ...query } = options
    for await (const entry of this.#map.list(prefix, query)) {
      const { key, value } = await this.#parseChange(entry, onInvalid)
      if (value !== undefined) yield { key, value }
    }
  }

  async *watch(
    prefix = '',
    { onInvalid, ...options }: Omit<WatchOptions, 'as'> & Tolerance = {},
  ): AsyncGenerator<Change<T>, void> {
    for await (const change of this.#map.watch(prefix, options))
      yield await this.#parseChange(change, onInvalid)
  }

  async *watchBatches(
    prefix = '',
    { onInvalid, ...options }: Pick<WatchOptions, 'signal'> & Tolerance = {},
  ): AsyncGenerator<ChangeBatch<T>, void> {
    for await (const { changes, order } of this.#map.watchBatches(prefix, options)) {
      const parsed = await Promise.all(changes.map((one) => this.#parseChange(one, onInvalid)))
      yield { changes: parsed, order }
    }
  }

  async #parse(key: string, text: string): Promise<T> {
    let json: unknown
    try {
      json = JSON.parse(text)
    } catch (cause) {
      throw new HearsayError('INVALID_VALUE', `the value of ${key} is not JSON`, { cause })
    }
    return this.#validate(key, json)
  }

  #validate(key: string, json: unknown): Promise<T> {
    return validate(this.#schema, key, json)
  }

  async #parseIfPresent(key: string, text: string | undefined): Promise<T | undefined> {
    return text === undefined ? undefined : this.#parse(key, text)
  }

  #parseAll(key: string, texts: readonly string[]): Promise<T[]> {
    return Promise.all(texts.map((text) => this.#parse(key, text)))
  }

  async #parseChange(
    { key, value, uncertain }: Change,
    onInvalid: Tolerance['onInvalid'],
  ): Promise<Change<T>> {
    const parsed = await tolerate(key, this.#parseIfPresent(key, value), onInvalid)
    return { key, value: parsed, ...(uncertain && { uncertain }) }
  }
}
