/** The map, as a program beside its daemon uses it. */
import { parseElementJson } from '../control/format/collection-json.ts'
import { COLLECTIONS, isCollection, parseScoreText } from '../api/data-types.ts'
import type { Collection, Part } from '../api/data-types.ts'
import { awaitReady } from '../control/client/await-ready.ts'
import type { ControlClient, DelimitedListOptions } from '../control/client/client.ts'
import { Producer } from '../control/client/producer.ts'
import type { WhenFull } from '../control/client/producer.ts'
import type { Appended } from '../control/format/append.ts'
import { refuseUnknownFields } from '../control/format/json.ts'
import type { RangeOptions as PartRange, SiblingView, Written } from '../api/daemon.ts'
import { HearsayError, wrongTypeError } from '../errors.ts'
import { installArgumentChecks, METHODS, rejectMapPattern } from './arguments.ts'
import type { Lease, LeaseOptions } from './lease.ts'
import { toOperation } from './operations.ts'
import type { Write } from './operations.ts'
import { isIdempotent } from '../control/client/retries.ts'
import { retryWrite, retryRead } from './restarts.ts'
import { encodeKey, encodeValue, decodeUtf8, decodeKey } from './text.ts'
import type { Value } from './text.ts'
import { watchKeyChanges } from './watch.ts'
import type { KeyChange } from './watch.ts'
import type { OrderState } from '../api/status.ts'

/** Asks for values as bytes. Without it they are text. */
export interface AsBytes {
  as: 'bytes'
}

interface As {
  as?: 'text' | 'bytes'
}

/** `counter`: the value has its digits. The value of a collection is empty: `hgetall`, `smembers` and so on read it. */
export type Kind = 'counter' | Collection

export interface Entry<V = string> {
  key: string
  value: V
  /** Absent for a string. */
  kind?: Kind
  /** The fields of a hash, with the option `fields`. */
  fields?: Record<string, V>
  /** With the option `delimiter`: it stands for all keys that begin with `key`, and its value is empty. */
  folder?: true
}

/** `value` is undefined if the key no longer exists: it was deleted or has expired. */
export interface Change<V = string> {
  key: string
  value: V | undefined
  /** Absent for a string. */
  kind?: Kind
}

export interface GetOptions {
  as?: 'text' | 'bytes'
  /** Wait until the write that returned this token has arrived, whichever daemon took it. Throws NOT_HERE_YET. */
  after?: string
  /** Answer only if the data is at most this old. Throws TOO_STALE. */
  staleMs?: number
  /** How long to wait for other daemons. 10,000 if absent. */
  timeoutMs?: number
}

export interface ConfirmOptions {
  /** Resolve when this many other daemons have the change on disk, too. Throws TOO_FEW_PEERS; the change is made anyway. */
  wait?: number
  /** How long to wait for other daemons. 10,000 if absent. */
  timeoutMs?: number
}

export interface PutOptions extends ConfirmOptions {
  /** The value expires after this time. */
  ttlMs?: number
  /** The TTL cannot be changed, and costs less: for readings, log lines and caches. */
  fixed?: boolean
}

export interface AppendOptions extends Pick<PutOptions, 'ttlMs' | 'fixed'> {
  /** `wait` if absent. `fail` throws MEMORY_FULL. */
  whenFull?: WhenFull
  /** Called before each wait for room or for the daemon. Without it, a full map causes a process warning. */
  onWait?: (cause: HearsayError) => void
  /** Ends a wait with its reason. */
  signal?: AbortSignal
}

/** Chooses among the keys with a prefix. `from` and `before` are whole keys, so they begin with the prefix. */
export interface QueryOptions {
  /** Only this key and greater ones. */
  from?: string
  /** Only lesser keys. */
  before?: string
  /** The greatest key first. */
  reverse?: boolean
  /** The last key or folder of the previous page. */
  after?: string
  limit?: number
  /** Keys that have it after the prefix are listed as one folder. */
  delimiter?: string
  /** Only hashes that meet all these conditions, such as `category=shoes` and `price<50`. */
  where?: string | readonly string[]
  /** Only JSON values that meet all these conditions, such as `size.width<50`, `added>=2026-03-01` and `tags=sale`. */
  whereJson?: string | readonly string[]
  /** Gets the number of keys that the daemon read, at the end of a count or of a listing with a filter. */
  onScanned?: (keys: number) => void
}

export interface ListOptions extends QueryOptions {
  as?: 'text' | 'bytes'
  /** With the fields of hashes. */
  fields?: boolean
}

/** Indexes from 0, with `stop` included. Negative ones count from the end. All if absent. */
export interface RangeOptions {
  as?: 'text' | 'bytes'
  start?: number
  stop?: number
  /** Index 0 is the greatest score, or the last element. */
  reverse?: boolean
}

/** The indexes count within the range of scores. */
export interface ScoreRangeOptions extends RangeOptions {
  /** Only this score and greater ones. */
  from?: number
  /** Only lesser scores. */
  before?: number
  /** The next page: only what follows this result of the previous one, even if it was removed since. */
  cursor?: Scored<Value> | undefined
}

export interface Scored<V = string> {
  member: V
  score: number
}

export interface ReadyOptions {
  waitMs?: number
  /** Ends the wait with its reason. */
  signal?: AbortSignal
}

export interface WatchOptions {
  as?: 'text' | 'bytes'
  /** Leave out the values that are there when the loop begins. */
  changesOnly?: boolean
  /** Ends the loop without an error. */
  signal?: AbortSignal
}

type BatchOptions = Omit<WatchOptions, 'changesOnly'>

export interface ChangeBatch<V = string> {
  /** Each key once. */
  changes: Change<V>[]
  /** If it is `kept`, the copy now has whole writes, in their order. */
  order: OrderState
}

/** The options of `put`. If a misspelt one were ignored, a value that should expire would be kept forever. */
const PUT_FIELDS = new Set(['ttlMs', 'fixed', 'wait', 'timeoutMs'])
const APPEND_FIELDS = new Set(Object.keys(METHODS.append.options))
const LEASE_FIELDS = new Set(['ttlMs', 'check', 'toleratedFailures', 'onStatus'])

/**
 * Every method rejects with a `HearsayError`, whose `code` is for programs, or with a `TypeError` for a wrong argument. There is nothing to close.
 *
 * Keys that are not UTF-8 are left out of `list` and `watch`.
 */
export class Client {
  static {
    installArgumentChecks(Client.prototype, METHODS)
  }

  /** Path of the daemon's socket, or its URL. */
  readonly socket: string
  readonly #control: ControlClient
  readonly #retryTimeoutMs: number

  /** Use `connect` instead. */
  constructor(control: ControlClient, options: { socket: string; retryTimeoutMs: number }) {
    this.#control = control
    this.socket = options.socket
    this.#retryTimeoutMs = options.retryTimeoutMs
  }

  /** A client for another map of the same daemon. If the daemon does not hold it, each call throws NO_SUCH_MAP. */
  map(name: string): Client {
    if (typeof name !== 'string') throw wrongTypeError('the name of a map', 'a string', name)
    rejectMapPattern(name)
    const options = { socket: this.socket, retryTimeoutMs: this.#retryTimeoutMs }
    return new Client(this.#control.map(name), options)
  }

  /**
   * Whether the daemon has copied the map. Until then a missing key may still arrive. It answers at once, unless `waitMs` says
   * how long to wait for a yes (`Infinity` forever).
   */
  async ready({ waitMs = 0, signal }: ReadyOptions = {}): Promise<boolean> {
    const until = performance.now() + waitMs
    const ask = () => awaitReady(this.#control, until - performance.now(), signal)
    return (await this.#retryRead(ask)).ready
  }

  /** The value of a string, or the digits of a counter; undefined if there is none. */
  get(key: string, options: GetOptions & AsBytes): Promise<Uint8Array | undefined>
  get(key: string, options?: GetOptions & { as?: 'text' }): Promise<string | undefined>
  async get(key: string, { as, ...options }: GetOptions = {}): Promise<Value | undefined> {
    const name = encodeKey(key)
    const found = await this.#retryRead(() => this.#control.get(name, options))
    if (!found.found) return undefined
    throwIfCollection(key, found.kind)
    return decodeValue(found.value, as)
  }

  /**
   * Every value of a key. The first is the one that `get` returns. There are several if two machines wrote the key at the
   * same time. The next `put` replaces all of them.
   */
  getAll(key: string, options: GetOptions & AsBytes): Promise<Uint8Array[]>
  getAll(key: string, options?: GetOptions & { as?: 'text' }): Promise<string[]>
  async getAll(key: string, { as, ...options }: GetOptions = {}): Promise<Value[]> {
    const name = encodeKey(key)
    const { entry } = await this.#retryRead(() => this.#control.getAll(name, options))
    const siblings = entry?.siblings ?? []
    throwIfCollection(key, siblings[0]?.kind)
    return siblings.map(({ value }) => decodeValue(value, as))
  }

  /** Resolves when the value is on the disk of this machine. No other machine has to be reachable. */
  async put(key: string, value: Value, options: PutOptions = {}): Promise<Written> {
    refuseUnknownFields({ ...options }, PUT_FIELDS)
    const [name, bytes] = [encodeKey(key), encodeValue(value)]
    return this.#retryWrite(() => this.#control.put(name, bytes, options), true)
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
    refuseUnknownFields({ ...options }, APPEND_FIELDS)
    const all = [values].flat().map((value) => encodeValue(value))
    const producer = new Producer(this.#control, encodeKey(prefix, 'the prefix'), {
      ...options,
      whenFull: options.whenFull ?? 'wait',
      onWait: options.onWait ?? createMapFullWarningCallback(),
      retryTimeoutMs: this.#retryTimeoutMs,
    })
    try {
      await producer.send(all)
      return producer.total
    } catch (error) {
      const { stored } = producer.total
      throw error instanceof HearsayError ? Object.assign(error, { stored }) : error
    } finally {
      await producer.close()
    }
  }

  /**
   * Keeps the key in the map while this process runs and `check` passes, until `release()`. Resolves after the first attempt,
   * also if no daemon runs or the check fails: it keeps trying. A lease does not keep the process running.
   */
  async lease(key: string, value: Value, options: LeaseOptions = {}): Promise<Lease> {
    refuseUnknownFields({ ...options }, LEASE_FIELDS)
    // Loaded only here, because most programs hold no lease.
    const { LeaseKeeper } = await import('./lease.ts')
    const lease = new LeaseKeeper(this.#control, encodeKey(key), encodeValue(value), options)
    await lease.start()
    return lease
  }

  /** Deletes a key of any type. Returns whether it was there. */
  async delete(key: string, options: ConfirmOptions = {}): Promise<boolean> {
    const name = encodeKey(key)
    const { dot } = await this.#retryWrite(() => this.#control.delete(name, options), true)
    return dot !== undefined
  }

  /** The keys with `prefix`, with their values, in the order of their bytes. */
  list(prefix: string, options: ListOptions & AsBytes): AsyncGenerator<Entry<Uint8Array>, void>
  list(prefix?: string, options?: ListOptions & { as?: 'text' }): AsyncGenerator<Entry, void>
  async *list(prefix = '', options: ListOptions = {}): AsyncGenerator<Entry<Value>, void> {
    const { as } = options
    const query = {
      ...encodeListOptions(prefix, options),
      values: true,
      fields: options.fields ?? false,
    }
    const listing = await this.#retryRead(() => this.#control.list(query))
    for await (const listed of listing) {
      const key = decodeKey('folder' in listed ? listed.folder : listed.key)
      if (key === undefined) continue
      if ('folder' in listed) {
        yield { key, value: decodeValue(new Uint8Array(), as), folder: true }
      } else if (listed.value !== undefined) {
        const fields = listed.fields && { fields: decodeHashFields(listed.fields, as) }
        yield { key, value: decodeValue(listed.value, as), ...kindOf(listed.kind), ...fields }
      }
    }
    if (listing.summary !== undefined) options.onScanned?.(listing.summary.scanned)
  }

  /** How many keys and folders a listing has, with those that are not UTF-8. The daemon reads each of them. */
  async count(prefix = '', options: QueryOptions = {}): Promise<number> {
    const query = encodeListOptions(prefix, options)
    const { count, scanned } = await this.#retryRead(() => this.#control.count(query))
    options.onScanned?.(scanned)
    return count
  }

  /**
   * First the keys with `prefix`, as `list` returns them, then every change, until the loop is left. It
   * continues after a restart of the daemon, and misses nothing. If a key changes several times while the reader is busy,
   * it comes once, with its latest value. It may also come again unchanged.
   */
  watch(prefix: string, options: WatchOptions & AsBytes): AsyncGenerator<Change<Uint8Array>, void>
  watch(prefix?: string, options?: WatchOptions & { as?: 'text' }): AsyncGenerator<Change, void>
  async *watch(
    prefix = '',
    { as, changesOnly = false, signal }: WatchOptions = {},
  ): AsyncGenerator<Change<Value>, void> {
    const begin = encodeKey(prefix, 'the prefix')
    const options = { retryTimeoutMs: this.#retryTimeoutMs, signal }
    for await (const event of watchKeyChanges(this.#control, begin, options)) {
      if ('order' in event || (event.isFirst && changesOnly)) continue
      const change = decodeChange(event, as)
      if (change !== undefined) yield change
    }
  }

  /**
   * The changes of `watch` in batches. After each batch, a copy has the keys as the daemon had them
   * at one moment. The first batch has all keys, and may be empty. Daemons up to 0.4.0 reject it.
   */
  watchBatches(
    prefix: string,
    options: BatchOptions & AsBytes,
  ): AsyncGenerator<ChangeBatch<Uint8Array>, void>
  watchBatches(
    prefix?: string,
    options?: BatchOptions & { as?: 'text' },
  ): AsyncGenerator<ChangeBatch, void>
  async *watchBatches(
    prefix = '',
    { as, signal }: BatchOptions = {},
  ): AsyncGenerator<ChangeBatch<Value>, void> {
    const begin = encodeKey(prefix, 'the prefix')
    const options = { retryTimeoutMs: this.#retryTimeoutMs, signal, checkpoints: true }
    const changes = new Map<string, Change<Value>>()
    for await (const event of watchKeyChanges(this.#control, begin, options)) {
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

  /**
   * Applies several changes atomically: if one is refused, none is made. 10,000 at most; a thousand at a time is the fast way to write
   * much.
   */
  async batch(writes: readonly Write[], options: ConfirmOptions = {}): Promise<Written[]> {
    const operations = writes.map(toOperation)
    if (operations.length === 0) return []
    return this.#retryWrite(
      () => this.#control.batch(operations, options),
      operations.every(isIdempotent),
    )
  }

  /**
   * Adds to a counter, and gives its value as this machine knows it. Two machines can be given the same one, so it is no unique id.
   * Above 2^53, `get` has the exact digits.
   */
  async incr(key: string, by: number | bigint = 1): Promise<number> {
    return Number((await this.#write({ op: 'incr', key, by })).value)
  }

  /** Sets the TTL of a key of any type. Returns whether the key exists. */
  async expire(key: string, ttlMs: number): Promise<boolean> {
    return (await this.#write({ op: 'expire', key, ttlMs })).dot !== undefined
  }

  /** Removes the TTL of a key. */
  async persist(key: string): Promise<void> {
    await this.#write({ op: 'persist', key })
  }

  /** Writes fields of a hash; others stay. */
  async hset(key: string, fields: Record<string, Value>): Promise<void> {
    const writes = Object.entries(fields).map(([field, value]): Write => {
      return { op: 'hset', key, field, value }
    })
    await this.batch(writes)
  }

  /** One field of a hash; undefined if there is none. */
  hget(key: string, field: string, options: AsBytes): Promise<Uint8Array | undefined>
  hget(key: string, field: string, options?: { as?: 'text' }): Promise<string | undefined>
  async hget(key: string, field: string, { as }: As = {}): Promise<Value | undefined> {
    const [name, part] = [encodeKey(key), encodeKey(field, 'the field')]
    const found = await this.#retryRead(() => this.#control.kinds.field(name, part))
    return found.found ? decodeValue(found.value, as) : undefined
  }

  /** Every field of a hash; empty if there is none. */
  hgetall(key: string, options: AsBytes): Promise<Record<string, Uint8Array>>
  hgetall(key: string, options?: { as?: 'text' }): Promise<Record<string, string>>
  async hgetall(key: string, { as }: As = {}): Promise<Record<string, Value>> {
    const name = encodeKey(key)
    const fields = await this.#readAllElements(() => this.#control.kinds.fields(name))
    return decodeHashFields(fields, as)
  }

  /** Deletes a field of a hash. Returns whether it was there. */
  async hdel(key: string, field: string): Promise<boolean> {
    return (await this.#write({ op: 'hdel', key, field })).dot !== undefined
  }

  /** Adds to a number in a field of a hash, and returns the sum as this machine knows it. */
  async hincr(key: string, field: string, by: number | bigint = 1): Promise<number> {
    return Number((await this.#write({ op: 'hincr', key, field, by })).value)
  }

  /** Adds members to a set. Returns how many of them are new. */
  async sadd(key: string, ...members: Value[]): Promise<number> {
    const done = await this.batch(members.map((member) => ({ op: 'sadd', key, member })))
    return done.filter(({ added }) => added === true).length
  }

  /** Removes members of a set. Returns how many of them were there. */
  async srem(key: string, ...members: Value[]): Promise<number> {
    const done = await this.batch(members.map((member) => ({ op: 'srem', key, member })))
    return done.filter(({ dot }) => dot !== undefined).length
  }

  /** Every member of a set; empty if there is none. */
  smembers(key: string, options: AsBytes): Promise<Uint8Array[]>
  smembers(key: string, options?: { as?: 'text' }): Promise<string[]>
  async smembers(key: string, { as }: As = {}): Promise<Value[]> {
    const name = encodeKey(key)
    const members = await this.#readAllElements(() => this.#control.kinds.members(name))
    return members.map((member) => decodeValue(member, as))
  }

  async sismember(key: string, member: Value): Promise<boolean> {
    const [name, part] = [encodeKey(key), encodeValue(member, 'the member')]
    return (await this.#retryRead(() => this.#control.kinds.has(name, part))).isMember
  }

  /** Adds a number that may have a fraction to a counter. The sum is exact; `get` has all its digits. */
  async incrFloat(key: string, by: number | string): Promise<number> {
    return Number((await this.#write({ op: 'incrfloat', key, by })).value)
  }

  /** Adds a number that may have a fraction to a field of a hash. */
  async hincrFloat(key: string, field: string, by: number | string): Promise<number> {
    return Number((await this.#write({ op: 'hincrfloat', key, field, by })).value)
  }

  /**
   * Sets scores in a sorted set. Returns how many members are new. Of concurrent scores the latest stays. With `greater` a score only
   * rises, and of concurrent ones the greatest stays; `less` is the opposite.
   */
  async zadd(
    key: string,
    scores: Record<string, number>,
    options: { greater?: boolean; less?: boolean } = {},
  ): Promise<number> {
    const writes = Object.entries(scores).map(([member, score]): Write => {
      return { ...options, op: 'zadd', key, member, score }
    })
    return (await this.batch(writes)).filter(({ added }) => added === true).length
  }

  /** Adds to a score, and gives it as this machine knows it. Concurrent increments add up. */
  async zincr(key: string, member: Value, by = 1): Promise<number> {
    return parseScoreText((await this.#write({ op: 'zincr', key, member, by })).value!)!
  }

  /** Removes members of a sorted set. Returns how many of them were there. */
  async zrem(key: string, ...members: Value[]): Promise<number> {
    const done = await this.batch(members.map((member) => ({ op: 'zrem', key, member })))
    return done.filter(({ dot }) => dot !== undefined).length
  }

  /** Undefined if the sorted set does not have the member. Rank 0 has the least score. */
  async zscore(key: string, member: Value): Promise<{ score: number; rank: number } | undefined> {
    const [name, part] = [encodeKey(key), encodeValue(member, 'the member')]
    const found = await this.#retryRead(() => this.#control.kinds.score(name, part))
    return found.found ? { score: found.score, rank: found.rank } : undefined
  }

  /** Members of a sorted set by score; empty if there is none. */
  zrange(key: string, options: ScoreRangeOptions & AsBytes): Promise<Scored<Uint8Array>[]>
  zrange(key: string, options?: ScoreRangeOptions & { as?: 'text' }): Promise<Scored[]>
  async zrange(key: string, options: ScoreRangeOptions = {}): Promise<Scored<Value>[]> {
    const { as, cursor: last, ...range } = options
    const cursor = last && { score: last.score, member: encodeValue(last.member, 'cursor.member') }
    const parts = await this.#readRange(key, 'zset', { ...range, ...(cursor && { cursor }) })
    return parts.map(({ member, score }) => ({ member: decodeValue(member!, as), score: score! }))
  }

  /** Adds each value at the head of a list. Returns its length. Concurrent pushes all stay, in the same order everywhere. */
  lpush(key: string, value: Value, ...more: Value[]): Promise<number> {
    return this.#push('lpush', key, [value, ...more])
  }

  /** Adds each value at the tail of a list. Returns its length. */
  rpush(key: string, value: Value, ...more: Value[]): Promise<number> {
    return this.#push('rpush', key, [value, ...more])
  }

  /** Elements of a list; empty if there is none. */
  lrange(key: string, options: RangeOptions & AsBytes): Promise<Uint8Array[]>
  lrange(key: string, options?: RangeOptions & { as?: 'text' }): Promise<string[]>
  async lrange(key: string, { as, ...range }: RangeOptions = {}): Promise<Value[]> {
    return (await this.#readRange(key, 'list', range)).map(({ value }) => decodeValue(value!, as))
  }

  /** Keeps the elements from `start` to `stop`. Returns how many it has removed. */
  async ltrim(key: string, start: number, stop: number): Promise<number> {
    return (await this.#write({ op: 'ltrim', key, start, stop })).count ?? 0
  }

  /** Removes the elements with this value: all, the first `count`, or the last ones if that is negative. Returns how many. */
  async lrem(key: string, value: Value, count = 0): Promise<number> {
    return (await this.#write({ op: 'lrem', key, value, count })).count ?? 0
  }

  /** Removes the first element; undefined if there is none. Two machines can pop the same one. */
  lpop(key: string, options: AsBytes): Promise<Uint8Array | undefined>
  lpop(key: string, options?: { as?: 'text' }): Promise<string | undefined>
  async lpop(key: string, { as }: As = {}): Promise<Value | undefined> {
    return decodePoppedValue(await this.#write({ op: 'lpop', key }), as)
  }

  /** Removes the last element; undefined if there is none. Two machines can pop the same one. */
  rpop(key: string, options: AsBytes): Promise<Uint8Array | undefined>
  rpop(key: string, options?: { as?: 'text' }): Promise<string | undefined>
  async rpop(key: string, { as }: As = {}): Promise<Value | undefined> {
    return decodePoppedValue(await this.#write({ op: 'rpop', key }), as)
  }

  async #push(op: 'lpush' | 'rpush', key: string, values: Value[]): Promise<number> {
    return (await this.batch(values.map((value) => ({ op, key, value })))).at(-1)!.size!
  }

  async #readRange(key: string, kind: Collection, range: PartRange): Promise<Part[]> {
    const [name, type] = [encodeKey(key), COLLECTIONS[kind]]
    const lines = await this.#readAllElements(() => this.#control.kinds.lines(name, type, range))
    return lines.map((line) => parseElementJson(type, line))
  }

  async #write(write: Write): Promise<Written> {
    const [written] = await this.batch([write])
    return written!
  }

  /** All fields or members of a key; none if it is absent. */
  #readAllElements<T>(read: () => Promise<AsyncIterable<T>>): Promise<T[]> {
    return this.#retryRead(async () => {
      const parts: T[] = []
      try {
        for await (const part of await read()) parts.push(part)
      } catch (error) {
        if (!(error instanceof HearsayError && error.code === 'NOT_FOUND')) throw error
      }
      return parts
    })
  }

  #retryRead<T>(ask: () => Promise<T>): Promise<T> {
    return retryRead(this.#retryTimeoutMs, ask)
  }

  #retryWrite<T>(ask: () => Promise<T>, idempotent: boolean): Promise<T> {
    return retryWrite(this.#retryTimeoutMs, ask, idempotent)
  }
}

function createMapFullWarningCallback(): (cause: HearsayError) => void {
  let hasWarned = false
  return ({ code, message }) => {
    if (hasWarned || code !== 'MEMORY_FULL') return
    hasWarned = true
    process.emitWarning(`append waits for room: ${message}`, { type: 'HearsayWarning', code })
  }
}

function decodeValue(bytes: Uint8Array, as: 'text' | 'bytes' | undefined): Value {
  return as === 'bytes' ? bytes : decodeUtf8(bytes)
}

function decodeHashFields(
  fields: readonly { field: Uint8Array; value: Uint8Array }[],
  as: As['as'],
): Record<string, Value> {
  return Object.fromEntries(
    fields.map(({ field, value }) => [decodeUtf8(field), decodeValue(value, as)]),
  )
}

function encodeListOptions(prefix: string, options: QueryOptions): DelimitedListOptions {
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
  }
}

function decodePoppedValue({ value, valueBase64 }: Written, as: As['as']): Value | undefined {
  if (value !== undefined) return decodeValue(Buffer.from(value), as)
  return valueBase64 === undefined ? undefined : decodeValue(Buffer.from(valueBase64, 'base64'), as)
}

/** Throws WRONG_KIND for a collection, which has no value of its own. */
function throwIfCollection(key: string, kind: SiblingView['kind'] | undefined): void {
  if (!isCollection(kind)) return
  const { label, reader } = COLLECTIONS[kind]
  throw new HearsayError('WRONG_KIND', `${key} is a ${label}: read it with ${reader}`)
}

function kindOf(kind: SiblingView['kind'] | undefined): { kind?: Kind } {
  return kind === 'counter' || isCollection(kind) ? { kind } : {}
}

/** Undefined if the key is not UTF-8. */
function decodeChange({ key, value, kind }: KeyChange, as: As['as']): Change<Value> | undefined {
  const name = decodeKey(key)
  if (name === undefined) return undefined
  return {
    key: name,
    value: value === undefined ? undefined : decodeValue(value, as),
    ...kindOf(kind),
  }
}
