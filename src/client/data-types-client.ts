/** The calls of the client for batches, TTLs, counters and collections. Each write among them is a batch of operations. */
import type { RangeOptions as PartRange } from '../api/daemon.ts'
import { COLLECTIONS, parseScoreText } from '../api/data-types.ts'
import type { Collection, Part } from '../api/data-types.ts'
import type { CollectionsClient } from '../control/client/collections-client.ts'
import { parseElementJson } from '../control/format/collection-json.ts'
import { HearsayError } from '../errors.ts'
import { splitVariadic, withoutCallOptions } from './arguments.ts'
import type { Variadic } from './arguments.ts'
import { withTimeout } from './calls.ts'
import type { MapCalls } from './calls.ts'
import { toOperation } from './operations.ts'
import type { Write } from './operations.ts'
import type {
  As,
  AsBytes,
  AsText,
  ConfirmOptions,
  RangeOptions,
  ReadOptions,
  ScoreRangeOptions,
} from './options.ts'
import { decodeHashFields, decodePoppedValue, decodeValue } from './results.ts'
import type { Scored, Written } from './results.ts'
import { encodeKey, encodeValue } from './text.ts'
import type { Value } from './text.ts'

/** The base class of `Client`, which checks the arguments. */
export class DataTypesClient {
  readonly #calls: MapCalls

  /** @internal */
  constructor(calls: MapCalls) {
    this.#calls = calls
  }

  /**
   * Applies up to 10,000 changes atomically: if one is refused, none is made. Batches of a thousand are the fast way to
   * write a lot of data.
   */
  async batch(writes: readonly Write[], options: ConfirmOptions = {}): Promise<Written[]> {
    return this.#writeAll(writes, options)
  }

  /**
   * Adds to a counter, and returns its value as this machine knows it. Two machines can return the same value, so it is
   * no unique id. Above 2^53 the result is rounded, and `get` has the exact digits.
   */
  async incr(key: string, by: number | bigint = 1, options: ConfirmOptions = {}): Promise<number> {
    return Number((await this.#write({ op: 'incr', key, by }, options)).value)
  }

  /** Sets the TTL of a key of any type. Returns whether the key exists. */
  async expire(key: string, ttlMs: number, options: ConfirmOptions = {}): Promise<boolean> {
    return (await this.#write({ op: 'expire', key, ttlMs }, options)).dot !== undefined
  }

  /** Removes the TTL of a key. */
  async persist(key: string, options: ConfirmOptions = {}): Promise<void> {
    await this.#write({ op: 'persist', key }, options)
  }

  /** Writes fields of a hash; others stay. */
  async hset(
    key: string,
    fields: Record<string, Value>,
    options: ConfirmOptions = {},
  ): Promise<void> {
    const writes = Object.entries(fields).map(([field, value]): Write => {
      return { op: 'hset', key, field, value }
    })
    await this.#writeAll(writes, options)
  }

  /** One field of a hash; undefined if there is none. */
  hget(key: string, field: string, options: ReadOptions & AsBytes): Promise<Uint8Array | undefined>
  hget(key: string, field: string, options?: ReadOptions & AsText): Promise<string | undefined>
  async hget(
    key: string,
    field: string,
    { as, ...options }: ReadOptions & As = {},
  ): Promise<Value | undefined> {
    const [name, part] = [encodeKey(key), encodeKey(field, 'the field')]
    const found = await this.#readParts(options, (kinds) => kinds.field(name, part))
    return found.found ? decodeValue(found.value, as) : undefined
  }

  /** Every field of a hash; empty if there is none. */
  hgetall(key: string, options: ReadOptions & AsBytes): Promise<Record<string, Uint8Array>>
  hgetall(key: string, options?: ReadOptions & AsText): Promise<Record<string, string>>
  async hgetall(
    key: string,
    { as, ...options }: ReadOptions & As = {},
  ): Promise<Record<string, Value>> {
    const name = encodeKey(key)
    const fields = await this.#readAllParts(options, (kinds) => kinds.fields(name))
    return decodeHashFields(fields, as)
  }

  /** Deletes a field of a hash. Returns whether it was there. */
  async hdel(key: string, field: string, options: ConfirmOptions = {}): Promise<boolean> {
    return (await this.#write({ op: 'hdel', key, field }, options)).dot !== undefined
  }

  /** Adds to a number in a field of a hash, and returns the sum as this machine knows it. */
  async hincr(
    key: string,
    field: string,
    by: number | bigint = 1,
    options: ConfirmOptions = {},
  ): Promise<number> {
    return Number((await this.#write({ op: 'hincr', key, field, by }, options)).value)
  }

  /** Adds members to a set. Returns how many of them are new. */
  async sadd(key: string, ...members: Variadic): Promise<number> {
    const done = await this.#writeMembers('sadd', key, members)
    return done.filter(({ added }) => added === true).length
  }

  /** Removes members of a set. Returns how many of them were there. */
  async srem(key: string, ...members: Variadic): Promise<number> {
    const done = await this.#writeMembers('srem', key, members)
    return done.filter(({ dot }) => dot !== undefined).length
  }

  /** Every member of a set; empty if there is none. */
  smembers(key: string, options: ReadOptions & AsBytes): Promise<Uint8Array[]>
  smembers(key: string, options?: ReadOptions & AsText): Promise<string[]>
  async smembers(key: string, { as, ...options }: ReadOptions & As = {}): Promise<Value[]> {
    const name = encodeKey(key)
    const members = await this.#readAllParts(options, (kinds) => kinds.members(name))
    return members.map((member) => decodeValue(member, as))
  }

  async sismember(key: string, member: Value, options: ReadOptions = {}): Promise<boolean> {
    const [name, part] = [encodeKey(key), encodeValue(member, 'the member')]
    return (await this.#readParts(options, (kinds) => kinds.has(name, part))).isMember
  }

  /** Adds a number that may have a fraction to a counter. The sum is exact; `get` has all its digits. */
  async incrFloat(key: string, by: number | string, options: ConfirmOptions = {}): Promise<number> {
    return Number((await this.#write({ op: 'incrfloat', key, by }, options)).value)
  }

  /** Adds a number that may have a fraction to a field of a hash. */
  async hincrFloat(
    key: string,
    field: string,
    by: number | string,
    options: ConfirmOptions = {},
  ): Promise<number> {
    return Number((await this.#write({ op: 'hincrfloat', key, field, by }, options)).value)
  }

  /**
   * Sets scores in a sorted set. Returns how many members are new. Of concurrent scores the latest stays. With `greater` a score only
   * rises, and of concurrent ones the greatest stays; `less` is the opposite.
   */
  async zadd(
    key: string,
    scores: Record<string, number>,
    options: ConfirmOptions & { greater?: boolean; less?: boolean } = {},
  ): Promise<number> {
    const only = withoutCallOptions(options)
    const writes = Object.entries(scores).map(([member, score]): Write => {
      return { ...only, op: 'zadd', key, member, score }
    })
    return (await this.#writeAll(writes, options)).filter(({ added }) => added === true).length
  }

  /** Adds to a score, and gives it as this machine knows it. Concurrent increments add up. */
  async zincr(key: string, member: Value, by = 1, options: ConfirmOptions = {}): Promise<number> {
    return parseScoreText((await this.#write({ op: 'zincr', key, member, by }, options)).value!)!
  }

  /** Removes members of a sorted set. Returns how many of them were there. */
  async zrem(key: string, ...members: Variadic): Promise<number> {
    const done = await this.#writeMembers('zrem', key, members)
    return done.filter(({ dot }) => dot !== undefined).length
  }

  /** Undefined if the sorted set does not have the member. Rank 0 has the least score. */
  async zscore(
    key: string,
    member: Value,
    options: ReadOptions = {},
  ): Promise<{ score: number; rank: number } | undefined> {
    const [name, part] = [encodeKey(key), encodeValue(member, 'the member')]
    const found = await this.#readParts(options, (kinds) => kinds.score(name, part))
    return found.found ? { score: found.score, rank: found.rank } : undefined
  }

  /** Members of a sorted set by score; empty if there is none. */
  zrange(key: string, options: ScoreRangeOptions & AsBytes): Promise<Scored<Uint8Array>[]>
  zrange(key: string, options?: ScoreRangeOptions & AsText): Promise<Scored[]>
  async zrange(key: string, options: ScoreRangeOptions = {}): Promise<Scored<Value>[]> {
    const { as, cursor: last, ...range } = options
    const cursor = last && { score: last.score, member: encodeValue(last.member, 'cursor.member') }
    const parts = await this.#readRange(key, 'zset', { ...range, ...(cursor && { cursor }) })
    return parts.map(({ member, score }) => ({ member: decodeValue(member!, as), score: score! }))
  }

  /** Adds each value at the head of a list. Returns its length. Concurrent pushes all stay, in the same order everywhere. */
  lpush(key: string, value: Value, ...more: Variadic): Promise<number> {
    return this.#push('lpush', key, value, more)
  }

  /** Adds each value at the tail of a list. Returns its length. */
  rpush(key: string, value: Value, ...more: Variadic): Promise<number> {
    return this.#push('rpush', key, value, more)
  }

  /** Elements of a list; empty if there is none. */
  lrange(key: string, options: RangeOptions & AsBytes): Promise<Uint8Array[]>
  lrange(key: string, options?: RangeOptions & AsText): Promise<string[]>
  async lrange(key: string, { as, ...range }: RangeOptions = {}): Promise<Value[]> {
    return (await this.#readRange(key, 'list', range)).map(({ value }) => decodeValue(value!, as))
  }

  /** Keeps the elements from `start` to `stop`. Returns how many it has removed. */
  async ltrim(
    key: string,
    start: number,
    stop: number,
    options: ConfirmOptions = {},
  ): Promise<number> {
    return (await this.#write({ op: 'ltrim', key, start, stop }, options)).count ?? 0
  }

  /** Removes the elements with this value: all, the first `count`, or the last ones if that is negative. Returns how many. */
  async lrem(key: string, value: Value, count = 0, options: ConfirmOptions = {}): Promise<number> {
    return (await this.#write({ op: 'lrem', key, value, count }, options)).count ?? 0
  }

  /** Removes the first element; undefined if there is none. Two machines can pop the same one. */
  lpop(key: string, options: ConfirmOptions & AsBytes): Promise<Uint8Array | undefined>
  lpop(key: string, options?: ConfirmOptions & AsText): Promise<string | undefined>
  async lpop(
    key: string,
    { as, ...options }: ConfirmOptions & As = {},
  ): Promise<Value | undefined> {
    return decodePoppedValue(await this.#write({ op: 'lpop', key }, options), as)
  }

  /** Removes the last element; undefined if there is none. Two machines can pop the same one. */
  rpop(key: string, options: ConfirmOptions & AsBytes): Promise<Uint8Array | undefined>
  rpop(key: string, options?: ConfirmOptions & AsText): Promise<string | undefined>
  async rpop(
    key: string,
    { as, ...options }: ConfirmOptions & As = {},
  ): Promise<Value | undefined> {
    return decodePoppedValue(await this.#write({ op: 'rpop', key }, options), as)
  }

  async #push(op: 'lpush' | 'rpush', key: string, first: Value, more: Variadic): Promise<number> {
    const [rest, options] = splitVariadic(more)
    const writes = [first, ...rest].map((value) => ({ op, key, value }))
    return (await this.#writeAll(writes, options)).at(-1)!.size!
  }

  #writeMembers(op: 'sadd' | 'srem' | 'zrem', key: string, given: Variadic): Promise<Written[]> {
    const [members, options] = splitVariadic(given)
    return this.#writeAll(
      members.map((member) => ({ op, key, member })),
      options,
    )
  }

  async #readRange(
    key: string,
    kind: Collection,
    options: PartRange & ReadOptions,
  ): Promise<Part[]> {
    const range = withoutCallOptions(options)
    const [name, type] = [encodeKey(key), COLLECTIONS[kind]]
    const lines = await this.#readAllParts(options, (kinds) => kinds.lines(name, type, range))
    return lines.map((line) => parseElementJson(type, line))
  }

  async #write(write: Write, options: ConfirmOptions): Promise<Written> {
    const [written] = await this.#writeAll([write], options)
    return written!
  }

  /**
   * This is `batch` without the validation of arguments that wraps the public methods. Its callers have validated
   * their own options.
   */
  #writeAll(writes: readonly Write[], options: ConfirmOptions): Promise<Written[]> {
    return this.#calls.batch(writes.map(toOperation), options)
  }

  #readParts<T>(options: ReadOptions, read: (kinds: CollectionsClient) => Promise<T>): Promise<T> {
    return this.#calls.read(options, (control, timeoutMs) =>
      read(control.kindsAfter(withTimeout(options, timeoutMs))),
    )
  }

  /** All fields or members of a key; none if it is absent. */
  #readAllParts<T>(
    options: ReadOptions,
    read: (kinds: CollectionsClient) => Promise<AsyncIterable<T>>,
  ): Promise<T[]> {
    return this.#readParts(options, (kinds) => collectParts(read(kinds)))
  }
}

/** @internal None if the key is absent. */
export async function collectParts<T>(stream: Promise<AsyncIterable<T>>): Promise<T[]> {
  const parts: T[] = []
  try {
    for await (const part of await stream) parts.push(part)
  } catch (error) {
    if (!(error instanceof HearsayError && error.code === 'NOT_FOUND')) throw error
  }
  return parts
}
