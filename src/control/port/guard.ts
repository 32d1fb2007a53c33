/** Decides about each request of the TCP port before the API sees it. A request without a valid token takes none of its slots. */
import type { FastifyReply, FastifyRequest } from 'fastify'
import { HearsayError } from '../../errors.ts'
import type { Log } from '../../log.ts'
import { ThrottledLog } from '../../util/throttled-log.ts'
import { toHttpError } from '../format/http-errors.ts'
import { WRITE_ROUTE } from '../routes/write.ts'
import { checkTokenAccess } from '../server/access.ts'
import { overloadedError } from '../server/context.ts'
import { mapInPath } from '../server/map-choice.ts'
import { onRequestEnd } from '../server/request-end.ts'
import type { Connection, Connections } from './connections.ts'
import { isPreflight, PREFLIGHT_HEADERS } from './cors.ts'
import type { PortLimits } from './limits.ts'
import type { Tokens } from './tokens.ts'

const BEARER = /^bearer +(\S+)$/i
const NO_TOKEN = 'this port needs a token: send the header "Authorization: Bearer TOKEN"'
const WRONG_TOKEN =
  'the daemon does not accept this token: it is in none of the files of http.tokens'

interface GuardDependencies {
  tokens: Tokens
  connections: Connections
  limits: PortLimits
  origins: readonly string[]
  /** How many watches the port may have. */
  watchesMax: number
  log: Pick<Log, 'warn'>
}

export class HttpRequestGuard {
  /** Requests that had no valid token. */
  unauthorized = 0
  readonly #dependencies: GuardDependencies
  readonly #warnings: ThrottledLog
  #watches = 0

  constructor(dependencies: GuardDependencies) {
    this.#dependencies = dependencies
    this.#warnings = new ThrottledLog(dependencies.log)
  }

  /** An `onRequest` hook. It does not call `done` if it has answered. */
  admit(request: FastifyRequest, reply: FastifyReply, done: (error?: Error) => void): void {
    const { tokens, connections } = this.#dependencies
    const connection = connections.findBySocket(request.raw.socket)
    if (connection === undefined) return void request.raw.socket.destroy()
    if (isPreflight(request.raw)) return this.#answerPreflight(request, reply)
    const token = BEARER.exec(request.headers.authorization ?? '')?.[1]
    const grant = token === undefined ? undefined : tokens.grantOf(token, mapInPath(request))
    if (grant === undefined) return this.#sendUnauthorized(connection, reply, token !== undefined)
    connections.authenticate(connection, grant)
    if (request.is404) return done()
    const refusal = checkTokenAccess(request, grant) ?? this.#admitUnlessOverloaded(request, reply)
    // A program may keep its stream of writes open, and write occasionally.
    if (refusal === undefined && request.routeOptions.url === WRITE_ROUTE)
      connection.incoming = undefined
    done(refusal)
  }

  #answerPreflight({ headers: { origin = '' } }: FastifyRequest, reply: FastifyReply): void {
    if (this.#dependencies.origins.includes(origin))
      return void reply.code(204).headers(PREFLIGHT_HEADERS).send()
    const message = 'the origin of this page is not in the setting http.allowOrigins'
    this.#warnings.warn('origin', {}, `a browser was refused: ${message}`)
    void reply.code(403).send({ code: 'BAD_REQUEST', message })
  }

  #sendUnauthorized(connection: Connection, reply: FastifyReply, hasToken: boolean): void {
    this.unauthorized++
    const what = hasToken ? 'a wrong token' : 'no token'
    this.#warnings.warn(what, { address: connection.address }, `an HTTP client sent ${what}`)
    if (++connection.wrongTokens >= this.#dependencies.limits.wrongTokensMax)
      void reply.header('connection', 'close')
    const error = new HearsayError('UNAUTHORIZED', hasToken ? WRONG_TOKEN : NO_TOKEN)
    const { status, body } = toHttpError(error)
    const challenge = `Bearer realm="hearsay"${hasToken ? ', error="invalid_token"' : ''}`
    void reply.code(status).header('www-authenticate', challenge).send(body)
  }

  /** The OVERLOADED error, unless the port has room for the response. A watch holds its slot until it ends. */
  #admitUnlessOverloaded(request: FastifyRequest, reply: FastifyReply): HearsayError | undefined {
    const { connections, limits, watchesMax } = this.#dependencies
    if (connections.unsentBytes > limits.unsentBytesMax)
      return overloadedError('too many large responses are waiting for their readers')
    if (request.routeOptions.url !== '/v1/watch') return undefined
    if (this.#watches >= watchesMax)
      return overloadedError(`the TCP port has ${watchesMax} watchers, half of limits.watchersMax`)
    this.#watches++
    onRequestEnd(reply, () => this.#watches--)
    return undefined
  }
}
