/** Sends probes: TCP connects to the first hop of an address, which are reset at once. `policy/paths.ts` says when. */
import { connect, isIP } from 'node:net'
import type { Socket } from 'node:net'
import { errorCodeOf } from '../../store/durable-files.ts'
import { parseAddress } from '../address/addresses.ts'
import { resolveHosts } from '../connect/happy-eyeballs.ts'
import { resolveName } from '../connect/lookup.ts'
import type { Resolve } from '../connect/lookup.ts'
import { timeoutSignal } from '../deadlines.ts'
import type { Probe, ProbeResult } from '../policy/paths.ts'
import { hostOf, portOf, proxyFor } from '../websocket/proxy.ts'

/** More than an address book has peers. */
const ENDPOINTS_MAX = 2_048
/** The pause between two lookups of a name that has never led to a link: after a failure, and after a success. */
const LOOKUP_RETRY_MS = 5_000
const LOOKUP_FRESH_MS = 60_000

interface Endpoint {
  /** IP addresses. */
  hosts: Promise<string[]>
  port: number
  /** Monotonic. Infinite during a lookup. */
  freshUntil: number
  probes: number
}

export class Prober {
  readonly #endpoints = new Map<string, Endpoint>()
  readonly #closing: AbortSignal
  readonly #resolve: Resolve

  constructor(closing: AbortSignal, resolve = resolveName) {
    this.#closing = closing
    this.#resolve = resolve
  }

  /** Later probes go where this socket went. So they need no DNS, which an outage takes away too. */
  remember(address: string, { remoteAddress: host, remotePort: port }: Socket): void {
    if (host === undefined || port === undefined) return
    this.#store(address, { hosts: Promise.resolve([host]), port, freshUntil: Infinity, probes: 0 })
  }

  /** Never rejects. */
  async probe({ address, beganAt, timeoutMs }: Probe): Promise<ProbeResult> {
    try {
      const endpoint = this.#endpointOf(address)
      const hosts = await endpoint.hosts
      // Some addresses of a name may not be reachable from here, so they take turns.
      const host = hosts[endpoint.probes++ % hosts.length]
      // Probes that have waited for a lookup must not all leave at once.
      const isLate = performance.now() - beganAt > timeoutMs
      if (host === undefined || isLate || this.#closing.aborted) return 'silent'
      return await connectAndReset(host, endpoint.port, timeoutMs, this.#closing)
    } catch {
      // The dial reports a malformed proxy.
      return 'silent'
    }
  }

  #endpointOf(address: string): Endpoint {
    const known = this.#endpoints.get(address)
    if (known !== undefined && performance.now() < known.freshUntil) return known
    const { host, port } = firstHopOf(address)
    const endpoint = { hosts: Promise.resolve([host]), port, freshUntil: Infinity, probes: 0 }
    if (isIP(host) === 0) {
      endpoint.hosts = resolveHosts(`/dns/${host}`, this.#resolve).catch(() => [])
      void endpoint.hosts.then(({ length }) => {
        endpoint.freshUntil = performance.now() + (length > 0 ? LOOKUP_FRESH_MS : LOOKUP_RETRY_MS)
      })
    }
    this.#store(address, endpoint)
    return endpoint
  }

  #store(address: string, endpoint: Endpoint): void {
    this.#endpoints.delete(address)
    this.#endpoints.set(address, endpoint)
    const [oldest = ''] = this.#endpoints.keys()
    if (this.#endpoints.size > ENDPOINTS_MAX) this.#endpoints.delete(oldest)
  }
}

function firstHopOf(address: string): { host: string; port: number } {
  const { url } = parseAddress(address)
  const hop = url && (proxyFor(url) ?? url)
  if (hop !== undefined) return { host: hostOf(hop), port: portOf(hop) }
  const [, , host = '', , port] = address.split('/')
  return { host, port: Number(port) }
}

function connectAndReset(
  host: string,
  port: number,
  timeoutMs: number,
  closing: AbortSignal,
): Promise<ProbeResult> {
  return new Promise((resolve) => {
    const socket = connect({ host, port })
    const { signal, clear } = timeoutSignal(timeoutMs, closing)
    const end = (result: ProbeResult): void => {
      clear()
      // A reset leaves no socket in TIME_WAIT, and no request in the log of a web server.
      if (result === 'answered') socket.resetAndDestroy()
      else socket.destroy()
      resolve(result)
    }
    socket.on('connect', () => end('answered'))
    socket.on('error', (error) => end(errorCodeOf(error) === 'ECONNREFUSED' ? 'refused' : 'silent'))
    // Timers run before sockets are read, so a busy process may not have seen the answer yet.
    signal.addEventListener('abort', () => setImmediate(end, 'silent'))
  })
}
