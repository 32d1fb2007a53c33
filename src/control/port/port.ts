/**
 * The HTTP API on a TCP port, for other machines and containers. It has the routes of the control socket, behind `guard.ts`.
 *
 * Its clients cannot lock out the unix sockets or the peers: the port has its own slots for connections, requests and input, and
 * only a share of the file descriptors, the watchers and the request memory.
 */
import { RequestMemoryBudget } from '../../core/memory/request-memory.ts'
import type { Server } from 'node:http'
import type { Server as TlsServer } from 'node:tls'
import type { HttpStatus } from '../../api/status.ts'
import type { DaemonConfig } from '../../config/config.ts'
import { HearsayError } from '../../errors.ts'
import { listenOnPort, parseTcpAddress } from '../../listeners/tcp.ts'
import type { TcpAddress } from '../../listeners/tcp.ts'
import { loadCertificate } from '../../listeners/tls.ts'
import type { Log } from '../../log.ts'
import { createApiServer } from '../server/server.ts'
import type { ApiOptions, ControlServer } from '../server/server.ts'
import { Connections } from './connections.ts'
import { setCorsHeadersIfAllowed } from './cors.ts'
import { HttpRequestGuard } from './guard.ts'
import { capConnectionsByFileLimit, PORT_LIMITS } from './limits.ts'
import type { PortLimits } from './limits.ts'
import { Tokens } from './tokens.ts'

type Settings = NonNullable<DaemonConfig['http']>

export interface HttpPortOptions extends Omit<ApiOptions, 'tcp' | 'isReadOnly'> {
  http: Settings
  /** The daemon's `limits.watchersMax`. */
  watchersMax: number
  log: Pick<Log, 'info' | 'warn' | 'error'>
  limits?: Partial<PortLimits>
}

export interface HttpPort extends ControlServer {
  status(): HttpStatus
}

/** Throws BAD_CONFIG, LISTEN_FAILED. */
export async function startHttpPort(options: HttpPortOptions): Promise<HttpPort> {
  const { http, log, memory } = options
  const { allowOrigins: origins = [] } = http
  const limits = { ...PORT_LIMITS, ...options.limits }
  limits.connectionsMax = capConnectionsByFileLimit(limits.connectionsMax)
  const certificate = loadCertificate('http', http, log)
  const tcp = parseListenAddress(http, certificate !== undefined)
  const connections = new Connections(limits)
  // A request with a new token can cause the reload. Its connection stays, because by then it has that token.
  const tokens: Tokens = new Tokens(http.tokens ?? [], log, () =>
    setImmediate(() => connections.closeRevoked((grant) => tokens.isValid(grant))),
  )
  const watchesMax = Math.floor(options.watchersMax / 2)
  const guard = new HttpRequestGuard({ tokens, connections, limits, origins, watchesMax, log })
  const api: ApiOptions = {
    ...options,
    // Half, so that the unix sockets always have the rest.
    memory: new RequestMemoryBudget(memory),
    tcp: {
      timeouts: { headersTimeout: limits.headersMs, connectionsCheckingInterval: limits.checkMs },
      tls: certificate?.options,
      inputBytesMax: limits.inputBytesMax,
      admit: (request, reply, done) => guard.admit(request, reply, done),
      onDrained: () => connections.stopAccepting(),
    },
  }
  const server = await createApiServer(api)
  certificate?.attachTo(server.listener as unknown as TlsServer)
  installConnectionHandlers(server.listener, connections, origins)
  const port = await listenOnPort(server.listener, tcp)
  const checks = setInterval(() => {
    tokens.reload()
    connections.closeOverdue()
  }, limits.checkMs)
  const host = tcp.host.includes(':') ? `[${tcp.host}]` : tcp.host
  const url = `${certificate === undefined ? 'http' : 'https'}://${host}:${port}`
  log.info({ url, tokens: tokens.count }, 'open for HTTP clients')
  return {
    status: () => ({
      url,
      tokens: tokens.count,
      tokenFileErrors: tokens.fileErrors,
      ...(certificate && { certificateExpiresAt: certificate.expiresAt() }),
      clients: connections.size,
      ...connections.counts,
      unauthorized: guard.unauthorized,
    }),
    async close(isWriting) {
      await server.close(isWriting)
      clearInterval(checks)
    },
  }
}

function installConnectionHandlers(
  server: Server,
  connections: Connections,
  origins: readonly string[],
): void {
  // Node's limit would refuse the newest connection, which may be the one with a token.
  server.maxConnections = Infinity
  server.on('connection', (socket) => connections.accept(socket))
  server.prependListener('request', (request, response) => {
    connections.trackRequest(request, response)
    // Without it, a browser or a proxy could answer with an old value, or after its token was removed.
    response.setHeader('cache-control', 'no-store')
    setCorsHeadersIfAllowed(origins, request, response)
  })
  // Node would answer an unknown Expect header by itself, outside of every limit.
  server.on('checkExpectation', ({ socket }) => socket.destroy())
}

/** Throws BAD_CONFIG. */
function parseListenAddress(
  { listen, tokens = [], behindTlsProxy }: Settings,
  hasTls: boolean,
): TcpAddress {
  if (listen === undefined) throw badConfig('http.tokens needs http.listen, such as 127.0.0.1:7480')
  const tcp = parseTcpAddress('http.listen', listen)
  if (tokens.length === 0) {
    throw badConfig(
      'http.listen needs http.tokens, such as [{"file": "write.token", "access": "write"}]: every user of this machine can connect to a port',
    )
  }
  if (!tcp.isLoopback && !hasTls && behindTlsProxy !== true) {
    throw badConfig(
      `http.listen: ${listen} can be reached from other machines, and the network could read the tokens. Set http.tlsCertFile and http.tlsKeyFile, or http.behindTlsProxy if a proxy ends TLS`,
    )
  }
  return tcp
}

function badConfig(message: string): HearsayError {
  return new HearsayError('BAD_CONFIG', message)
}
