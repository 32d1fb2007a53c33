/**
 * The control socket: HTTP/1.1 on a unix socket, for applications and operators on the same machine.
 *
 * - `routes/` has one file for each group of routes. GET /v1/openapi.json describes them all.
 * - Every response has Hearsay-Version, and every answer about the map has Hearsay-Completeness.
 * - Errors are {code, message}. `errors.ts` has the codes, `http-errors.ts` their statuses.
 * - Everybody who can open the socket may do everything, or on a read-only one what `format/routes.ts` allows. The mode and group
 *   of its file decide who can (`socket-file.ts`). `../port` serves the same API on TCP, with tokens.
 * - No caller can make the daemon keep more in memory than `limits.ts` allows: input is counted before it is kept, and
 *   output is made only as fast as it is read.
 */
import type { Server, ServerOptions } from 'node:http'
import type { TlsOptions } from 'node:tls'
import fastify, { type FastifyInstance, type FastifyReply, type FastifyRequest } from 'fastify'
import type { Daemon } from '../../api/daemon.ts'
import { DEFAULT_MAP } from '../../api/maps.ts'
import type { RequestMemoryBudget } from '../../core/memory/request-memory.ts'
import { HearsayError } from '../../errors.ts'
import type { Log } from '../../log.ts'
import { ConnectionDrain } from './connection-drain.ts'
import { ControlContext, overloadedError, stoppingError } from './context.ts'
import { translateValidationError } from './bad-parameter.ts'
import {
  BYTES,
  VERSION_HEADER,
  WARNING_HEADER,
  buildReplicaStateHeaders,
} from '../format/headers.ts'
import { onRequestEnd } from './request-end.ts'
import { toHttpError } from '../format/http-errors.ts'
import { KEY_ROUTE } from '../format/routes.ts'
import { rewriteKeyPath } from './key-path.ts'
import {
  BODY_STALL_MS,
  CONNECTIONS_MAX,
  CONNECTION_IDLE_MS,
  HEADER_BYTES_MAX,
  JSON_BODY_BYTES_MAX,
  REQUESTS_MAX,
  LINE_BYTES_MAX,
  SNAPSHOT_READ_TIMEOUT_MS,
  WATCH_HEARTBEAT_MS,
} from '../format/limits.ts'
import { CLOSE_GRACE_MS, VALUE_BYTES_MAX } from '../../api/limits.ts'
import { checkMapSocketAccess, checkReadOnlyAccess } from './access.ts'
import { appendRoute } from '../routes/append.ts'
import { BATCH_ROUTE, batchRoute } from '../routes/batch.ts'
import { convergedRoutes } from '../routes/converged.ts'
import { keyReadRoute } from '../routes/key-read.ts'
import { keyWriteRoutes } from '../routes/key-write.ts'
import { manyKeysRoute } from '../routes/many-keys.ts'
import { membershipRoutes } from '../routes/membership.ts'
import { removalRoutes } from '../routes/removals.ts'
import { nodeRoutes } from '../routes/node.ts'
import { storeRoutes } from '../routes/store.ts'
import { streamRoutes } from '../routes/streams.ts'
import { pointInTimeViewRoutes } from '../routes/views.ts'
import { WRITE_ROUTE, writeRoute } from '../routes/write.ts'
import { abortWhenStalled } from './request-body.ts'
import { installSchemaSupport } from '../schemas/openapi.ts'
import { listenOnSocket } from '../../listeners/socket-file.ts'
import { mapsMatching, worstSyncStateOf } from './many-maps.ts'
import { createWaitForOpenMapsHook } from './map-choice.ts'
import type { MapOpening } from './map-choice.ts'
import { sendNoRouteError, refuseMalformed } from './no-route.ts'
import { requireRows } from './route-rows.ts'
import { installSessions } from './sessions.ts'
import { parseJson as parseJsonText } from '../format/json-fault.ts'

type Hook = (request: FastifyRequest, reply: FastifyReply, done: (error?: Error) => void) => void

export interface ApiOptions {
  daemon: Daemon
  isReadOnly?: boolean
  /** The map of requests that name none. If absent, `default`. */
  mapName?: string
  /** Whether it serves only that map, and no administration. */
  isConfined?: boolean
  /** What a TCP port does differently from a unix socket. */
  tcp?: {
    timeouts: Pick<ServerOptions, 'headersTimeout' | 'connectionsCheckingInterval'>
    tls: TlsOptions | undefined
    inputBytesMax: number
    /** Runs before a request is counted or routed to its handler. */
    admit: Hook
    /** Closes the connections that the HTTP server does not know. */
    onDrained: () => void
  }
  version: string
  log: Pick<Log, 'info' | 'warn' | 'error'>
  /** The daemon's budget for the memory of requests. Without it, only the fixed limits apply. */
  memory?: RequestMemoryBudget
  /** If absent, all maps are open. */
  opening?: MapOpening
  watchHeartbeatMs?: number
  bodyStallMs?: number
  snapshotReadTimeoutMs?: number
}

export interface ControlServerOptions extends ApiOptions {
  socketPath: string
  /** Permission bits of the socket file. If absent, 0600. */
  mode?: number
  /** Name or number of the socket file's group. */
  group?: string
  isExtra?: boolean
}

export interface ControlServer {
  /**
   * Ends every stream, answers the requests in progress, and removes the socket file. Clients stay connected while `isWriting`:
   * they could not know whether their writes were applied.
   */
  close(isWriting?: () => boolean): Promise<void>
}

/** Returns the step that opens the socket, which throws SOCKET_PATH_TOO_LONG, SOCKET_IN_USE, SOCKET_UNUSABLE. */
export async function prepareControlServer(options: ControlServerOptions) {
  const { socketPath, group, mode = 0o600, isExtra = false, log } = options
  const file = { socketPath, mode, isExtra, ...(group === undefined ? {} : { group }) }
  const server = await createApiServer(options)
  return async (): Promise<ControlServer> => {
    await listenOnSocket(server.listener, file)
    log.info({ socket: socketPath }, `${options.isReadOnly ? 'read-only' : 'control'} socket open`)
    return server
  }
}

/** It holds nothing until it listens. Close it only if it does: the file of its socket may be another daemon's. */
export async function createApiServer(
  options: ApiOptions,
): Promise<ControlServer & { listener: Server }> {
  const { daemon, mapName = DEFAULT_MAP, version, memory, tcp } = options
  const {
    watchHeartbeatMs = WATCH_HEARTBEAT_MS,
    snapshotReadTimeoutMs = SNAPSHOT_READ_TIMEOUT_MS,
  } = options
  const context = new ControlContext(
    { daemon, mapName, version, watchHeartbeatMs, snapshotReadTimeoutMs, log: options.log },
    memory,
    tcp?.inputBytesMax,
  )
  const app = createApp(context, options)
  const connections = new ConnectionDrain(app.server, version)
  await app.ready()
  const drain = () => connections.drain().then(tcp?.onDrained)
  let closed: Promise<void> | undefined
  return {
    listener: app.server,
    close: (isWriting) => (closed ??= close(app, context, drain, isWriting)),
  }
}

async function close(
  app: FastifyInstance,
  context: ControlContext,
  drain: () => Promise<void>,
  isWriting?: () => boolean,
): Promise<void> {
  context.closing = true
  const forceClose = setTimeout(() => {
    if (isWriting?.() === true) forceClose.refresh()
    else app.server.closeAllConnections()
  }, CLOSE_GRACE_MS)
  // Early enough for these writes to be answered before their connections are closed.
  const giveUp = setTimeout(() => context.peerWaits.giveUpConfirmations(), 0.75 * CLOSE_GRACE_MS)
  const drained = drain()
  context.endStreams()
  context.peerWaits.stop(stoppingError())
  await drained
  await app.close()
  clearTimeout(forceClose)
  clearTimeout(giveUp)
}

function createApp(
  context: ControlContext,
  { log, isReadOnly, isConfined, tcp, opening, bodyStallMs = BODY_STALL_MS }: ApiOptions,
): FastifyInstance {
  const http = { maxHeaderSize: HEADER_BYTES_MAX, ...tcp?.timeouts }
  // The routes use nothing in which an HTTPS server differs, so both have the type of an HTTP server.
  const tls: object = tcp?.tls === undefined ? {} : { https: { ...http, ...tcp.tls } }
  const app = fastify({
    rewriteUrl: rewriteKeyPath,
    bodyLimit: JSON_BODY_BYTES_MAX,
    exposeHeadRoutes: false,
    return503OnClosing: false,
    keepAliveTimeout: CONNECTION_IDLE_MS,
    http,
    ...tls,
    frameworkErrors: (error, _request, reply) => {
      void reply.header(VERSION_HEADER, context.version)
      sendError(reply, error)
    },
    clientErrorHandler: (error, socket) => refuseMalformed(context.version, error, socket),
  })
  app.server.maxConnections = CONNECTIONS_MAX
  app.removeAllContentTypeParsers()
  // Any content type is accepted: curl says that a body is a form unless it is told otherwise.
  app.addContentTypeParser('*', { parseAs: 'string' }, (_request, body, done) =>
    parseJson(String(body), done),
  )
  if (tcp !== undefined) {
    app.addHook('onRequest', (request, reply, done) =>
      tcp.admit(request, reply.header(VERSION_HEADER, context.version), done),
    )
  }
  app.addHook('onRequest', createAdmissionHook(context))
  const methodsByRoute = new Map<string, string[]>()
  app.addHook('onRoute', ({ url, method }) => {
    methodsByRoute.set(url, [...(methodsByRoute.get(url) ?? []), method].flat())
  })
  // Before the body is read: if no route accepts the request, mistakes in the body do not matter.
  app.addHook('onRequest', (request, reply, done) => {
    if (request.is404) return sendNoRouteError(methodsByRoute, request, reply)
    const refusal =
      (isConfined === true ? checkMapSocketAccess(request, context.mapName) : undefined) ??
      (isReadOnly === true ? checkReadOnlyAccess(request) : undefined)
    done(refusal)
  })
  if (opening !== undefined)
    app.addHook('onRequest', createWaitForOpenMapsHook(opening, context.mapName))
  app.addHook('onRequest', (request, reply, done) => {
    // A program may keep its stream of writes open, and write occasionally.
    if (request.routeOptions.url !== WRITE_ROUTE) abortWhenStalled(request, reply, bodyStallMs)
    done()
  })
  app.setNotFoundHandler((request, reply) => sendNoRouteError(methodsByRoute, request, reply))
  app.setErrorHandler((error, request, reply) => {
    // Fastify closes the connection after a bad body. If the caller is still sending, Node then drops the answer before it
    // was read. If the connection stays open, Node skips the rest of the body instead.
    reply.removeHeader('connection')
    if (context.closing && request.raw.complete) void reply.header('connection', 'close')
    const { status } = sendError(
      reply,
      translateValidationError(error, request) ?? translateBodyTooLarge(error, request),
    )
    // A client may leave before the first line of a stream.
    const hasLeft = (error as { code?: string }).code === 'ERR_STREAM_PREMATURE_CLOSE'
    if (status >= 500 && !(error instanceof HearsayError) && !hasLeft)
      log.error({ err: error }, 'control request failed')
  })
  registerRoutes(app, context)
  return app
}

/** The groups of routes whose responses say how complete their map is, and carry a session. */
const MAP_ROUTES = [
  keyReadRoute,
  manyKeysRoute,
  keyWriteRoutes,
  streamRoutes,
  pointInTimeViewRoutes,
  storeRoutes,
  writeRoute,
  batchRoute,
  appendRoute,
]

function registerRoutes(app: FastifyInstance, context: ControlContext): void {
  const { daemon } = context
  const openapi = installSchemaSupport(app, context.version)
  // Routes are registered in their own scopes, after the hook of the description, and with their own body parsers.
  app.register((scope, _options, done) => {
    requireRows(scope, { hasSessions: false })
    nodeRoutes(scope, context)
    membershipRoutes(scope, context)
    removalRoutes(scope, context)
    convergedRoutes(scope, context)
    scope.get('/v1/openapi.json', { schema: { hide: true } }, openapi)
    done()
  })
  for (const routes of MAP_ROUTES) {
    app.register((scope, _options, done) => {
      // The first hook, so that errors have the header as well.
      scope.addHook('onRequest', (request, reply, next) => {
        const pattern = context.mapPatternOf(request)
        const map =
          pattern === undefined
            ? context.mapOf(request)
            : worstSyncStateOf(mapsMatching(daemon, pattern).map((name) => daemon.map(name)))
        void reply.headers(buildReplicaStateHeaders(map))
        next()
      })
      installSessions(scope, context)
      requireRows(scope, { hasSessions: true })
      routes(scope, context)
      done()
    })
  }
}

/** Counts the requests in progress, and refuses new ones beyond the limit or while the server closes. */
function createAdmissionHook(context: ControlContext): Hook {
  let inFlight = 0
  return (request, reply, done) => {
    void reply.header(VERSION_HEADER, context.version)
    if (context.daemon.membership.roster?.wasRemoved === true)
      void reply.header(WARNING_HEADER, 'REMOVED_FROM_FLEET')
    // Every body is accepted, whatever its content type; the framework would refuse types that it does not know.
    if (request.headers['content-type'] !== undefined) request.raw.headers['content-type'] = BYTES
    inFlight += 1
    onRequestEnd(reply, () => (inFlight -= 1))
    // By the next turn a small body has been read, so that the refusal can close the connection.
    if (context.closing) return void setImmediate(done, stoppingError())
    if (inFlight <= REQUESTS_MAX) return done()
    const overloaded = overloadedError(`${REQUESTS_MAX} requests are in flight`)
    done(context.peerWaits.evictOldest(overloaded) ? undefined : overloaded)
  }
}

function parseJson(text: string, done: (error: Error | null, body?: unknown) => void): void {
  if (text === '') return done(null, null)
  try {
    done(null, parseJsonText(text))
  } catch (error) {
    done(error as HearsayError)
  }
}

function sendError(reply: FastifyReply, error: unknown): { status: number } {
  const { status, body } = toHttpError(error)
  void reply.code(status).type('application/json; charset=utf-8').send(body)
  return { status }
}

function translateBodyTooLarge(error: unknown, request: FastifyRequest): unknown {
  if ((error as { code?: string }).code !== 'FST_ERR_CTP_BODY_TOO_LARGE') return error
  if (request.routeOptions.url === BATCH_ROUTE) {
    const message = `the batch is larger than ${LINE_BYTES_MAX} bytes: send several smaller ones, or use POST /v1/write`
    return Object.assign(error as Error, { message })
  }
  if (request.routeOptions.url !== KEY_ROUTE) return error
  return new HearsayError('VALUE_TOO_LARGE', `the value is larger than ${VALUE_BYTES_MAX} bytes`, {
    cause: error,
  })
}
