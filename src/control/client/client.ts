/**
 * Talks to a daemon over its control socket or its HTTP port. The command line uses it, and any program can.
 *
 * Every method rejects with a `HearsayError`. Its code is the daemon's own if the daemon refused; NO_DAEMON if nothing
 * answers at the socket; DAEMON_FAILED if the answer is not from hearsay, or the connection broke; TIMEOUT if no answer
 * came in time. A key that is not a `Uint8Array` gets a `TypeError` instead.
 *
 * Each stream has its own connection. Other requests share a few, which stay open for a moment. No request waits for
 * another one, and there is nothing to close: an idle connection does not keep the process running. For many writes, use
 * `write`.
 *
 * Streams (`list`, `export`, `watch`, `write`) are read as fast as the caller reads. Leaving a `for await` early ends the
 * request.
 *
 * Modules that only a rare method needs are loaded on use, because every application loads this one.
 */
import type {
  BlockOperation,
  Completeness,
  EntryView,
  KeyRange,
  KeyRestore,
  Operation,
  OrderState,
  SiblingView,
  WatchEvent,
  WatchNotices,
  WriteOptions,
  Written,
} from '../../api/daemon.ts'
import { HearsayError } from '../../errors.ts'
import { checkBytes } from '../../util/check-bytes.ts'
import { DaemonClient } from './daemon-client.ts'
import { connectionLostError, readBodyChunks, readBodyLines, readBody } from './http.ts'
import type { Answer } from './http.ts'
import { CollectionsClient } from './collections-client.ts'
import type { Query } from './collections-client.ts'
import { readSyncStateHeader, parseJsonResponse, RequestSender } from './requests.ts'
import type { SessionTracker } from './session.ts'
import type { Attempt, Call, ClientOptions, Found, Stream } from './requests.ts'
import { parseWriteResponse, parseGroupedWriteResponse, streamWrites } from './streaming-writes.ts'
import type {
  GroupedWriteResult,
  WriteAnswer,
  WriteCall,
  WritesOptions,
} from './streaming-writes.ts'
import type { Appended, Position } from '../format/append.ts'
import { parseWatchEventJson, parseListingLine } from '../format/entry-json.ts'
import type { ListedFolder, ListedKey, ListingSummary } from '../format/entry-json.ts'
import { watchWithReconnect } from './reconnecting-watch.ts'
import type { ReconnectingWatchEvent, ReconnectingWatchOptions } from './reconnecting-watch.ts'
import { VALUE_KINDS } from '../../api/data-types.ts'
import { WAIT_TIMEOUT_MS } from '../../api/limits.ts'
import * as header from '../format/headers.ts'
import { formatBytesField, parseObject } from '../format/json.ts'
import type { JsonObject } from '../format/json.ts'
import { formatMutationJson } from '../format/mutation-json.ts'
import type { SentOperation } from '../format/mutation-json.ts'
import { percentEncode, formatQueryString } from '../format/percent.ts'

export type { Stream, Found } from './requests.ts'
export type { WriteAnswer, WritesOptions } from './streaming-writes.ts'
export type { ReconnectingWatchEvent, ReconnectingWatchOptions } from './reconnecting-watch.ts'
export type { ListedFolder, ListedKey, ListingSummary } from '../format/entry-json.ts'

export interface ExportOptions extends KeyRange {
  /** Without it, the export throws NOT_READY during the first sync, and WRONG_KIND if a key has a hidden type. */
  allowIncomplete?: boolean | undefined
}

/** docs/guides/queries.md explains the options. */
export interface ListOptions extends KeyRange {
  /** The greatest key first. */
  reverse?: boolean | undefined
  /** The last key or folder of the previous page. */
  after?: Uint8Array | undefined
  /** All if absent. */
  limit?: number | undefined
  /** Only hashes that meet all these conditions, such as `category=shoes` and `price<50`. */
  where?: readonly (string | Uint8Array)[] | undefined
  /** Only JSON values and hashes that meet all these conditions, such as `size.width<50` and `tags=sale`. */
  whereJson?: readonly (string | Uint8Array)[] | undefined
  /** Only keys that have siblings, also in a field of a hash. */
  siblings?: boolean | undefined
  values?: boolean | undefined
  /** With the fields of hashes. */
  fields?: boolean | undefined
}

export interface DelimitedListOptions extends ListOptions {
  /** Keys that have it after the prefix are listed as one folder. */
  delimiter: Uint8Array | undefined
}

export interface Listing<T> extends Stream<T> {
  /** With a filter, once the listing was read to its end. */
  summary?: ListingSummary
}

export interface ConfirmOptions {
  /** Answer when this many peers have it on their disks. Throws TOO_FEW_PEERS; the write is done anyway. */
  wait?: number
  /** How long the daemon waits for other daemons; 10,000 if absent. The client waits its own `timeoutMs` longer. */
  timeoutMs?: number
}

export interface GetOptions {
  /** Wait until the write that returned this token has arrived, whichever daemon took it. Throws NOT_HERE_YET. */
  after?: string
  /** Answer only if the data is at most this many milliseconds old. Throws TOO_STALE. */
  staleMs?: number
  /** How long the daemon waits for other daemons; 10,000 if absent. The client waits its own `timeoutMs` longer. */
  timeoutMs?: number
}

export interface PutOptions extends WriteOptions, ConfirmOptions {
  /** Time to live in milliseconds, from now on the daemon's clock. Not together with `expiresAt`. */
  ttlMs?: number
}

export interface AppendRequest {
  ttlMs?: number | undefined
  fixed?: boolean | undefined
  /** If the map is full, delete the oldest appended keys of the prefix. */
  dropOldest?: boolean | undefined
  /** A unique id of the sender. With `sequence`, it makes a retry idempotent: see docs/guides/append.md. */
  producer?: string
  sequence?: number
  /** Stored for `producer` in the same commit. */
  position?: Position | undefined
  /** As for `put`. Not with `position`. */
  wait?: number | undefined
  timeoutMs?: number | undefined
}

export interface ReadSnapshotHandle {
  client: ControlClient
  /** The order of writes at the moment of the view. */
  order: OrderState
  close(): Promise<void>
}

export class ControlClient extends DaemonClient {
  readonly #options: ClientOptions
  readonly #requests: RequestSender
  /** The contents of collections, and the type of a key. */
  readonly kinds: CollectionsClient

  /** Throws BAD_ARGUMENT for a wrong URL, token file or CA. */
  constructor(options: ClientOptions = {}) {
    const requests = new RequestSender(options)
    super(requests)
    this.#options = options
    this.#requests = requests
    this.kinds = this.kindsAfter({})
  }

  /** @internal As `kinds`, but each read waits as `get` does. */
  kindsAfter(options: GetOptions): CollectionsClient {
    const waits = (options.after ?? options.staleMs) !== undefined
    const callOf = (key: Uint8Array, query: Query): Call =>
      waits
        ? this.#buildGetRequest(key, options, query)
        : { method: 'GET', path: keyPath(key) + formatQueryString(query) }
    return new CollectionsClient({
      get: async (key, query, method = 'GET') => this.#get({ ...callOf(key, query), method }),
      stream: async (key, query, decode) =>
        this.#requests.stream(callOf(key, query), (text) => decode(parseObject(text))),
    })
  }

  /** A client for another map of the same daemon. With a pattern, `list` and `watch` cover all maps that match. */
  map(name: string): ControlClient {
    return new ControlClient(this.#requests.deriveOptions(this.#options, { map: name }))
  }

  /** @internal A client for the same map, whose requests are those of a session. */
  inSession(session: SessionTracker): ControlClient {
    return new ControlClient(this.#requests.deriveOptions(this.#options, { session }))
  }

  /** @internal The same client, for one attempt at a call. */
  forAttempt(attempt: Attempt): ControlClient {
    return new ControlClient(this.#requests.deriveOptions(this.#options, { attempt }))
  }

  /** @internal Resolves when the daemon has all of the session. It reads no key, so a daemon that is syncing may answer. */
  async catchUp(): Promise<void> {
    await this.#requests.fetchBody({
      method: 'POST',
      path: '/v1/read',
      body: '',
      headers: { 'content-type': header.NDJSON },
      refusesSyncing: false,
    })
  }

  /**
   * Opens a read view. `get`, `getAll`, `list`, `count` and `kinds` of its client read the map as it
   * is now, or throw VIEW_ENDED.
   */
  async openView(): Promise<ReadSnapshotHandle> {
    const requests = this.#requests
    const { view, order } = await requests.json<{ view: string; order: OrderState }>({
      method: 'POST',
      path: '/v1/views',
    })
    return {
      client: new ControlClient(requests.deriveOptions(this.#options, { view })),
      order,
      async close() {
        // A view that cannot be closed has ended already, or will time out.
        await requests
          .fetchBody({ method: 'DELETE', path: `/v1/views/${view}` })
          .catch(() => undefined)
      },
    }
  }

  /** The key's winner as raw bytes. */
  async get(key: Uint8Array, options: GetOptions = {}): Promise<Found> {
    return this.#get(this.#buildGetRequest(key, options))
  }

  async #get(call: Call): Promise<Found> {
    const answer = await this.#requests.open({ ...call, accept: [404] })
    const body = await readBody(answer)
    const completeness = readSyncStateHeader(answer)
    if (answer.status === 404) {
      const message = call.method === 'HEAD' ? 'the key is not there' : parseErrorMessage(body)
      return { found: false, completeness, message }
    }
    const size = answer.header(header.SIZE_HEADER)
    const rank = answer.header(header.RANK_HEADER)
    const expiresAt = answer.header(header.EXPIRES_HEADER)
    return {
      found: true,
      completeness,
      value: body,
      ...parseValueMetadata(answer),
      token: header.parseIfMatch(answer.header('etag')).token ?? '',
      siblingCount: Number(answer.header(header.SIBLINGS_HEADER)),
      ...(size === undefined ? {} : { size: Number(size) }),
      ...(rank === undefined ? {} : { rank: Number(rank) }),
      ...(expiresAt === undefined ? {} : { expiresAt: Number(expiresAt) }),
    }
  }

  /** The key with all its siblings. `entry` is absent if nothing of the key is visible. */
  async getAll(
    key: Uint8Array,
    options: GetOptions = {},
  ): Promise<{ completeness: Completeness; entry?: EntryView; message?: string }> {
    const answer = await this.#requests.open({
      ...this.#buildGetRequest(key, options, { all: true }),
      accept: [404],
    })
    const body = await readBody(answer)
    const completeness = readSyncStateHeader(answer)
    if (answer.status === 404) return { completeness, message: parseErrorMessage(body) }
    const { entry } = parseWatchEventJson(parseObject(body.toString('utf8')))
    return entry === undefined ? { completeness } : { completeness, entry }
  }

  /** @internal Those of the keys that exist, with their values at one moment. */
  async getMany(keys: readonly Uint8Array[], fields = false): Promise<ListedKey[]> {
    const answer = await this.#requests.open(
      readCall(`/v1/read${formatQueryString({ fields })}`, keys),
    )
    const found: ListedKey[] = []
    for await (const line of readBodyLines(answer)) found.push(parseListingLine(line) as ListedKey)
    return found
  }

  /** @internal The lines of an export, for those of the keys that exist. */
  exportKeys(keys: readonly Uint8Array[]): Promise<Stream<JsonObject>> {
    return this.#requests.stream(readCall('/v1/read?export=true', keys), parseObject)
  }

  /** Writes a value, and resolves when it is on the disk of the daemon. */
  async put(key: Uint8Array, value: Uint8Array, options: PutOptions = {}): Promise<Written> {
    const { wait, timeoutMs: timeout } = options
    const expiry = { ttl: options.ttlMs, 'expires-at': options.expiresAt, fixed: options.fixed }
    const path = keyPath(key) + formatQueryString({ ...expiry, wait, timeout })
    const timeoutMs = this.#requests.totalTimeoutMs(options)
    const headers = { 'content-type': header.BYTES, ...ifMatchHeader(options.token) }
    const call: Call = { method: 'PUT', path, headers, body: value, timeoutMs }
    return this.#requests.json(call)
  }

  /** Deletes a key. The answer has no `dot` if there was nothing to remove. */
  async delete(
    key: Uint8Array,
    options: { token?: string } & ConfirmOptions = {},
  ): Promise<Written> {
    const headers = ifMatchHeader(options.token)
    const { wait, timeoutMs: timeout } = options
    return this.#requests.json({
      method: 'DELETE',
      path: keyPath(key) + formatQueryString({ wait, timeout }),
      headers,
      timeoutMs: this.#requests.totalTimeoutMs(options),
    })
  }

  /** Several writes, applied atomically. `put` and `expire` take `ttlMs` in place of `expiresAt`. */
  async batch(
    operations: readonly SentOperation[],
    options: ConfirmOptions = {},
  ): Promise<Written[]> {
    const { wait, timeoutMs: timeout } = options
    const path = `/v1/batch${formatQueryString({ wait, timeout })}`
    const body = operations.map((operation) => `${formatMutationJson(operation)}\n`).join('')
    const headers = { 'content-type': header.NDJSON }
    const call: Call = {
      method: 'POST',
      path,
      headers,
      body,
      timeoutMs: this.#requests.totalTimeoutMs(options),
    }
    const answer = await this.#requests.fetchBody(call)
    const lines = answer.toString('utf8').trimEnd().split('\n')
    return lines.map((line) => parseObject(line).written as Written)
  }

  /** @internal Independent writes in one request, which is not repeated. Each gets its answer, in order. */
  async *writeEach(operations: readonly SentOperation[]): AsyncGenerator<WriteAnswer> {
    const answer = await this.#requests.openLines({
      method: 'POST',
      path: '/v1/write',
      headers: { 'content-type': header.NDJSON },
      body: operations.map((operation) => `${formatMutationJson(operation)}\n`).join(''),
      timeoutMs: this.#requests.totalTimeoutMs({}),
      isIncremental: true,
    })
    let answered = 0
    for await (const line of readBodyLines(answer)) {
      answered++
      yield parseWriteResponse(line)
    }
    // A proxy that speaks HTTP/1.0 to the daemon takes a crash for the end of the response.
    if (answered < operations.length) throw connectionLostError(undefined)
  }

  /** Stores each value under a new key that sorts by time, atomically. One request, of at most 10,000 values. */
  async append(
    prefix: Uint8Array,
    values: readonly Uint8Array[],
    request: AppendRequest = {},
  ): Promise<Appended> {
    const { ttlMs: ttl, fixed, dropOldest, producer, sequence, position, wait } = request
    const confirm = wait === undefined ? {} : { wait, timeout: request.timeoutMs }
    const query = { prefix, ttl, fixed, 'drop-oldest': dropOldest, producer, sequence, ...confirm }
    const { encodeAppendBody } = await import('../format/append.ts')
    const { format, body } = encodeAppendBody(values, position)
    const call: Call = {
      method: 'POST',
      path: `/v1/append${formatQueryString({ ...query, format, position: position && true })}`,
      headers: { 'content-type': header.BYTES },
      body,
      ...(wait !== undefined && { timeoutMs: this.#requests.totalTimeoutMs(request) }),
    }
    return this.#requests.json(call)
  }

  /** Visible keys in the order of their bytes. */
  list(options: DelimitedListOptions): Promise<Listing<ListedKey | ListedFolder>>
  list(options?: ListOptions): Promise<Listing<ListedKey>>
  list(options: Partial<DelimitedListOptions> = {}): Promise<Listing<ListedKey | ListedFolder>> {
    return this.#list(options, false)
  }

  /** How many keys and folders `list` would give. With a filter or a delimiter, the daemon reads each of them. */
  async count(
    options: Partial<DelimitedListOptions> = {},
  ): Promise<ListingSummary & { completeness: Completeness }> {
    const listing = await this.#list(options, true)
    const { done } = await listing[Symbol.asyncIterator]().next()
    if (done !== true || listing.summary === undefined) {
      throw new HearsayError('DAEMON_FAILED', "the daemon's answer is no count")
    }
    return { ...listing.summary, completeness: listing.completeness }
  }

  async #list(
    options: Partial<DelimitedListOptions>,
    count: boolean,
  ): Promise<Listing<ListedKey | ListedFolder>> {
    const { prefix, from, before, reverse, after, limit, delimiter, where, values, fields } =
      options
    const page = { prefix, from, before, reverse, after, limit }
    const { siblings = false } = options
    const filter = { where, 'where-json': options.whereJson }
    const path = `/v1/keys${formatQueryString({ ...page, delimiter, ...filter, siblings, values, fields, count })}`
    const mayBeSilent =
      count || siblings || Object.values(filter).some((all) => (all?.length ?? 0) > 0)
    const call: Call = { method: 'GET', path, mayBeSilent }
    const lines = await this.#requests.stream(call, parseListingLine)
    const listing: Listing<ListedKey | ListedFolder> = {
      completeness: lines.completeness,
      async *[Symbol.asyncIterator]() {
        for await (const line of lines) {
          if (!('scanned' in line)) yield line
          else listing.summary = mergeSummaries(listing.summary, line)
        }
      },
    }
    return listing
  }

  /** Every key with all its siblings, as lines of JSON without line feeds, ready to be written to a file. */
  async export(range: ExportOptions = {}): Promise<Stream<string>> {
    const answer = await this.#export(range)
    return {
      completeness: readSyncStateHeader(answer),
      [Symbol.asyncIterator]: () => readBodyLines(answer),
    }
  }

  /** The export as the bytes of its file. Unlike `export`, it also has keys whose line is longer than a string can be. */
  async exportBytes(range: ExportOptions = {}): Promise<Stream<Uint8Array>> {
    const { throwOnTrailingError } = await import('./exported-bytes.ts')
    const answer = await this.#export(range)
    return {
      completeness: readSyncStateHeader(answer),
      [Symbol.asyncIterator]: () => throwOnTrailingError(readBodyChunks(answer)),
    }
  }

  async #export(range: ExportOptions): Promise<Answer> {
    // The options of a listing are a range, too. Without this check, a filter would be ignored.
    for (const name of ['where', 'whereJson', 'siblings'] as const) {
      if ((range as ListOptions)[name] === undefined) continue
      throw new HearsayError('BAD_REQUEST', `an export takes no ${name}; list has filters`)
    }
    const { prefix, from, before, allowIncomplete } = range
    const query = formatQueryString({ prefix, from, before, 'allow-incomplete': allowIncomplete })
    const path = `/v1/export${query}`
    return this.#requests.open({ method: 'GET', path, stream: true })
  }

  /**
   * Changes from the moment this resolves until `signal` aborts or the loop is left. Ends with WATCH_OVERFLOW if the reader
   * is too far behind, and with STOPPING when the daemon stops. At a URL, it ends with TIMEOUT
   * when heartbeats are missing.
   *
   * `after`: as in `Daemon.watch`.
   */
  async watch(
    prefix: Uint8Array,
    options: WatchNotices & { signal?: AbortSignal; after?: string } = {},
  ): Promise<Stream<WatchEvent>> {
    const { signal, after, checkpoints, keysOnly } = options
    const path = `/v1/watch${formatQueryString({ prefix, after, checkpoints, 'keys-only': keysOnly })}`
    return this.#requests.stream(
      { method: 'GET', path, ...(signal === undefined ? {} : { signal }) },
      (text) => parseWatchEventJson(parseObject(text)),
    )
  }

  /**
   * Like `watch`, but it continues after a restart of the daemon and misses no change: see `reconnecting-watch.ts`. The first event
   * says that the watch has begun.
   */
  follow(
    prefix: Uint8Array,
    options: ReconnectingWatchOptions = {},
  ): Promise<Stream<ReconnectingWatchEvent>> {
    const { checkpoints, keysOnly } = options
    // After a shorter wait of its session, the daemon could give up each time before it has caught up.
    const sessionTimeoutMs = Math.max(this.#options.session?.timeoutMs ?? 0, WAIT_TIMEOUT_MS)
    const reopening = this.forAttempt({ ...this.#options.attempt, sessionTimeoutMs })
    return watchWithReconnect(
      (after, signal, isReopened) =>
        (isReopened ? reopening : this).watch(prefix, { signal, checkpoints, keysOnly, ...after }),
      options,
    )
  }

  /**
   * Sends mutations as they come, and answers each after its commit, in order. Many can be in progress at once. A refused
   * mutation gets an answer with `error`, and the stream continues. It rejects only if the stream itself breaks; mutations
   * without an answer may then be written or not.
   *
   * Mutations are taken from the iterable while the answers are read: a caller that stops reading also stops writing,
   * though the daemon may be a backlog of answers ahead. To a URL they go in bounded requests, which
   * are repeated after an outage if that is safe.
   */
  write(
    mutations: AsyncIterable<Operation> | Iterable<Operation>,
    options: WritesOptions = {},
  ): AsyncIterable<WriteAnswer> {
    return this.#write(mutations, { ...options, decode: parseWriteResponse })
  }

  /** As `write`, but faster: a run of written mutations gets one answer, without tokens. */
  writeBlocks(
    mutations: AsyncIterable<Operation> | Iterable<Operation>,
    options: Pick<WritesOptions, 'anySiblings'> = {},
  ): AsyncIterable<GroupedWriteResult> {
    return this.#write(mutations, { ...options, blocks: true, decode: parseGroupedWriteResponse })
  }

  /** As `writeBlocks`, for whole keys with their TTLs. */
  restoreKeys(
    restores: AsyncIterable<KeyRestore> | Iterable<KeyRestore>,
    force?: boolean,
  ): AsyncIterable<GroupedWriteResult> {
    return this.#write(restores, { wholeKeys: true, force, decode: parseGroupedWriteResponse })
  }

  /** Whether the daemon is reached at a URL, where a proxy may limit the size of a request. */
  get isRemote(): boolean {
    return this.#requests.endpoint.isRemote
  }

  #write<A extends WriteAnswer | GroupedWriteResult>(
    mutations: AsyncIterable<BlockOperation> | Iterable<BlockOperation>,
    call: WriteCall<A>,
  ): AsyncIterable<A> {
    const timeoutMs =
      call.wait === undefined ? this.#requests.timeoutMs : this.#requests.totalTimeoutMs(call)
    const { endpoint } = this.#requests
    if (!endpoint.isRemote) return streamWrites(endpoint, timeoutMs, mutations, call)
    const requests = this.#requests
    return (async function* () {
      const { sendWritesInSizeLimitedRequests } = await import('./bounded-writes.ts')
      yield* sendWritesInSizeLimitedRequests(requests, timeoutMs, mutations, call)
    })()
  }

  #buildGetRequest(key: Uint8Array, options: GetOptions, more: Query = {}): Call {
    const { after, staleMs, timeoutMs: timeout } = options
    const query = { ...more, after, 'max-staleness': staleMs, timeout }
    const path = keyPath(key) + formatQueryString(query)
    return { method: 'GET', path, timeoutMs: this.#requests.totalTimeoutMs(options) }
  }
}

/** With a pattern, each map has a summary. */
function mergeSummaries(sum: ListingSummary | undefined, next: ListingSummary): ListingSummary {
  const { count, scanned, candidates } = sum ?? { count: 0, scanned: 0, candidates: 0 }
  const total = { count: count + next.count, scanned: scanned + next.scanned }
  if (candidates === undefined || next.candidates === undefined) return total
  return { ...total, candidates: candidates + next.candidates }
}

function readCall(path: string, keys: readonly Uint8Array[]): Call {
  const body = keys.map((key) => `{${formatBytesField('key', key)}}\n`).join('')
  return { method: 'POST', path, headers: { 'content-type': header.NDJSON }, body }
}

function parseErrorMessage(body: Buffer): string {
  return String(parseJsonResponse(body).message)
}

function keyPath(key: Uint8Array): string {
  checkBytes('key', key)
  return `/v1/keys/${percentEncode(key)}`
}

function ifMatchHeader(token: string | undefined): Record<string, string> {
  return token === undefined ? {} : { 'if-match': header.etag(token) }
}

/** What the headers of a raw answer say about the winner. */
function parseValueMetadata(answer: Answer): Pick<SiblingView, 'dot' | 'kind' | 'time' | 'writer'> {
  const [ms, tick] = (answer.header(header.TIME_HEADER) ?? '').split('.')
  const [actor = '', counter] = (answer.header(header.DOT_HEADER) ?? '').split(':')
  return {
    dot: { actor, counter: Number(counter) },
    kind: VALUE_KINDS.find((kind) => kind === answer.header(header.KIND_HEADER)) ?? 'unknown',
    time: { ms: Number(ms), tick: Number(tick) },
    writer: answer.header(header.WRITER_HEADER) ?? '',
  }
}
