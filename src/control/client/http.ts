/** One request to a daemon. Every way in which it can fail becomes a `HearsayError`. */
import type {
  Agent,
  AgentOptions,
  ClientRequest,
  IncomingMessage,
  OutgoingHttpHeaders,
} from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { ERROR_CODES, HearsayError, type ErrorCode, REMOVED_FROM_FLEET } from '../../errors.ts'
import {
  APPLIED_HEADER,
  COMPLETENESS_HEADER,
  END_MARKER,
  END_MARKER_HEADER,
  TOKEN_LINE_START,
  VERSION_HEADER,
} from '../format/headers.ts'
import type { JsonObject } from '../format/json.ts'
import { ANSWER_BYTES_MAX, STREAM_SILENCE_MS } from '../format/limits.ts'
import { LineSplitter, type Line } from '../format/lines.ts'
import { VERSION } from '../../version.ts'
import { isRateLimited, ProxyError } from './proxy-error.ts'
import { RequestTimeout } from './request-timeout.ts'
import { isJson } from '../../util/is-json.ts'
import { readAtMost } from '../../util/read-at-most.ts'

/** How often a remote stream is checked for silence, milliseconds. */
const SILENCE_CHECK_MS = 5000
/** Enough for a command of several requests under a limit of one request a second. */
const RATE_LIMIT_BACKOFFS_MS = [250, 500, 1000]
/** The status of a request whose body has stalled. */
const REQUEST_TIMEOUT = 408

export interface Outgoing {
  method: string
  path: string
  headers: OutgoingHttpHeaders
  agent: Agent | false
}

/** Where requests are sent. `endpoint.ts` makes one. */
export interface Endpoint {
  /** The path of the socket, or the URL. */
  readonly name: string
  /** Whether it is a URL, so that a proxy or a network may be in between. */
  readonly isRemote: boolean
  newAgent(options: AgentOptions): Agent
  request(outgoing: Outgoing): ClientRequest
  /** Explains an error after which no daemon has received the request. Undefined for any other error. */
  toUnreachableError(error: NodeJS.ErrnoException, sent?: ClientRequest): HearsayError | undefined
}

export interface Call {
  method: 'GET' | 'HEAD' | 'PUT' | 'POST' | 'DELETE'
  path: string
  headers?: Record<string, string>
  body?: string | Uint8Array
  /** HTTP statuses that are answers here, not errors. */
  accept?: number[]
  /** Time out after this time without data. */
  timeoutMs: number
  /** Wait only for the beginning of the answer: its lines come when there is something to report. */
  stream?: boolean
  /** The stream has neither heartbeats nor a steady flow, so silence does not show a failure. */
  mayBeSilent?: boolean
  /** The daemon acts on the body while it arrives, so the request is never sent twice. */
  isIncremental?: boolean
  /** An answer of a daemon that is syncing throws NOT_READY, whatever its status. */
  refusesSyncing?: boolean
  signal?: AbortSignal | undefined
  /**
   * Called when a write with `wait` is applied, and returns the signal for the rest of the request. Never
   * called at a URL, because some proxies take the interim response for the final one.
   */
  onApplied?: (() => AbortSignal) | undefined
}

export interface Answer {
  status: number
  header(name: string): string | undefined
  message: IncomingMessage
}

interface InFlightRequest {
  sent: ClientRequest
  /** Rejects with every failure until the headers have arrived. */
  answered: Promise<Answer>
  timeout: RequestTimeout
  /** Whether it has got a connection that could still be written to. If not, none of it was sent. */
  hadOpenConnection: boolean
  status?: number | undefined
}

/**
 * Sends a request, and resolves when the response headers have arrived. Reuses a connection of the
 * keep-alive agent, if given. If a proxy rate-limits the request, no daemon has seen the request,
 * so it is retried.
 */
export async function sendAndAwaitHeaders(
  endpoint: Endpoint,
  call: Call,
  keepAliveAgent?: Agent,
): Promise<Answer> {
  for (const backoffMs of RATE_LIMIT_BACKOFFS_MS) {
    try {
      return await sendWithRetry(endpoint, call, keepAliveAgent)
    } catch (error) {
      if (!isRateLimited(error)) throw error
    }
    await sleep(backoffMs, undefined, { signal: call.signal })
  }
  return sendWithRetry(endpoint, call, keepAliveAgent)
}

async function sendWithRetry(
  endpoint: Endpoint,
  call: Call,
  keepAliveAgent?: Agent,
): Promise<Answer> {
  const first = sendRequestWithBody(endpoint, call, keepAliveAgent)
  try {
    return await first.answered
  } catch (error) {
    if (!isSafeToResend(first, call, error)) throw error
  }
  return sendRequestWithBody(endpoint, call).answered
}

function sendRequestWithBody(
  endpoint: Endpoint,
  call: Call,
  keepAliveAgent?: Agent,
): InFlightRequest {
  const all = send(endpoint, call, keepAliveAgent)
  all.sent.end(call.body)
  return all
}

/**
 * Whether the daemon had closed a kept connection, or one on which this process paused, so that the request can be sent again.
 * That is safe if the request was not sent completely, because then nobody has read it, and if it only reads. Nobody knows what
 * became of a write that was sent.
 */
function isSafeToResend(request: InFlightRequest, call: Call, error: unknown): boolean {
  const { sent, timeout, hadOpenConnection, status } = request
  if (call.signal?.aborted === true) return false
  const code = ((error as Error).cause as { code?: string } | undefined)?.code
  // The agent may hand out a connection that is destroyed, or on which unasked data waits.
  if (code === 'ECONNRESET' && !hadOpenConnection) return true
  if (call.isIncremental === true || !(sent.reusedSocket || timeout.hasPaused)) return false
  if (code === 'ECONNRESET') return call.method === 'GET'
  return code === 'EPIPE' || status === REQUEST_TIMEOUT
}

/** Begins a request whose body the caller writes. */
export function send(endpoint: Endpoint, call: Call, keepAliveAgent?: Agent): InFlightRequest {
  const { method, path, timeoutMs } = call
  // Node would throw only when the request exists, and that would be left without a listener for its errors.
  if (!Number.isFinite(timeoutMs) || timeoutMs < 0)
    throw new HearsayError(
      'BAD_REQUEST',
      'timeoutMs must be a finite number of milliseconds from 0',
    )
  const onApplied = endpoint.isRemote ? undefined : call.onApplied
  const body = call.body === undefined ? {} : { 'content-length': Buffer.byteLength(call.body) }
  // The client closes the connection, even if it is for one request only. If a daemon refuses a body before its end and
  // closes the connection while data is unread, the refusal is lost.
  const headers = {
    connection: 'keep-alive',
    ...call.headers,
    ...body,
    ...(onApplied && { [APPLIED_HEADER]: 'true' }),
  }
  const sent = endpoint.request({ path, method, headers, agent: keepAliveAgent ?? false })
  if (call.signal !== undefined) destroyOnAbort(sent, call.signal)
  if (onApplied !== undefined) sent.once('information', () => destroyOnAbort(sent, onApplied()))
  // The reader of an answer that has begun does not get the errors of the request.
  let awaited: ClientRequest | IncomingMessage = sent
  sent.once('response', (message) => (awaited = message))
  const timeout = new RequestTimeout(sent, timeoutMs, () =>
    awaited.destroy(timeoutError(endpoint, timeoutMs)),
  )
  if (call.stream === true) {
    sent.once('response', (message) => {
      timeout.cancel()
      if (endpoint.isRemote && call.mayBeSilent !== true)
        abortWhenSilent(endpoint, message, Math.max(timeoutMs, STREAM_SILENCE_MS))
    })
  }
  const answered = new Promise<Answer>((resolve, reject) => {
    // Stays until the request ends: a request body may fail after the answer has begun.
    sent.on('error', (error) => reject(connectionError(endpoint, error, sent)))
    sent.once('response', (message) => resolve(validateResponse(endpoint, message, call)))
  })
  const request: InFlightRequest = { sent, answered, timeout, hadOpenConnection: false }
  sent.once('socket', ({ writable }) => (request.hadOpenConnection = writable))
  sent.once('response', ({ statusCode }) => (request.status = statusCode))
  return request
}

function destroyOnAbort(sent: ClientRequest, signal: AbortSignal): void {
  const abort = (): void => void sent.destroy()
  if (signal.aborted) return abort()
  signal.addEventListener('abort', abort)
  sent.once('close', () => signal.removeEventListener('abort', abort))
}

/**
 * Aborts a stream on which nothing arrives: a proxy that has lost the daemon may keep this side
 * open, and answer TCP keep-alive probes. Silence is counted in checks, not by the clock, so a
 * pause of this process does not count. Neither does backpressure from a reader that is behind.
 */
function abortWhenSilent(endpoint: Endpoint, message: IncomingMessage, limitMs: number): void {
  const { socket } = message
  let { bytesRead } = socket
  let silentMs = 0
  const checks = setInterval(() => {
    if (message.complete) return clearInterval(checks)
    const isSilent = socket.bytesRead === bytesRead && message.readableLength === 0
    silentMs = isSilent ? silentMs + SILENCE_CHECK_MS : 0
    bytesRead = socket.bytesRead
    if (silentMs < limitMs) return
    const text = `nothing has come from ${endpoint.name} for ${limitMs / 1000} s, so the connection is taken for lost`
    message.destroy(new HearsayError('TIMEOUT', text))
  }, SILENCE_CHECK_MS).unref()
  message.once('close', () => clearInterval(checks))
}

const withoutSession = new WeakSet<IncomingMessage>()

/** The response to a request of a session has no token. */
export function markSessionIgnored(message: IncomingMessage): void {
  withoutSession.add(message)
}

const tokenListeners = new WeakMap<IncomingMessage, (token: string) => void>()

/** `listener` gets the session token in the last line of the response, if `readBodyLines` reads one. */
export function onTokenInBody(message: IncomingMessage, listener: (token: string) => void): void {
  tokenListeners.set(message, listener)
}

/** Checks that a response comes from hearsay, and turns an error status into a `HearsayError`. */
async function validateResponse(
  endpoint: Endpoint,
  message: IncomingMessage,
  { accept = [], refusesSyncing = false }: Call,
): Promise<Answer> {
  const status = message.statusCode ?? 0
  const header = (name: string): string | undefined => {
    const value = message.headers[name]
    return Array.isArray(value) ? value.join(', ') : value
  }
  if (header(VERSION_HEADER) === undefined) {
    message.destroy()
    if (endpoint.isRemote && status >= 300) throw new ProxyError(endpoint.name, status)
    throw new HearsayError(
      'DAEMON_FAILED',
      `what answers at ${endpoint.name} is not a hearsay daemon (HTTP ${status} without ${VERSION_HEADER})`,
    )
  }
  if (refusesSyncing && header(COMPLETENESS_HEADER) === 'syncing') {
    message.destroy()
    throw notReadyError()
  }
  const answer = { status, header, message }
  if (status >= 400 && !accept.includes(status)) throw await readErrorResponse(answer)
  // A 404 without the completeness is about the path or the map.
  if (!withoutSession.has(message) || header(COMPLETENESS_HEADER) === undefined) return answer
  message.destroy()
  throw new HearsayError(
    'UNKNOWN_VERSION',
    `the daemon at ${endpoint.name} has ignored the session: does a proxy remove the header Hearsay-Session? If this was a write, it is done`,
  )
}

/** Reads the body of a response with an error status. */
export async function readErrorResponse(answer: Answer): Promise<HearsayError> {
  const error = parseErrorBody(await readBody(answer), answer.status)
  return versionMismatchError(error, answer.header(VERSION_HEADER)) ?? error
}

export function notReadyError({ wasRemoved = false } = {}): HearsayError {
  if (wasRemoved) return new HearsayError('NOT_READY', REMOVED_FROM_FLEET)
  const message = 'the daemon is still copying the map; "hearsay status" says what it waits for'
  return new HearsayError('NOT_READY', message)
}

/** Explains a BAD_REQUEST from a daemon of another version. Undefined for any other error. */
function versionMismatchError(error: HearsayError, running = ''): HearsayError | undefined {
  if (error.code !== 'BAD_REQUEST' || running === VERSION) return undefined
  return new HearsayError(
    error.code,
    `hearsayd still runs version ${running}, which does not understand this request of hearsay ${VERSION}: restart hearsayd to ` +
      `run the installed version. It answered: ${error.message}`,
    { cause: error },
  )
}

/** Reads the whole body of a response. */
export async function readBody(answer: Answer): Promise<Buffer> {
  const body = await readAtMost(readBodyChunks(answer), ANSWER_BYTES_MAX)
  if (body !== undefined) return body
  throw new HearsayError('DAEMON_FAILED', `the answer is longer than ${ANSWER_BYTES_MAX} bytes`)
}

/** The lines of the body without heartbeats. Throws the error that a failure line contains. */
export function readBodyLines(answer: Answer): AsyncGenerator<string> {
  const onToken = tokenListeners.get(answer.message)
  return onToken === undefined ? readLines(answer) : readLinesAndToken(answer, onToken)
}

/** The line of the token also follows a failure line, so that is thrown at the end. */
async function* readLinesAndToken(
  answer: Answer,
  onToken: (token: string) => void,
): AsyncGenerator<string> {
  let failure: HearsayError | undefined
  try {
    for await (const text of readLines(answer, (error) => (failure = error))) {
      if (text.startsWith(TOKEN_LINE_START))
        onToken((JSON.parse(text) as { session: string }).session)
      else yield text
    }
  } catch (error) {
    throw failure ?? error
  }
  if (failure !== undefined) throw failure
}

async function* readLines(
  answer: Answer,
  onFailure?: (error: HearsayError) => void,
): AsyncGenerator<string> {
  const splitter = new LineSplitter(ANSWER_BYTES_MAX)
  for await (const chunk of readBodyChunks(answer)) {
    for (const line of splitter.push(chunk)) {
      const text = lineTextOrThrow(line, onFailure)
      if (text !== '') yield text
    }
  }
  for (const line of splitter.end()) {
    // Streams without an end marker can be truncated unnoticed, also within a line.
    if (!isJson(line.text)) throw connectionLostError(undefined)
    yield lineTextOrThrow(line)
  }
}

/** A failure line gives an empty text if `onFailure` takes its error. */
function lineTextOrThrow(line: Line, onFailure?: (error: HearsayError) => void): string {
  if (line.fault !== undefined) {
    throw new HearsayError('DAEMON_FAILED', `line ${line.number} of the answer is ${line.fault}`)
  }
  // The server begins no other line with this name.
  if (!line.text.startsWith('{"error":')) return line.text
  const error = parseErrorJson((JSON.parse(line.text) as JsonObject).error)
  if (onFailure === undefined) throw error
  onFailure(error)
  return ''
}

/** The chunks of the body. If it is truncated, it throws DAEMON_FAILED. */
export async function* readBodyChunks(answer: Answer): AsyncGenerator<Buffer> {
  let awaitsMarker = answer.header(END_MARKER_HEADER) !== undefined
  try {
    for await (const chunk of answer.message as AsyncIterable<Buffer>) {
      const hasMarker = awaitsMarker && chunk.at(-1) === END_MARKER.charCodeAt(0)
      if (hasMarker) awaitsMarker = false
      yield hasMarker ? chunk.subarray(0, -1) : chunk
    }
    if (awaitsMarker) throw new Error('the body has no end marker')
  } catch (error) {
    throw connectionLostError(error)
  } finally {
    answer.message.destroy()
  }
}

/** The error for an answer that broke off. A `HearsayError`, such as a timeout, stays as it is. */
export function connectionLostError(cause: unknown): HearsayError {
  if (cause instanceof HearsayError) return cause
  return new HearsayError(
    'DAEMON_FAILED',
    'the daemon closed the connection before the answer was complete; see its log. If this was a write, it may be done or not',
    { cause },
  )
}

function parseErrorBody(text: Buffer, status: number): HearsayError {
  try {
    return parseErrorJson(JSON.parse(text.toString('utf8')))
  } catch (cause) {
    return new HearsayError(
      'DAEMON_FAILED',
      `the daemon answered HTTP ${status} and gave no reason`,
      {
        cause,
      },
    )
  }
}

/** A later version of the daemon may have codes that this client does not know. */
export function parseErrorJson(value: unknown): HearsayError {
  const { code, message } = value as { code: ErrorCode; message: string }
  if (ERROR_CODES.includes(code)) return new HearsayError(code, message)
  return new HearsayError('DAEMON_FAILED', `${message} (${code})`)
}

function timeoutError(endpoint: Endpoint, timeoutMs: number): HearsayError {
  return new HearsayError(
    'TIMEOUT',
    `the daemon at ${endpoint.name} did not answer within ${timeoutMs / 1000} s; is it stopped or overloaded? If this was a write, it may be done or not`,
  )
}

/** Turns an error of the connection into a `HearsayError`. */
export function connectionError(
  endpoint: Endpoint,
  error: NodeJS.ErrnoException,
  sent?: ClientRequest,
): HearsayError {
  if (error instanceof HearsayError) return error
  if (error.code?.startsWith('HPE_') === true) {
    const message = `what answers at ${endpoint.name} does not speak HTTP`
    return new HearsayError('DAEMON_FAILED', message, { cause: error })
  }
  return endpoint.toUnreachableError(error, sent) ?? connectionLostError(error)
}
