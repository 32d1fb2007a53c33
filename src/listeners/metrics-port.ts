/**
 * The TCP port for Prometheus and for probes. It has no password, so it is a server of its own with four fixed paths: no
 * request can reach a key or change anything. It stays open during the drain, when a failed liveness probe would lose writes.
 */
import { createServer } from 'node:http'
import type { IncomingMessage } from 'node:http'
import type { Completeness, Daemon } from '../api/daemon.ts'
import type { Log } from '../log.ts'
import { listenOnPort, parseTcpAddress } from './tcp.ts'

const CONNECTIONS_MAX = 256
/** A connection that is silent for this long, or whose request takes this long, is closed. */
const TIMEOUT_MS = 10_000
const TEXT = 'text/plain; charset=utf-8'
const METRICS = 'text/plain; version=0.0.4; charset=utf-8'

export interface MetricsPortOptions {
  address: string
  daemon: Pick<Daemon, 'metrics' | 'ailment'> & {
    wasRemoved?(): boolean
    /** Of the map that clients get. Undefined while the daemon does not hold it. */
    completeness(): Completeness | undefined
  }
  isStopping: () => boolean
  log: Pick<Log, 'info' | 'error'>
}

export interface MetricsPort {
  close(): Promise<void>
}

type Answer = [status: number, body: string, type?: string]

/** Throws BAD_CONFIG, LISTEN_FAILED. */
export async function startMetricsPort(options: MetricsPortOptions): Promise<MetricsPort> {
  const { address, log } = options
  const answer = createRequestHandler(options)
  const limits = { requestTimeout: TIMEOUT_MS, connectionsCheckingInterval: TIMEOUT_MS }
  const server = createServer(limits, (request, response) => {
    const send = ([status, body, type = TEXT]: Answer): void => {
      const headers = { 'content-type': type, 'content-length': Buffer.byteLength(body) }
      response.writeHead(status, { ...headers, allow: 'GET, HEAD' }).end(body)
    }
    answer(request).then(send, (error: unknown) => {
      if (options.isStopping()) return send([503, 'stopping\n'])
      log.error({ err: error }, 'a request for metrics failed')
      return send([500, 'failed: see the log of the daemon\n'])
    })
  })
  server.maxConnections = CONNECTIONS_MAX
  server.timeout = TIMEOUT_MS
  const port = await listenOnPort(server, parseTcpAddress('metrics.listen', address))
  log.info({ metricsPort: port }, 'open for metrics and probes')
  return {
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve())
        server.closeAllConnections()
      }),
  }
}

function createRequestHandler({
  daemon,
  isStopping,
}: MetricsPortOptions): (request: IncomingMessage) => Promise<Answer> {
  /** Scrapes at the same time share one rendering. */
  let rendering: Promise<string> | undefined
  return async ({ method, url = '' }) => {
    if (method !== 'GET' && method !== 'HEAD') return [405, 'only GET and HEAD\n']
    switch (url.split('?', 1)[0] ?? '') {
      case '/metrics':
        rendering ??= daemon.metrics().finally(() => (rendering = undefined))
        return [200, await rendering, METRICS]
      // An answer shows that the event loop turns, which is all that a restart would cure.
      case '/livez':
        return [200, 'ok\n']
      case '/healthz':
        return daemon.ailment() === undefined ? [200, 'ok\n'] : [503, 'the store is failing\n']
      case '/readyz': {
        if (isStopping()) return [503, 'stopping\n']
        if (daemon.wasRemoved?.() === true) return [503, 'removed from the fleet\n']
        const state = daemon.completeness()?.state
        if (state === undefined) return [503, 'the map of the setting socket.map is not held\n']
        return state === 'syncing' ? [503, 'syncing\n'] : [200, 'ready\n']
      }
      default:
        return [404, 'this port has only /metrics, /livez, /healthz and /readyz\n']
    }
  }
}
