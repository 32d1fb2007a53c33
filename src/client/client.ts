/** The client through which a program uses a daemon's map. Leases, appends and watches are loaded on first use. */
import type { EntryView, Operation } from '../api/daemon.ts'
import { notReadyError } from '../control/client/http.ts'
import { joinSessionToken, splitSessionToken } from '../api/session-token.ts'
import { awaitReady } from '../control/client/await-ready.ts'
import type {
  DelimitedListOptions,
  ListedFolder,
  ListedKey,
  Listing,
  PutOptions as SentOptions,
} from '../control/client/client.ts'
import { mayRepeat, retry } from '../control/client/retries.ts'
import type { Appended } from '../control/format/append.ts'
import { HearsayError, wrongTypeError } from '../errors.ts'
import {
  installArgumentChecks,
  METHODS,
  rejectMapPattern,
  rejectTokenAsPageKey,
  SESSION,
  validateArguments,
} from './arguments.ts'
import type { Call } from './call.ts'
import { withTimeout } from './calls.ts'
import type { Ask, MapCalls } from './calls.ts'
import { DataTypesClient } from './data-types-client.ts'
import { JsonClient } from './json-client.ts'
import type { Lease, LeaseOptions } from './lease.ts'
import { toOperation } from './operations.ts'
import type { Write } from './operations.ts'
import type {
  AnyReadOptions,
  AppendOptions,
  As,
  AsBytes,
  AsText,
  BatchOptions,
  CallOptions,
  DeleteOptions,
  GetOptions,
  ListOptions,
  PutOptions,
  QueryOptions,
  ReadyOptions,
  SessionOptions,
  UpdateOptions,
  WatchOptions,
} from './options.ts'
import { RecordClient } from './record-client.ts'
import {
  decodeChange,
  decodeHashFields,
  decodeValue,
  kindOf,
  throwIfCollection,
  tokenOfAbsentKey,
  withToken,
} from './results.ts'
import type { Change, ChangeBatch, Entry, Siblings, SyncState, Written } from './results.ts'
import type { Schema } from './schema.ts'
import { decodeKey, encodeKey, encodeValue } from './text.ts'
import type { Value } from './text.ts'
import type { WatchMode } from './watch.ts'

type Merge<V> = (values: V[]) => Value | Promise<Value>
type SentPut = Extract<Operation, { op: 'put' }>

/**
 * Every method rejects with a `HearsayError`, whose `code` is for programs, or with a `TypeError` for a wrong argument. There is nothing to close.
 *
 * Keys that are not UTF-8 are left out of `list` and `watch`.
 */
export class Client extends DataTypesClient {
  static {
    installArgumentChecks(Client.prototype, METHODS)
  }

  /** Path of the daemon's socket, or its URL. */
  readonly socket: string
  readonly #calls: MapCalls

  /** @internal Use `connect` instead. */
  constructor(calls: MapCalls, socket: string) {
    super(calls)
    this.#calls = calls
    this.socket = socket
  }

  /** A client for another map of the same daemon. If the daemon does not hold it, each call throws NO_SUCH_MAP. */
  map(name: string): Client {
    if (typeof name !== 'string') throw wrongTypeError('the name of a map', 'a string', name)
    rejectMapPattern(name)
    return new Client(this.#calls.ofMap(name), this.socket)
  }

  /**
   * A client of the same map for one user or workflow. On whichever daemon the session continues, its calls see all
   * that it has written or read, or throw NOT_HERE_YET. Without a token, or with an empty one, a new session begins. An
   * array has the tokens of parallel requests, and the session continues from all of them. Throws BAD_TOKEN.
   */
  session(token?: string | readonly string[] | null, options?: SessionOptions): Session
  session(...args: unknown[]): Session {
    const [token, options] = validateArguments('session', SESSION, args) as [
      unknown,
      SessionOptions?,
    ]
    const tokens = [token].flat().map((one: unknown) => {
      if (typeof (one ?? '') !== 'string') throw wrongTypeError('the token', 'a string', one)
      return one ? splitSessionToken(one as string) : []
    })
    const [calls, tracker] = this.#calls.ofSession(joinSessionToken(tokens.flat()), options ?? {})
    return Object.defineProperties(new Client(calls, this.socket), {
      token: { get: () => tracker.token, enumerable: true },
      behind: { get: () => tracker.wasBehind, enumerable: true },
      map: { value: refuseInSession },
      session: { value: refuseInSession },
    }) as Session
  }

  /** The same map with values that are JSON, typed and checked by a Standard Schema validator. */
  json<T, Input = T>(schema: Schema<T, Input>): JsonClient<T, Input> {
    if (arguments.length > 1) throw new TypeError('json has too many arguments')
    return new JsonClient(this, schema, (key, text, options) =>
      this.#calls.writeWhenReady(encodeKey(key), options, async () =>
        preparePut(key, await text(), options),
      ),
    )
  }

  /** The same map with typed objects that are stored as hashes, so that concurrent edits of different fields merge. */
  record<T extends object, Input = T>(schema: Schema<T, Input>): RecordClient<T, Input> {
    if (arguments.length > 1) throw new TypeError('record has too many arguments')
    return new RecordClient(this, this.#calls, schema)
  }

  /**
   * Whether the daemon has finished its first sync of the map. Until then a missing key may still arrive. It answers at
   * once, unless `waitMs` says how long to wait for a yes (`Infinity` forever).
   */
  async ready({ waitMs = 0, ...options }: ReadyOptions = {}): Promise<boolean> {
    const until = performance.now() + waitMs
    const { control, settings } = this.#calls
    const poll = ({ signal }: Call) => {
      const ask = () =>
        awaitReady(control.forAttempt({ signal }), until - performance.now(), signal)
      return retry(settings.retryTimeoutMs, (error) => mayRepeat('read', error), ask, signal)
    }
    return (await this.#calls.run(options, poll, Infinity)).ready
  }

  /** How this map stands with the fleet, as for a banner "offline since". The daemon answers at once. */
  async syncState(options: CallOptions = {}): Promise<SyncState> {
    const { control, settings } = this.#calls
    const ask = ({ signal }: Call) => {
      const status = () => control.forAttempt({ signal }).status()
      return retry(settings.retryTimeoutMs, (error) => mayRepeat('read', error), status, signal)
    }
    const { completeness, peers, unconfirmedWrites } = await this.#calls.run(options, ask)
    return {
      connected: peers.some(({ role }) => role === undefined),
      complete: completeness.state === 'complete',
      completeAsOf: 'asOf' in completeness ? new Date(completeness.asOf) : undefined,
      waitingWrites: unconfirmedWrites,
    }
  }

  /** The value of a string, or the digits of a counter; undefined if there is none. */
  get(key: string, options: GetOptions & AsBytes): Promise<Uint8Array | undefined>
  get(key: string, options?: GetOptions & AsText): Promise<string | undefined>
  async get(key: string, { as, ...options }: GetOptions = {}): Promise<Value | undefined> {
    const name = encodeKey(key)
    const found = await this.#calls.read(options, (control, timeoutMs) =>
      control.get(name, withTimeout(options, timeoutMs)),
    )
    if (!found.found) return undefined
    throwIfCollection(key, found.kind)
    return decodeValue(found.value, as)
  }

  /**
   * Every value of a key. The first is the one that `get` returns. There are several if two machines wrote the key at the
   * same time. The next `put` replaces all of them; with the `token` of this result, only these.
   */
  getAll(key: string, options: GetOptions & AsBytes): Promise<Siblings<Uint8Array>>
  getAll(key: string, options?: GetOptions & AsText): Promise<Siblings>
  async getAll(key: string, { as, ...options }: GetOptions = {}): Promise<Siblings<Value>> {
    const name = encodeKey(key)
    const { entry } = await this.#calls.read(options, (control, timeoutMs) =>
      control.getAll(name, withTimeout(options, timeoutMs)),
    )
    return decodeSiblings(key, entry, as)
  }

  /** Returns what `get` would for up to 10,000 keys, all read at one moment. */
  getMany(
    keys: readonly string[],
    options: AnyReadOptions & AsBytes,
  ): Promise<(Uint8Array | undefined)[]>
  getMany(
    keys: readonly string[],
    options?: AnyReadOptions & AsText,
  ): Promise<(string | undefined)[]>
  async getMany(
    keys: readonly string[],
    { as, ...options }: AnyReadOptions & As = {},
  ): Promise<(Value | undefined)[]> {
    if (!Array.isArray(keys)) throw wrongTypeError('the keys', 'an array', keys)
    const asked: string[] = [...keys]
    const names = [...new Set(asked)].map((key) => encodeKey(key))
    const listed = await this.#calls.read(pickAnyReadOptions(options), (control) =>
      control.getMany(names),
    )
    const found = new Map(listed.map((one) => [decodeKey(one.key), one]))
    return asked.map((key) => {
      const { kind, value } = found.get(key) ?? {}
      throwIfCollection(key, kind)
      return value && decodeValue(value, as)
    })
  }

  /** Resolves when the value is on the disk of this machine. No other machine has to be reachable. */
  put(key: string, value: Value, options: PutOptions = {}): Promise<Written> {
    const [operation, ask] = preparePut(key, value, options)
    return this.#calls.write(operation, options, ask)
  }

  /**
   * Reads all values of a key, none if it is absent, and replaces them by the result of `merge`, which runs once. The
   * updates of a key by one client run in turn. It is no compare-and-set: a value that another client has written
   * meanwhile stays as a concurrent value, and the next `update` gets both.
   */
  update(key: string, merge: Merge<Uint8Array>, options: UpdateOptions & AsBytes): Promise<Written>
  update(key: string, merge: Merge<string>, options?: UpdateOptions & AsText): Promise<Written>
  async update(
    key: string,
    merge: Merge<never>,
    options: UpdateOptions & As = {},
  ): Promise<Written> {
    const name = encodeKey(key)
    return this.#calls.update(
      name,
      options,
      async (control, waits) => {
        const found = await control.getAll(name, waits)
        // Even without `waitForReady`: the merge of no values would replace the fleet's value.
        if (found.completeness.state === 'syncing') throw notReadyError()
        return found
      },
      async ({ entry }) => {
        const values = decodeSiblings(key, entry, options.as)
        const merged = encodeValue(await merge(values as never[]), 'the result of merge')
        return preparePut(key, merged, { ...options, token: values.token })
      },
    )
  }

  /**
   * Stores each value under a new key that begins with `prefix` and sorts by time. Resolves when all are on disk. It
   * retries across a restart of the daemon, and stores none twice. A `HearsayError` has `stored`: how many were acknowledged.
   */
  async append(
    prefix: string,
    values: Value | readonly Value[],
    options: AppendOptions = {},
  ): Promise<Appended> {
    const all = [values].flat().map((value) => encodeValue(value))
    const request = { prefix: encodeKey(prefix, 'the prefix'), values: all, options }
    const progress = { stored: 0 }
    const work = async (call: Call) =>
      (await import('./append.ts')).appendAll(this.#calls, call, request, progress)
    // An append has no deadline by default, because it waits for room in a full map.
    return this.#calls.run(options, work, Infinity).catch((error: unknown) => {
      throw error instanceof HearsayError ? Object.assign(error, progress) : error
    })
  }

  /**
   * Keeps the key in the map while this process runs and `check` passes, until `release()`. Resolves after the first attempt,
   * also if no daemon runs or the check fails: it keeps trying. A lease does not keep the process running.
   */
  async lease(key: string, value: Value, options: LeaseOptions = {}): Promise<Lease> {
    const [name, bytes] = [encodeKey(key), encodeValue(value)]
    return this.#calls.run(options, async (call) =>
      (await import('./lease.ts')).acquireLease(this.#calls, call, name, bytes, options),
    )
  }

  /** Deletes a key of any type. Returns whether it was there. */
  async delete(key: string, { token, ...options }: DeleteOptions = {}): Promise<boolean> {
    const operation = toOperation({ op: 'delete', key, token })
    const ask: Ask<Written> = (control, timeoutMs) =>
      control.delete(operation.key, { ...withTimeout(options, timeoutMs), ...operation })
    return (await this.#calls.write(operation, options, ask)).dot !== undefined
  }

  /** The keys with `prefix`, with their values, in the order of their bytes. */
  list(prefix: string, options: ListOptions & AsBytes): AsyncGenerator<Entry<Uint8Array>, void>
  list(prefix?: string, options?: ListOptions & AsText): AsyncGenerator<Entry, void>
  async *list(prefix = '', options: ListOptions = {}): AsyncGenerator<Entry<Value>, void> {
    const { as } = options
    const query = {
      ...encodeListOptions(prefix, options),
      values: true,
      fields: options.fields ?? false,
    }
    let listing: Listing<ListedKey | ListedFolder> | undefined
    const open: Ask<NonNullable<typeof listing>> = async (control) =>
      (listing = await control.list(query))
    for await (const listed of this.#calls.stream(pickAnyReadOptions(options), open)) {
      const key = decodeKey('folder' in listed ? listed.folder : listed.key)
      if (key === undefined) continue
      if ('folder' in listed) {
        yield { key, value: decodeValue(new Uint8Array(), as), folder: true }
      } else if (listed.value !== undefined) {
        const fields = listed.fields && { fields: decodeHashFields(listed.fields, as) }
        yield { key, value: decodeValue(listed.value, as), ...kindOf(listed.kind), ...fields }
      }
    }
    if (listing?.summary !== undefined) options.onScanned?.(listing.summary.scanned)
  }

  /** Counts what `list` would return, plus the keys that are not UTF-8. The daemon reads each key to count it. */
  async count(prefix = '', options: QueryOptions = {}): Promise<number> {
    const query = encodeListOptions(prefix, options)
    const { count, scanned } = await this.#calls.read(pickAnyReadOptions(options), (control) =>
      control.count(query),
    )
    options.onScanned?.(scanned)
    return count
  }

  /**
   * Yields the keys with `prefix`, as `list` returns them, and then every change, until the loop is left. It continues
   * after a restart of the daemon, and misses nothing. If a key changes several times while the reader is busy, it is
   * yielded once, with its latest value. Without `changesOnly` it may also be yielded again unchanged.
   */
  watch(prefix: string, options: WatchOptions & AsBytes): AsyncGenerator<Change<Uint8Array>, void>
  watch(prefix?: string, options?: WatchOptions & AsText): AsyncGenerator<Change, void>
  async *watch(
    prefix = '',
    { as, changesOnly = false, signal }: WatchOptions = {},
  ): AsyncGenerator<Change<Value>, void> {
    for await (const event of await this.#watchKeys(prefix, signal, { changesOnly })) {
      if ('order' in event) continue
      const change = decodeChange(event, as)
      if (change !== undefined) yield change
    }
  }

  /**
   * Yields the changes of `watch` in batches. A copy that applies whole batches has the keys as the daemon had them at
   * one moment. The first batch has all keys, and may be empty.
   */
  watchBatches(
    prefix: string,
    options: BatchOptions & AsBytes,
  ): AsyncGenerator<ChangeBatch<Uint8Array>, void>
  watchBatches(prefix?: string, options?: BatchOptions & AsText): AsyncGenerator<ChangeBatch, void>
  async *watchBatches(
    prefix = '',
    { as, signal }: BatchOptions = {},
  ): AsyncGenerator<ChangeBatch<Value>, void> {
    const changes = new Map<string, Change<Value>>()
    for await (const event of await this.#watchKeys(prefix, signal, { checkpoints: true })) {
      if ('order' in event) {
        yield { changes: [...changes.values()], order: event.order }
        changes.clear()
        continue
      }
      const change = decodeChange(event, as)
      if (change === undefined) continue
      changes.delete(change.key)
      changes.set(change.key, change)
    }
  }

  async #watchKeys(prefix: string, ofWatch: AbortSignal | undefined, mode: WatchMode) {
    const begin = encodeKey(prefix, 'the prefix')
    const { retryTimeoutMs, signal: ofClient } = this.#calls.settings
    const signal =
      ofWatch && ofClient ? AbortSignal.any([ofWatch, ofClient]) : (ofWatch ?? ofClient)
    const { watchKeyChanges } = await import('./watch.ts')
    return watchKeyChanges(this.#calls.controlOfWatch(), begin, {
      retryTimeoutMs,
      signal,
      ...mode,
    })
  }
}

/** A `Client` whose calls are of one session, and so of one map: `map` and `session` throw. */
export interface Session extends Client {
  /** Stands for all that the session has written or read so far. Keep it after the last call, for example in a cookie. */
  readonly token: string
  /** Whether a call with `allowBehind` or `allowWriteBehind` has been served before the daemon had all that the session has written or read. */
  readonly behind: boolean
}

function refuseInSession(): never {
  throw new TypeError('a session is of one map: call map() and session() on the client')
}

function preparePut(key: string, value: Value, options: PutOptions): [SentPut, Ask<Written>] {
  const { ttlMs, fixed, token } = options
  const operation = toOperation({ op: 'put', key, value, ttlMs, fixed, token } as Write) as SentPut
  const ask: Ask<Written> = (control, timeoutMs) =>
    control.put(operation.key, operation.value, {
      ...withTimeout(options, timeoutMs),
      ...operation,
    } as SentOptions)
  return [operation, ask]
}

function decodeSiblings(key: string, entry: EntryView | undefined, as: As['as']): Siblings<Value> {
  const siblings = entry?.siblings ?? []
  throwIfCollection(key, siblings[0]?.kind)
  const values = siblings.map(({ value }) => decodeValue(value, as))
  return withToken(values, entry?.token ?? tokenOfAbsentKey(encodeKey(key)))
}

/** Leaves out `after`. In a listing it is the last key of the previous page, which a read would take for a version token. */
function pickAnyReadOptions({ deadlineMs, signal, allowBehind }: AnyReadOptions): AnyReadOptions {
  return { deadlineMs, signal, ...(allowBehind !== undefined && { allowBehind }) }
}

function encodeListOptions(prefix: string, options: QueryOptions): DelimitedListOptions {
  rejectTokenAsPageKey(prefix, options.after)
  const bytes = (name: 'from' | 'before' | 'after' | 'delimiter'): Uint8Array | undefined =>
    options[name] === undefined ? undefined : encodeKey(options[name], name)
  return {
    prefix: encodeKey(prefix, 'the prefix'),
    from: bytes('from'),
    before: bytes('before'),
    after: bytes('after'),
    delimiter: bytes('delimiter'),
    reverse: options.reverse ?? false,
    limit: options.limit,
    where: [options.where ?? []].flat().map((condition) => encodeKey(condition, 'where')),
    whereJson: [options.whereJson ?? []].flat().map((one) => encodeKey(one, 'whereJson')),
    siblings: options.siblings ?? false,
  }
}
