/**
 * Why peers are not linked: the last failure of each peer, or of each configured address whose peer is unknown.
 *
 * This is for diagnostics and for the list of members. The dialler itself decides whom it dials next.
 */
import { parseAddress } from '../address/addresses.ts'
import { classifyDialError, HANDSHAKE_STALLED } from '../connect/connect-errors.ts'
import type { FailureCause, FailureKind } from '../connect/connect-errors.ts'
import type { PeerId } from '../transport.ts'

/** Why there is no link: a dial or the hello after it failed, or one of the two daemons had enough links. */
export interface Failure extends Omit<FailureCause, 'kind'> {
  /** The peer that was there, or should have been; absent if only the address is known. */
  peer?: PeerId
  /** The address as it was dialled; absent if the peer connected to this daemon. */
  address?: string
  kind: FailureKind | 'pruned'
  /** Wall clock, milliseconds. */
  at: number
  /** The same moment by the monotonic clock. */
  mono: number
}

/** Failures that are kept: more than an address book has peers. The oldest are forgotten first. */
const FAILURES_MAX = 2048

export class DialFailures {
  readonly #failures = new Map<string, Failure>()
  /** The peer that answered at an address without a peer id. */
  readonly #peerByAddress = new Map<string, PeerId>()
  /** Peers, and addresses as they were given, of which a dial has finished. */
  readonly #tried = new Set<string>()
  readonly #configured: ReadonlySet<string>
  readonly #isKnown: (peer: PeerId) => boolean

  /** @param isKnown whether a peer is in the address book */
  constructor(configured: readonly string[], isKnown: (peer: PeerId) => boolean) {
    this.#configured = new Set(configured)
    this.#isKnown = isKnown
  }

  /**
   * Records that no address of a peer led to a link. The failure is not listed if the peer is neither configured nor in
   * the address book, as after a manual dial.
   */
  recordFailure(addresses: readonly string[], error: unknown): void {
    const [address] = addresses
    if (address === undefined) return
    this.#markTried(addresses)
    const peer = parseAddress(address).peer ?? this.#peerByAddress.get(address)
    const isKnown = peer !== undefined && this.#isKnown(peer)
    if (!isKnown && !this.#configured.has(address)) return
    this.#record(peer ?? address, {
      ...(peer === undefined ? {} : { peer }),
      address,
      ...classifyDialError(error),
    })
  }

  /**
   * Awaits a step of a handshake with a peer that has proved its identity. A refusal comes at once, so a failure after
   * `stallMs` is recorded as a stalled handshake, even if the peer has given up first and closed the connection.
   */
  async detectHandshakeStall(
    peer: PeerId,
    handshakeStep: Promise<void>,
    stallMs: number,
  ): Promise<void> {
    const beganAt = performance.now()
    try {
      await handshakeStep
    } catch (cause) {
      if (performance.now() - beganAt < stallMs) throw cause
      const error = new Error(HANDSHAKE_STALLED, { cause })
      this.#record(peer, { peer, ...classifyDialError(error) })
      throw error
    }
  }

  /** A link was ended because one side refuses the other. */
  recordRefusal(peer: PeerId, reason: string): void {
    this.#record(peer, { peer, kind: 'refused', reason })
  }

  /** The link was closed, or will be, because one side has too many. Both daemons are healthy. */
  recordSurplusLinkClosed(peer: PeerId): void {
    this.#record(peer, { peer, kind: 'pruned', reason: 'there are enough links' })
  }

  /** One of these addresses led to a link. */
  recordSuccess(addresses: readonly string[], peer: PeerId): void {
    this.#markTried(addresses)
    this.#tried.add(peer)
    this.#failures.delete(peer)
    for (const address of addresses) {
      if (parseAddress(address).peer !== undefined) continue
      this.#failures.delete(address)
      this.#peerByAddress.set(address, peer)
    }
  }

  /** Whether the address, or the peer that it names, was dialled since the start, with any result, or connected by itself. */
  wasTried(address: string): boolean {
    return this.#tried.has(address) || this.#tried.has(parseAddress(address).peer ?? '')
  }

  #markTried(addresses: readonly string[]): void {
    if (this.#tried.size >= FAILURES_MAX) this.#tried.clear()
    for (const address of addresses) {
      const { peer } = parseAddress(address)
      this.#tried.add(address).add(peer ?? address)
    }
  }

  /** Forgets a peer, so that another one may use its addresses. */
  forget(peer: PeerId): void {
    this.#failures.delete(peer)
    for (const [address, one] of this.#peerByAddress)
      if (one === peer) this.#peerByAddress.delete(address)
  }

  failures(): Failure[] {
    return [...this.#failures.values()]
  }

  #record(key: string, failure: Omit<Failure, 'at' | 'mono'>): void {
    this.#failures.delete(key)
    this.#failures.set(key, { ...failure, at: Date.now(), mono: performance.now() })
    if (this.#failures.size <= FAILURES_MAX) return
    const oldest = this.#failures.keys().next()
    if (oldest.done !== true) this.#failures.delete(oldest.value)
  }
}
