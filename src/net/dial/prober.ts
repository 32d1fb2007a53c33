/**
 * Sends *probes*: TCP connects that test whether an address, or the proxy before it, is reachable, and that are reset
 * at once. `policy/paths.ts` says when.
 */
import { connect, isIP } from 'node:net'
import type { Socket } from 'node:net'
import { errorCodeOf } from '../../store/durable-files.ts'
import { parseAddress } from '../address/addresses.ts'
import { isRefusal } from '../connect/connect-errors.ts'
import { resolveHosts } from '../connect/happy-eyeballs.ts'
import type { KnownNames } from '../connect/known-names.ts'
import { timeoutSignal } from '../deadlines.ts'
import type { Probe, ProbeResult } from '../policy/paths.ts'
import { hostOf, portOf, proxyFor } from '../websocket/proxy.ts'

/** This bound exceeds the number of peers in a full address book. */
const ENDPOINTS_MAX = 2_048
/** The pause between two lookups of a name that has never led to a link: after a failure, and after a success. */
const LOOKUP_RETRY_MS = 5_000
const LOOKUP_FRESH_MS = 60_000
/**
 * The probes of an address reuse their source ports, because a NAT keeps an entry for each port for minutes. They take
 * new ones after this time, in case such an entry leads to an uplink that has failed.
 */
const SOURCE_PORT_MS = 120_000
/**
 * A firewall such as pf drops a SYN that reuses the ports of an unanswered one. So this often, one probe of the daemon
 * takes a new port early. That keeps about 30 entries in a NAT, however many addresses are probed.
 */
const NEW_PORT_EVERY_MS = 3_750
/** The addresses that were probed within this time take turns for those ports. */
const ACTIVE_MS = 2_000

type Names = Pick<KnownNames, 'resolve' | 'onLinked'>

interface SourcePort {
  /** Absent until the kernel has chosen one. */
  port?: number | undefined
  /** The port is reused until this monotonic time. */
  usedUntil: number
}

interface Endpoint {
  /** The IP addresses to which the endpoint's host name resolves. */
  hosts: Promise<string[]>
  port: number
  /**
   * The monotonic time until which `hosts` needs no new lookup. It is infinite during a lookup, and for a known IP
   * address.
   */
  freshUntil: number
  /** The next probe goes to the host at this index, modulo their number. */
  turn: number
  /** The source ports that no probe is using. Probes of one address overlap, so it needs several. */
  freePorts: SourcePort[]
  /** Whether it has carried a link. Many other addresses are private to a site, and never answer. */
  hasLinked: boolean
  /** The monotonic times of its latest probe, and of its latest turn for a new port. */
  probedAt: number
  renewedAt: number
}

export class Prober {
  readonly #endpoints = new Map<string, Endpoint>()
  readonly #closing: AbortSignal
  readonly #names: Names
  /** Monotonic time from which the next probe may take a new port early. */
  #newPortAt = -Infinity

  constructor(closing: AbortSignal, names: Names) {
    this.#closing = closing
    this.#names = names
  }

  /**
   * Directs later probes to the IP address of this socket. They then need no DNS, which usually fails in an outage too.
   */
  remember(address: string, { remoteAddress: host, remotePort: port }: Socket): void {
    if (host === undefined || port === undefined) return
    this.#store(address, { ...endpointAt(host, port), hasLinked: true })
    this.#names.onLinked(firstHopOf(address).host, host)
  }

  /** Sends one probe. It never rejects: an error counts as silence. */
  async probe({ address, beganAt, timeoutMs }: Probe): Promise<ProbeResult> {
    try {
      const endpoint = this.#endpointOf(address)
      const hosts = await endpoint.hosts
      // Some addresses of a name may not be reachable from here, so they take turns until one answers.
      const host = hosts[endpoint.turn % hosts.length]
      // A probe that has timed out during the lookup is dropped. Otherwise all that waited for it would be sent at
      // once.
      const isLate = performance.now() - beganAt > timeoutMs
      if (host === undefined || isLate || this.#closing.aborted) return 'silent'
      const source = this.#takeSourcePort(endpoint)
      const turn = endpoint.turn++
      const result = await connectAndReset(host, endpoint.port, source, timeoutMs, this.#closing)
      if (result !== 'silent') endpoint.turn = turn
      // The port of an accepted connection is not reused, because the peer may still have state for that connection.
      if (result !== 'answered') endpoint.freePorts.push(source)
      return result
    } catch {
      // A malformed proxy setting throws here. The dial reports that error, so the probe need not.
      return 'silent'
    }
  }

  #takeSourcePort(endpoint: Endpoint): SourcePort {
    const now = (endpoint.probedAt = performance.now())
    const free = endpoint.freePorts.pop()
    if (now >= this.#newPortAt && this.#isNextForNewPort(endpoint, now)) {
      this.#newPortAt = now + NEW_PORT_EVERY_MS
      endpoint.renewedAt = now
    } else if (free?.port !== undefined && now < free.usedUntil) return free
    return { usedUntil: now + SOURCE_PORT_MS }
  }

  #isNextForNewPort({ hasLinked, renewedAt }: Endpoint, now: number): boolean {
    const precedes = (other: Endpoint): boolean =>
      other.hasLinked === hasLinked ? other.renewedAt < renewedAt : other.hasLinked
    return ![...this.#endpoints.values()].some(
      (other) => now - other.probedAt < ACTIVE_MS && precedes(other),
    )
  }

  #endpointOf(address: string): Endpoint {
    const known = this.#endpoints.get(address)
    if (known !== undefined && performance.now() < known.freshUntil) return known
    const { host, port } = firstHopOf(address)
    const endpoint = known ?? endpointAt(host, port)
    if (isIP(host) === 0) {
      endpoint.freshUntil = Infinity
      endpoint.hosts = resolveHosts(`/dns/${host}`, this.#names.resolve).catch(() => [])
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

function endpointAt(host: string, port: number): Endpoint {
  const unused = { turn: 0, hasLinked: false, probedAt: -Infinity, renewedAt: -Infinity }
  return { hosts: Promise.resolve([host]), port, freshUntil: Infinity, freePorts: [], ...unused }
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
  source: SourcePort,
  timeoutMs: number,
  closing: AbortSignal,
): Promise<ProbeResult> {
  return new Promise((resolve) => {
    const localPort = source.port
    const socket = connect({ host, port, localPort })
    // Node connects in the next tick, and a socket that has failed no longer tells its port.
    process.nextTick(() => (source.port = socket.localPort ?? source.port))
    const { signal, clear } = timeoutSignal(timeoutMs, closing)
    const end = (result: ProbeResult | Promise<ProbeResult>): void => {
      clear()
      // A reset leaves no socket in TIME_WAIT, and no request in the log of a web server.
      if (result === 'answered') socket.resetAndDestroy()
      else socket.destroy()
      resolve(result)
    }
    socket.on('connect', () => end('answered'))
    socket.on('error', (error) => {
      const isTaken = ['EADDRINUSE', 'EADDRNOTAVAIL'].includes(errorCodeOf(error) ?? '')
      if (!isTaken || localPort === undefined) return end(isRefusal(error) ? 'refused' : 'silent')
      // Another socket has taken the port between two probes. Nothing was sent, so this is no silence.
      source.port = undefined
      end(connectAndReset(host, port, source, timeoutMs, closing))
    })
    // Timers run before sockets are read, so a busy process may not have seen the answer yet.
    signal.addEventListener('abort', () => setImmediate(end, 'silent'))
  })
}
