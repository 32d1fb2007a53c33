/**
 * The configured addresses, and what they stand for now.
 *
 * A DNS name without a peer id stands for a daemon at each of its addresses, as the name of a headless service does. It is
 * resolved again for as long as the transport runs: with backoff, and soon after one of its daemons was lost. The
 * dial loop treats each address like a configured one. The name of a WebSocket stays a name: TLS and proxies need it.
 */
import { isIPv6 } from 'node:net'
import { multiaddr } from '@multiformats/multiaddr'
import { parseAddress } from '../address/addresses.ts'
import { classifyDialError } from '../connect/connect-errors.ts'
import type { Failure } from './dial-failures.ts'
import type { Log } from '../../log.ts'
import { resolveName } from '../connect/lookup.ts'
import type { Resolve } from '../connect/lookup.ts'
import type { BackoffTuning } from '../policy/targets.ts'
import type { PeerId } from '../transport.ts'
import { backoffMs } from '../../core/base/backoff.ts'

/** At most this many addresses of one DNS name are used. */
const ADDRESSES_MAX = 1024
/** While `isUrgent` holds, as when a new fleet is forming, DNS names are resolved at least this often. */
const URGENT_MS = 2_000

export interface Endpoint {
  /** The address as the settings give it. */
  configured: string
  /** One address that `configured` stands for; the same text if that is no name, or does not resolve. */
  address: string
  /** Whether the address leads to this process. */
  isOwn: boolean
  /** The peer that answered the last dial, or in `failure` why none did. Both are absent before the first dial. */
  peer?: PeerId
  failure?: Failure
}

export interface BootstrapHost {
  /** The addresses to dial have changed. */
  listed(addresses: string[]): void
  isOwn(address: string): boolean
  isUrgent(): boolean
  tuning: BackoffTuning
  log: Log
}

interface Source {
  configured: string
  isName: boolean
  /**
   * The addresses are undefined until the first lookup of a name has ended. A failed lookup keeps the previous ones.
   */
  addresses: string[] | undefined
  /** Why the last lookup failed. */
  failure?: Failure | undefined
  lookups: number
  /** The timer of the next lookup. It is undefined while a lookup runs. */
  timer?: NodeJS.Timeout | undefined
}

export class Bootstrap {
  readonly #host: BootstrapHost
  readonly #resolve: Resolve
  readonly #sources: Source[]
  readonly #results = new Map<string, Pick<Endpoint, 'peer' | 'failure'>>()
  #isRunning = false

  constructor(configured: readonly string[], host: BootstrapHost, resolve = resolveName) {
    this.#host = host
    this.#resolve = resolve
    this.#sources = [...new Set(configured)].map((address) => {
      const { peer, url } = parseAddress(address)
      const isName = address.startsWith('/dns') && peer === undefined && url === undefined
      return { configured: address, isName, addresses: isName ? undefined : [address], lookups: 0 }
    })
  }

  start(): void {
    this.#isRunning = true
    for (const source of this.#sources) if (source.isName) void this.#lookUp(source)
  }

  stop(): void {
    this.#isRunning = false
    for (const { timer } of this.#sources) clearTimeout(timer)
  }

  addresses(): string[] {
    return this.#sources.flatMap(({ addresses = [] }) => addresses)
  }

  /**
   * Returns the addresses that a configured address resolves to. The result is undefined if it is not configured, or if
   * its first lookup has not ended.
   */
  addressesOf(configured: string): string[] | undefined {
    return this.#sources.find((source) => source.configured === configured)?.addresses
  }

  endpoints(): Endpoint[] {
    return this.#sources.flatMap((source) => this.#endpointsOf(source))
  }

  #endpointsOf({ configured, addresses, failure }: Source): Endpoint[] {
    const known = (addresses ?? []).map((address) => ({
      configured,
      address,
      isOwn: this.#host.isOwn(address),
      ...this.#results.get(address),
    }))
    const name = { configured, address: configured, isOwn: false }
    if (failure !== undefined) return [...known, { ...name, failure }]
    return addresses === undefined ? [name] : known
  }

  /**
   * Returns a failure for each DNS name at which no daemon answers. One dead address among others does not count,
   * because names also list pods that are starting.
   */
  dnsNameFailures(): Failure[] {
    return this.#sources.flatMap((source) => {
      const failures = this.#endpointsOf(source).flatMap((one) => (one.isOwn ? [] : [one.failure]))
      if (!source.isName || failures.includes(undefined)) return []
      // Any other failure is reported in preference to "unreachable", because it tells the operator more.
      const failure = failures.find((one) => one?.kind !== 'unreachable') ?? failures.at(-1)
      return failure === undefined ? [] : [{ ...failure, address: source.configured }]
    })
  }

  recordSuccess(address: string, peer: PeerId): void {
    if (this.addresses().includes(address)) this.#results.set(address, { peer })
  }

  recordFailure(address: string, error: unknown): void {
    if (this.addresses().includes(address))
      this.#results.set(address, { failure: timestampedFailure(error) })
  }

  /** Resolves the DNS name of a lost peer again soon, because its replacement may have another address. */
  linkDown(peer: PeerId): void {
    for (const source of this.#sources) {
      if (source.timer === undefined) continue
      if (!this.#endpointsOf(source).some((one) => one.peer === peer)) continue
      source.lookups = 0
      this.#lookUpLater(source)
    }
  }

  /** On another network a name may resolve, or resolve to other addresses. */
  onNetworkChanged(): void {
    for (const source of this.#sources) {
      source.lookups = 0
      if (source.timer === undefined) continue
      clearTimeout(source.timer)
      void this.#lookUp(source)
    }
  }

  async #lookUp(source: Source): Promise<void> {
    const { configured } = source
    source.timer = undefined
    try {
      source.addresses = await resolveDnsAddress(configured, this.#resolve)
      source.failure = undefined
    } catch (error) {
      const isFirst = source.failure === undefined
      source.addresses ??= []
      source.failure = timestampedFailure(error)
      const fields = { address: configured, reason: source.failure.reason }
      if (isFirst) this.#host.log.warn(fields, 'bootstrap peer not reached; retrying')
    }
    if (!this.#isRunning) return
    const listed = new Set(this.addresses())
    for (const address of this.#results.keys())
      if (!listed.has(address)) this.#results.delete(address)
    this.#host.listed([...listed])
    this.#lookUpLater(source)
  }

  #lookUpLater(source: Source): void {
    const { dialBackoffMinMs, dialBackoffMaxMs } = this.#host.tuning
    const mostMs = Math.min(dialBackoffMaxMs, this.#host.isUrgent() ? URGENT_MS : Infinity)
    const pauseMs = backoffMs(dialBackoffMinMs, source.lookups++, mostMs)
    clearTimeout(source.timer)
    source.timer = setTimeout(() => void this.#lookUp(source), pauseMs)
  }
}

/** Resolves a name to multiaddrs. `/dns4` and `/dns6` take the other family only if the name has none of their own. */
async function resolveDnsAddress(configured: string, resolve: Resolve): Promise<string[]> {
  const [, protocol = '', name = '', ...port] = configured.split('/')
  const found = await resolve(name)
  const preferred = found.filter(({ family }) => protocol === `dns${family}`)
  const addresses = (preferred.length > 0 ? preferred : found).map(({ address }) => {
    const [host = ''] = address.split('%')
    return String(multiaddr(`/${isIPv6(host) ? 'ip6' : 'ip4'}/${host}/${port.join('/')}`))
  })
  return [...new Set(addresses)].slice(0, ADDRESSES_MAX)
}

function timestampedFailure(error: unknown): Failure {
  return { ...classifyDialError(error), at: Date.now(), mono: performance.now() }
}
