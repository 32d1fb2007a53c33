/** A URL as the target: one POST of NDJSON for each batch. Only a 2xx acknowledges it. */
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { request, validateHeaderName, validateHeaderValue } from 'node:http'
import type { IncomingMessage } from 'node:http'
import { unescape } from 'node:querystring'

import { readCa } from '../../control/client/url-endpoint.ts'
import { NDJSON } from '../../control/format/headers.ts'
import { HearsayError } from '../../errors.ts'
import { timeoutSignal } from '../../net/deadlines.ts'
import { describeConnectError, openSocket } from '../../net/websocket/open-socket.ts'
import { formatHttpStatus } from '../../net/websocket/proxy.ts'
import { USER_AGENT } from '../../util/outbound.ts'
import { isLoopbackHost } from '../../text/addresses.ts'
import { sanitizeForTerminal } from '../options/bytes.ts'
import { toNdjson, TargetError } from './target.ts'
import type { FailureKind, Target, Value } from './target.ts'

const CONNECT_TIMEOUT_MS = 10_000
/** Other statuses need a probe: many servers answer a bad value with 500, and firewalls with 403. */
const KIND_OF_STATUS: Partial<Record<number, FailureKind>> = {
  400: 'rejected',
  413: 'rejected',
  422: 'rejected',
  401: 'outage',
  404: 'outage',
  408: 'outage',
  429: 'outage',
  502: 'outage',
  503: 'outage',
  504: 'outage',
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
    const response = await this.#post(Buffer.from(toNdjson(values)), signal)
      .catch((error: unknown) => {
        throw new TargetError('unknown', sanitizeForTerminal(describeConnectError(error)))
      })
      .finally(clear)
    const { statusCode = 0 } = response
    if (statusCode >= 200 && statusCode < 300) return
    const answer = `the server answered ${formatHttpStatus(response)}`
    if (statusCode < 400) throw new TargetError('outage', `${answer}; redirects are not followed`)
    throw new TargetError(KIND_OF_STATUS[statusCode] ?? 'unknown', answer)
  }

  /** The body of the response is not read. It could repeat the credentials, so no message has it. */
  async #post(body: Buffer, signal: AbortSignal): Promise<IncomingMessage> {
    const { host, pathname, search, username, password } = this.#url
    const { headerFile } = this.#options
    const login = Buffer.from(unescape(`${username}:${password}`)).toString('base64')
    const headers = {
      host,
      ...USER_AGENT,
      'content-type': NDJSON,
      ...(username + password !== '' && { authorization: `Basic ${login}` }),
      // Read for each request, so that a token can be rotated.
      ...(headerFile !== undefined && readHeaders(headerFile)),
      'content-length': body.length,
    }
    const settings = { connectTimeoutMs: CONNECT_TIMEOUT_MS, caSetting: '--to-ca-file' }
    const socket = await openSocket(this.#url, { ...settings, readCa: () => this.#ca }, signal)
    try {
      const path = pathname + search
      const sent = request({ method: 'POST', path, headers, createConnection: () => socket })
      sent.on('error', () => undefined).end(body)
      const [response] = (await once(sent, 'response', { signal })) as [IncomingMessage]
      return response.on('error', () => undefined)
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
    text = readFileSync(file, 'utf8')
  } catch (error) {
    // The path may be a header that was given in place of a file.
    throw refuse(`cannot read the file (${(error as NodeJS.ErrnoException).code})`)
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
