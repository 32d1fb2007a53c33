/**
 * The client's side of a session: sends its token with each request about keys, and takes the next one
 * from each response. Requests may overlap, and a proxy may send each to another daemon.
 *
 * Rules: docs/internals/sessions.md#the-rules
 */
import type { IncomingMessage } from 'node:http'
import {
  isOpenPosition,
  joinSessionToken,
  NEW_SESSION,
  runOf,
  splitSessionToken,
  supersedes,
} from '../../api/session-token.ts'
import {
  ALLOW_BEHIND_HEADER,
  ALLOW_WRITE_BEHIND_HEADER,
  BEHIND_HEADER,
  SESSION_HEADER,
} from '../format/headers.ts'
import { isSessionPath } from '../format/map-path.ts'
import { markSessionIgnored, onTokenInBody } from './http.ts'
import type { Endpoint } from './http.ts'

/** A read in a view shows the moment at which the view was opened, which the session has waited for. */
const IN_VIEW = /[?&]view=/

export interface SessionOptions {
  /** How long each request may wait for other daemons. */
  timeoutMs?: number | undefined
  /** Called after each change of the token. */
  onToken?: ((token: string) => void) | undefined
  /** Called with the run of the daemon that has sent a response. */
  onRun?: ((run: string) => void) | undefined
}

/** What differs between the requests of one session. */
export interface SessionAttempt {
  sessionTimeoutMs?: number | undefined
  /** The request, a read or a write, may be served behind. */
  allowsBehind?: boolean | undefined
}

/** An open position means more as time passes, so a request covers the entries that it brought, and not equal ones. */
interface Entry {
  position: string
}

export class SessionTracker {
  readonly timeoutMs: number | undefined
  /** Whether a response has been marked as behind. */
  wasBehind = false
  readonly #onToken: SessionOptions['onToken']
  readonly #onRun: SessionOptions['onRun']
  readonly #byRun = new Map<string, Entry>()
  /** The positions of the responses whose exact token is still to come. No later response replaces them. */
  readonly #streams = new Map<IncomingMessage, string[]>()

  /** Throws BAD_TOKEN. */
  constructor(token = NEW_SESSION, { timeoutMs, onToken, onRun }: SessionOptions = {}) {
    for (const position of splitSessionToken(token)) this.#keep(position)
    this.timeoutMs = timeoutMs
    this.#onToken = onToken
    this.#onRun = onRun
  }

  get token(): string {
    return joinSessionToken(this.#positions)
  }

  get #positions(): string[] {
    return [...this.#byRun.values()]
      .map(({ position }) => position)
      .concat(...this.#streams.values())
  }

  /** If there is none, this run of a daemon serves the session without a wait. */
  runsOtherThan(run: string | undefined): string[] {
    return this.#positions.map(runOf).filter((other) => other !== run)
  }

  /** The same endpoint for the requests of this session. */
  wrap(endpoint: Endpoint, attempt: SessionAttempt = {}): Endpoint {
    const timeoutMs = attempt.sessionTimeoutMs ?? this.timeoutMs
    const timeout = timeoutMs === undefined ? '' : `; timeout=${timeoutMs}`
    const behind = attempt.allowsBehind === true && {
      [ALLOW_BEHIND_HEADER]: 'true',
      [ALLOW_WRITE_BEHIND_HEADER]: 'true',
    }
    return {
      name: endpoint.name,
      isRemote: endpoint.isRemote,
      newAgent: (options) => endpoint.newAgent(options),
      toUnreachableError: (error, sent) => endpoint.toUnreachableError(error, sent),
      request: (outgoing) => {
        if (!isSessionPath(outgoing.path) || IN_VIEW.test(outgoing.path))
          return endpoint.request(outgoing)
        // A stream that its reader has left emits `close` only later, and this request must cover it.
        for (const stream of this.#streams.keys()) if (isOver(stream)) this.#endStream(stream)
        const sent = new Set(this.#byRun.values())
        const headers = { ...outgoing.headers, ...behind, [SESSION_HEADER]: this.token + timeout }
        return endpoint
          .request({ ...outgoing, headers })
          .once('response', (response) => this.#onResponse(response, sent))
      },
    }
  }

  #onResponse(response: IncomingMessage, sent: ReadonlySet<Entry>): void {
    const next = response.headers[SESSION_HEADER]
    if (typeof next !== 'string') return markSessionIgnored(response)
    // The position of the daemon is the last. Others are those that it lacks (S6 behind-keeps-positions).
    const positions = next.split('.')
    this.#onRun?.(runOf(positions.at(-1)!))
    this.wasBehind ||= response.headers[BEHIND_HEADER] !== undefined
    for (const [run, entry] of this.#byRun) if (sent.has(entry)) this.#byRun.delete(run)
    if (!positions.some(isOpenPosition)) return this.#take(positions)
    this.#streams.set(response, positions)
    this.#onToken?.(this.token)
    onTokenInBody(response, (token) => this.#endStream(response, token))
    // Without a trailer, the reader may still come to a token in the body.
    response.once('end', () => {
      if (response.trailers[SESSION_HEADER] !== undefined) this.#endStream(response)
    })
  }

  #endStream(response: IncomingMessage, exact = response.trailers[SESSION_HEADER]): void {
    const open = this.#streams.get(response)
    if (open === undefined) return
    this.#streams.delete(response)
    this.#take(exact?.split('.') ?? open)
  }

  #take(positions: readonly string[]): void {
    for (const position of positions) this.#keep(position)
    this.#onToken?.(this.token)
  }

  #keep(position: string): void {
    const other = this.#byRun.get(runOf(position))?.position
    // A new entry even if the other stays: an open one now also stands for this position.
    const latest = other === undefined || supersedes(position, other) ? position : other
    this.#byRun.set(runOf(position), { position: latest })
  }
}

/** Whether no more of it can arrive. */
function isOver(response: IncomingMessage): boolean {
  return response.complete || response.destroyed || response.socket.destroyed
}
