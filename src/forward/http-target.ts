/** A URL as the target: one POST of NDJSON for each batch. Only a 2xx acknowledges it. */
import { once } from 'node:events'
import { request, validateHeaderName, validateHeaderValue } from 'node:http'
import type { IncomingMessage } from 'node:http'
import { unescape } from 'node:querystring'

import { readCa } from '../control/client/url-endpoint.ts'
import { NDJSON } from '../control/format/headers.ts'
import { HearsayError } from '../errors.ts'
import { timeoutSignal } from '../net/deadlines.ts'
import { describeConnectError, openSocket } from '../net/websocket/open-socket.ts'
import { formatHttpStatus } from '../net/websocket/proxy.ts'
import { USER_AGENT } from '../util/outbound.ts'
import { isLoopbackHost } from '../text/addresses.ts'
import { sanitizeForTerminal } from '../terminal/bytes.ts'
import { parseRetryAfter, quoteBody } from './http-answer.ts'
import { toNdjson, TargetError } from './target.ts'
import type { FailureKind, Target, Value } from './target.ts'
import { readTextFile } from '../util/decode-text.ts'

const CONNECT_TIMEOUT_MS = 10_000
/** Other statuses need a probe: many servers answer a bad value with 500, and firewalls with 403. */
const KIND_OF_STATUS: Partial<Record<number, FailureKind>> = {
  400: 'rejected',
  413: 'rejected',
  422: 'rejected',
  401: 'outage',
  404: 'outage',
  408: 'overload',
  429: 'throttled',
  502: 'throttled',
  503: 'throttled',
  504: 'overload',
  507: 'overload',
}

export interface HttpOptions {
  headerFile?: string | undefined
  caFile?: string | undefined
  plainHttp: boolean
  timeoutMs: number
}

export class HttpTarget implements Target {
  /** Only the origin: the path or the query of a webhook is often its secret. */
  readonly name: string
  readonly #url: URL
  readonly #options: HttpOptions
  readonly #ca: Buffer | undefined

  /** Throws BAD_ARGUMENT. */
  constructor(url: URL, options: HttpOptions) {
    const { headerFile, caFile, plainHttp } = options
    this.name = url.origin
    this.#url = url
    this.#options = options
    this.#ca = caFile === undefined ? undefined : readCa(caFile)
    const isExposed = url.protocol === 'http:' && !isLoopbackHost(url.hostname)
    if (isExposed && !plainHttp && (headerFile !== undefined || url.username + url.password)) {
      const message = `${this.name} is not encrypted, so the network could read the credentials. Use https://, or allow it with --plain-http`
      throw new HearsayError('BAD_ARGUMENT', message)
    }
    if (headerFile !== undefined) readHeaders(headerFile)
  }

  async send(values: readonly Value[]): Promise<void> {
    const { signal, clear } = timeoutSignal(this.#options.timeoutMs)
    const { response, quote } = await this.#post(Buffer.from(toNdjson(values)), signal)
      .catch((error: unknown) => {
        const kind = signal.aborted ? 'overload' : 'unknown'
        throw new TargetError(kind, sanitizeForTerminal(describeConnectError(error)))
      })
      .finally(clear)
    const { statusCode = 0 } = response
    if (statusCode >= 200 && statusCode < 300) return
    const answer = `the server answered ${formatHttpStatus(response)}`
    if (statusCode < 400) throw new TargetError('outage', `${answer}; redirects are not followed`)
    const isTooLarge = statusCode === 413 && values.length > 1
    const kind = isTooLarge ? 'overload' : (KIND_OF_STATUS[statusCode] ?? 'unknown')
    const retryAfterMs = kind === 'rejected' ? undefined : parseRetryAfter(response)
    throw new TargetError(retryAfterMs === undefined ? kind : 'throttled', answer, {
      quote,
      retryAfterMs,
    })
  }

  async #post(
    body: Buffer,
    signal: AbortSignal,
  ): Promise<{ response: IncomingMessage; quote: string }> {
    const { host, pathname, search, username, password } = this.#url
    const { headerFile } = this.#options
    const login = Buffer.from(unescape(`${username}:${password}`)).toString('base64')
    const credentials = {
      ...(username + password !== '' && { authorization: `Basic ${login}` }),
      // Read for each request, so that a token can be rotated.
      ...(headerFile !== undefined && readHeaders(headerFile)),
    }
    const headers = {
      host,
      ...USER_AGENT,
      'content-type': NDJSON,
      ...credentials,
      'content-length': body.length,
    }
    const settings = { connectTimeoutMs: CONNECT_TIMEOUT_MS, caSetting: '--to-ca-file' }
    const socket = await openSocket(this.#url, { ...settings, readCa: () => this.#ca }, signal)
    try {
      const path = pathname + search
      const sent = request({ method: 'POST', path, headers, createConnection: () => socket })
      sent.on('error', () => undefined).end(body)
      const [response] = (await once(sent, 'response', { signal })) as [IncomingMessage]
      response.on('error', () => undefined)
      const hasFailed = (response.statusCode ?? 0) >= 400
      return {
        response,
        quote: hasFailed ? await quoteBody(response, this.#url, Object.values(credentials)) : '',
      }
    } finally {
      socket.destroy()
    }
  }
}

/** Lines of `Name: value`, as `curl -H @FILE` reads them. No message quotes the file. Throws BAD_ARGUMENT. */
function readHeaders(file: string): Record<string, string> {
  const refuse = (reason: string): HearsayError =>
    new HearsayError('BAD_ARGUMENT', `--to-header-file: ${reason}`)
  let text: string
  try {
    text = readTextFile(file)
  } catch (error) {
    // The path may be a header that was given in place of a file.
    throw refuse(
      `cannot read the file (${(error as NodeJS.ErrnoException).code ?? (error as Error).message})`,
    )
  }
  const headers: Record<string, string> = {}
  for (const [index, line] of text.split('\n').entries()) {
    if (/^\s*(?:#|$)/.test(line)) continue
    const [, name = '', value = ''] = /^([^:]*):(.*)$/.exec(line.trim()) ?? []
    try {
      validateHeaderName(name)
      validateHeaderValue(name, value)
    } catch {
      throw refuse(`line ${index + 1} is not a header such as "Authorization: Bearer TOKEN"`)
    }
    headers[name.toLowerCase()] = value.trim()
  }
  return headers
}
