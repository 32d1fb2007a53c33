/** How a client reaches the HTTP port of a daemon: with a bearer token, and with TLS unless the port is on this machine. */
import { readFileSync, statSync } from 'node:fs'
import http from 'node:http'
import type { Agent, AgentOptions, ClientRequest } from 'node:http'
import type { TLSSocket } from 'node:tls'
import type { HttpAddress } from '../../config/find-daemon.ts'
import { readTokens, describeTokenFileError } from '../../config/token-file.ts'
import { badArgumentError, HearsayError } from '../../errors.ts'
import { trustAnchorOptions, USER_AGENT } from '../../util/outbound.ts'
import { END_MARKER_HEADER, SENT_PATH_HEADER } from '../format/headers.ts'
import type { Endpoint, Outgoing } from './http.ts'
import { isLoopbackHost } from '../../text/addresses.ts'

/** A daemon on another machine may vanish silently, while a watch waits. TCP probes after this time without data. */
const KEEP_ALIVE_MS = 15_000

export class UrlEndpoint implements Endpoint {
  readonly name: string
  readonly isRemote = true
  readonly #url: URL
  /** The path below which a proxy serves the API. */
  readonly #prefix: string
  readonly #protocol: Pick<typeof http, 'request' | 'Agent'>
  readonly #ca: Buffer | undefined
  readonly #tokenFile: string
  #token: string

  /** Throws BAD_ARGUMENT. */
  constructor({ url, tokenFile, caFile, plainHttp }: HttpAddress) {
    this.#url = parseUrl(url)
    this.#prefix = this.#url.pathname.replace(/\/+$/, '')
    this.name = this.#url.origin + this.#prefix
    const hasTls = this.#url.protocol === 'https:'
    if (!hasTls && plainHttp !== true && !isLoopbackHost(this.#url.hostname)) {
      throw badArgumentError(
        `${this.name} is not encrypted, so the network could read the token. Use https://, or allow it (--plain-http, plainHttp, HEARSAY_PLAIN_HTTP=true)`,
      )
    }
    // TLS is loaded only here, because most commands use a unix socket.
    this.#protocol = hasTls ? process.getBuiltinModule('node:https') : http
    this.#ca = hasTls && caFile !== undefined ? readCa(caFile) : undefined
    this.#tokenFile = tokenFile
    this.#token = readFirstToken(tokenFile)
  }

  newAgent(options: AgentOptions): Agent {
    return new this.#protocol.Agent(options)
  }

  request({ path, headers, ...rest }: Outgoing): ClientRequest {
    const options = {
      ...rest,
      path: this.#prefix + path,
      headers: {
        ...headers,
        ...USER_AGENT,
        [END_MARKER_HEADER]: 'true',
        ...(path.includes('/keys/') && { [SENT_PATH_HEADER]: path.split('?', 1)[0] }),
        authorization: `Bearer ${this.#latestToken()}`,
      },
      ...trustAnchorOptions(this.#ca),
    }
    const sent = this.#protocol.request(this.#url, options)
    sent.setSocketKeepAlive(true, KEEP_ALIVE_MS)
    return sent
  }

  toUnreachableError(error: NodeJS.ErrnoException, sent?: ClientRequest): HearsayError | undefined {
    const options = { cause: error }
    // A name with several addresses has an error for each.
    const { syscall, message } = (
      error instanceof AggregateError ? error.errors[0] : error
    ) as NodeJS.ErrnoException
    if (syscall === 'connect' || syscall === 'getaddrinfo')
      return new HearsayError('NO_DAEMON', `no daemon at ${this.name}: ${message}`, options)
    if ((sent?.socket as TLSSocket | undefined)?.authorizationError) {
      const text = `the certificate of ${this.name} is not trusted: ${message}. It must name this host, and come from a usual authority or from the CA that you give (--ca-file, caFile, HEARSAY_CA_FILE)`
      return new HearsayError('TLS_FAILED', text, options)
    }
    const isHangUp = error.code === 'ECONNRESET' && sent?.socket?.bytesRead === 0
    if (isHangUp && this.#url.protocol === 'http:') {
      const text = `${this.name} closed the connection without an answer. If that port uses TLS, use https://. If not, see the daemon's log; a write may be done or not`
      return new HearsayError('DAEMON_FAILED', text, options)
    }
    if (error.code !== 'EPROTO' && error.code !== 'ERR_SSL_WRONG_VERSION_NUMBER') return undefined
    const text = `the TLS handshake with ${this.name} failed; does that port use TLS?`
    return new HearsayError('TLS_FAILED', text, options)
  }

  /** The token that is in the file now. The last one stays if the file is a pipe, or is just being replaced. */
  #latestToken(): string {
    try {
      if (statSync(this.#tokenFile).isFile()) this.#token = readFirstToken(this.#tokenFile)
    } catch {
      // The daemon says whether the last token still works.
    }
    return this.#token
  }
}

/** No message quotes the text, because a wrong URL may have a token in it. */
function parseUrl(text: string): URL {
  const url = URL.canParse(text) ? new URL(text) : undefined
  if (url?.protocol !== 'https:' && url?.protocol !== 'http:')
    throw badArgumentError('the URL of the daemon must look like https://HOST:PORT')
  if (url.username + url.password + url.search + url.hash !== '')
    throw badArgumentError(
      'the URL of the daemon takes no user, password or query: a token is in a file',
    )
  return url
}

function readFirstToken(file: string): string {
  try {
    const [token] = readTokens(file)
    if (token === undefined) throw new Error('it has no token')
    return token
  } catch (error) {
    throw badArgumentError(`the token file ${describeTokenFileError(file, error)}`)
  }
}

export function readCa(file: string): Buffer {
  try {
    const bytes = readFileSync(file)
    if (!bytes.includes('-----BEGIN CERTIFICATE')) throw new Error('expected certificates in PEM')
    return bytes
  } catch (error) {
    throw badArgumentError(`the CA file ${file}: ${(error as Error).message}`)
  }
}
