/** How a client sends a request to a daemon, and reads the answer. */
import type { Agent } from 'node:http'
import type { Duplex } from 'node:stream'
import type { Completeness, DotView, SiblingView } from '../../api/daemon.ts'
import { processEnvironment } from '../../config/config.ts'
import { findDaemon } from '../../config/find-daemon.ts'
import type { DaemonAddress, MapOptions, UrlOptions } from '../../config/find-daemon.ts'
import { HearsayError } from '../../errors.ts'
import { endpointOf } from './endpoint.ts'
import { readBody, readBodyLines, sendAndAwaitHeaders } from './http.ts'
import type { Answer, Call as HttpCall, Endpoint } from './http.ts'
import type { SessionAttempt, SessionTracker } from './session.ts'
import * as header from '../format/headers.ts'
import { findRoute } from '../format/routes.ts'
import { parseObject } from '../format/json.ts'
import type { JsonObject } from '../format/json.ts'
import { CLIENT_IDLE_CONNECTIONS_MAX, CLIENT_IDLE_MS, CLIENT_TIMEOUT_MS } from '../format/limits.ts'
import { WAIT_TIMEOUT_MS } from '../../api/limits.ts'

export interface ClientOptions extends UrlOptions, MapOptions {
  /** Without this and `url`, the daemon is found as the command `hearsay` finds it. */
  socketPath?: string
  /**
   * How long the daemon may be silent; 30,000 if absent. Calls that can wait for other daemons, such as `get`, `put`, `delete`
   * and `batch`, add their own `timeoutMs` to it, which is 10,000 if absent, also if they do not wait.
   */
  timeoutMs?: number
  /** Reads of keys throw NOT_READY if the daemon answers them while it is syncing. */
  refusesSyncing?: boolean
  /** Called for each write to a daemon that was removed from its fleet: the write reaches no other daemon. */
  onRemoved?: () => void
  /** The id of the read view in which keys are read. */
  view?: string
  /** @internal Every request about keys is one of this session. */
  session?: SessionTracker
  /** @internal */
  attempt?: Attempt
}

/** @internal What holds for one attempt at a call of `hearsay/client`. */
export interface Attempt extends SessionAttempt, Pick<HttpCall, 'signal' | 'onApplied'> {}

export type Call = Omit<HttpCall, 'timeoutMs'> & { timeoutMs?: number }

/** The connections that the client of a map shares with the one that made it. A daemon takes fewer connections than it has maps. */
const shared = new WeakMap<
  ClientOptions,
  { kept: Agent; endpoint?: Endpoint; address?: DaemonAddress }
>()

export class RequestSender {
  readonly address: DaemonAddress
  readonly endpoint: Endpoint
  readonly #refusesSyncing: boolean
  readonly #view: string | undefined
  readonly #onRemoved: (() => void) | undefined
  readonly #kept: Agent
  readonly #attempt: Attempt | undefined
  readonly #inSession: boolean
  readonly #withoutSession: Endpoint
  /** How long to wait for answers that need no other machine. */
  readonly timeoutMs: number

  constructor(options: ClientOptions) {
    const { socketPath, url, map, timeoutMs = CLIENT_TIMEOUT_MS, refusesSyncing } = options
    this.address =
      shared.get(options)?.address ??
      (socketPath !== undefined && url === undefined
        ? { socketPath, ...(map === undefined ? {} : { map }) }
        : findDaemon(processEnvironment(), { ...options, socket: socketPath }))
    const { kept, endpoint = endpointOf(this.address) } = shared.get(options) ?? {}
    const { session, attempt } = options
    this.#attempt = attempt
    this.#inSession = session !== undefined
    this.endpoint = session?.wrap(endpoint, attempt) ?? endpoint
    this.#withoutSession = endpoint
    this.#kept =
      kept ??
      closeOnUnaskedData(
        this.endpoint.newAgent({
          keepAlive: true,
          maxFreeSockets: CLIENT_IDLE_CONNECTIONS_MAX,
          timeout: CLIENT_IDLE_MS,
        }),
      )
    this.#refusesSyncing = refusesSyncing === true
    this.#view = options.view
    this.#onRemoved = options.onRemoved
    this.timeoutMs =
      timeoutMs +
      (session === undefined
        ? 0
        : Math.max(attempt?.sessionTimeoutMs ?? 0, session.timeoutMs ?? WAIT_TIMEOUT_MS))
  }

  /** @internal The options of a client for another map, view or session of the same daemon. */
  deriveOptions(
    own: ClientOptions,
    other: Pick<ClientOptions, 'map' | 'view' | 'session' | 'attempt'>,
  ): ClientOptions {
    const options = { ...own, ...this.address, ...other }
    const ofSameMap = other.map === undefined && {
      endpoint: this.#withoutSession,
      address: this.address,
    }
    shared.set(options, { kept: this.#kept, ...ofSameMap })
    return options
  }

  /** The timeout of a request that waits for other daemons: their time, and that of the answer. */
  totalTimeoutMs({ timeoutMs = WAIT_TIMEOUT_MS }: { timeoutMs?: number | undefined }): number {
    return this.timeoutMs + timeoutMs
  }

  /** Sends a request, and resolves with the headers of its response. */
  async open(call: Call): Promise<Answer> {
    // Deno's `node:http` repeats a request by itself if a reused connection breaks, which would apply a write twice.
    const mayBeResent = process.versions['deno'] !== undefined && isWriteCall(call)
    const isAlone = call.stream === true || call.isIncremental === true || mayBeResent
    const kept = isAlone ? undefined : this.#kept
    const refusesSyncing = this.#refusesSyncing && isKeyRead(call)
    let { path } = call
    if (this.#view !== undefined && isKeyRead(call))
      path += `${path.includes('?') ? '&' : '?'}view=${encodeURIComponent(this.#view)}`
    const { signal, onApplied } = this.#attempt ?? {}
    const answer = await sendAndAwaitHeaders(
      this.endpoint,
      { timeoutMs: this.timeoutMs, refusesSyncing, signal, onApplied, ...call, path },
      kept,
    )
    if (isWriteCall(call) && answer.header(header.WARNING_HEADER) === 'REMOVED_FROM_FLEET')
      this.#onRemoved?.()
    return answer
  }

  /** As `open`, for a response that `readBodyLines` reads. */
  openLines(call: Call): Promise<Answer> {
    if (!this.#inSession) return this.open(call)
    return this.open({
      ...call,
      headers: { ...call.headers, [header.TOKEN_IN_BODY_HEADER]: 'true' },
    })
  }

  /** Sends a request, and reads its whole response. */
  async fetchBody(call: Call): Promise<Buffer> {
    return readBody(await this.open(call))
  }

  /** Sends a request, and parses its response. The type is trusted: a test compares the responses with their schemas. */
  async json<T = JsonObject>(call: Call): Promise<T> {
    const json = typeof call.body === 'string' ? { 'content-type': 'application/json' } : {}
    const text = await this.fetchBody({ ...call, headers: { ...json, ...call.headers } })
    return parseJsonResponse(text) as T
  }

  /** Sends a request whose response is lines, which are read as fast as the caller takes them. */
  async stream<T>(call: Call, decode: (line: string) => T): Promise<Stream<T>> {
    const answer = await this.openLines({ ...call, stream: true }).catch((error: unknown) => {
      call.signal?.throwIfAborted()
      throw error
    })
    return {
      completeness: readSyncStateHeader(answer),
      async *[Symbol.asyncIterator]() {
        try {
          for await (const line of readBodyLines(answer)) yield decode(line)
        } catch (error) {
          // The caller ended it, so this is no error.
          if (call.signal?.aborted !== true) throw error
        }
      },
    }
  }
}

function isWriteCall(call: Call): boolean {
  return call.method !== 'GET' && call.method !== 'HEAD' && !isKeyRead(call)
}

function isKeyRead({ method, path }: Call): boolean {
  return findRoute(method, path)?.takesView === true
}

/**
 * A stopping daemon sends STOPPING on an idle connection before it closes that. Node 20 discards the
 * data and reuses the connection, which would leave the next write in doubt.
 */
function closeOnUnaskedData(agent: Agent): Agent {
  const [keep, reuse] = [agent.keepSocketAlive.bind(agent), agent.reuseSocket.bind(agent)]
  agent.keepSocketAlive = (socket) => keep(socket.on('data', destroy))
  agent.reuseSocket = (socket, request) => reuse(socket.off('data', destroy), request)
  return agent
}

function destroy(this: Duplex): void {
  this.destroy()
}

export function parseJsonResponse(body: Buffer): JsonObject {
  try {
    return parseObject(body.toString('utf8'))
  } catch (cause) {
    throw new HearsayError('DAEMON_FAILED', "the daemon's answer is not JSON", {
      cause,
    })
  }
}

export function readSyncStateHeader(response: Answer): Completeness {
  const text = response.header(header.COMPLETENESS_HEADER)
  const completeness = header.parseSyncStateHeader(text)
  if (completeness !== undefined) return completeness
  const hint = response.status === 404 ? ' If its URL ends in /v1, leave that out' : ''
  throw new HearsayError(
    'DAEMON_FAILED',
    `the daemon's answer does not say how complete it is (${header.COMPLETENESS_HEADER}: ${text}); are client and daemon of the same version?${hint}`,
  )
}

/** The winner of a key, or that there is none. `message` then says what this means if data may be missing. */
export type Found =
  | { found: false; completeness: Completeness; message: string }
  | {
      found: true
      completeness: Completeness
      value: Uint8Array
      token: string
      siblingCount: number
      /** For a collection, `value` has its fields or members as lines of JSON. `kinds` reads them. */
      kind: SiblingView['kind']
      size?: number
      /** The rank of a member of a sorted set. */
      rank?: number
      dot: DotView
      time: { ms: number; tick: number }
      writer: string
      expiresAt?: number
    }

/** A stream of answers, and how far they can be trusted. Can be iterated once. */
export interface Stream<T> extends AsyncIterable<T> {
  completeness: Completeness
}
