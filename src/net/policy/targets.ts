/** What `DialPolicy` needs to know of the peers that a daemon wants links with. A *probe* is a bare TCP connect. */
import type { PeerId } from '../transport.ts'

/** If a link lasted this long, the next backoff begins from the shortest wait. */
export const LINK_STABLE_MS = 10_000

/**
 * For this time after a stable link has ended, failed dials are not logged as warnings, because the peer may be
 * restarting, or a new address may still lack its route.
 */
export const BLIP_MS = 10_000

export interface BackoffTuning {
  /** Backoff after the first failure; doubles with each. */
  dialBackoffMinMs: number
  dialBackoffMaxMs: number
}

/** The policy has no clock, timer or randomness of its own. */
export interface Environment {
  /** Monotonic milliseconds: if the wall clock is set back, dialling must continue. */
  now: () => number
  random: () => number
}

export interface DialFailure {
  /** The reason is text for logs and diagnostics. */
  reason: string
  /** The peers that answered in place of the one that was dialled. */
  otherPeers: PeerId[]
}

/** The peer whose link is up, or why there is none. */
export type DialOutcome = { peer: PeerId } | DialFailure | 'cancelled'

export function isFailure(outcome: DialOutcome): outcome is DialFailure {
  return outcome !== 'cancelled' && 'reason' in outcome
}

/**
 * What has happened at one address of a dial. `silent`, `refused` or `accepted` ends the connect to each of its IP addresses.
 * `handshake`: Noise has begun, which follows TLS and HTTP on a WebSocket. `failed`: the address is given up.
 */
export type DialStep = 'silent' | 'refused' | 'accepted' | 'handshake' | 'failed'

export interface Dial {
  /** All these addresses belong to one peer. */
  readonly addresses: string[]
  /** The policy calls this once, when the dial has succeeded, failed or been cancelled. */
  onEnd: (outcome: DialOutcome) => void
}

/** A peer that the daemon wants a link with and has no working link to. Its address may be probed. */
export interface MissingPeer {
  peer: PeerId | undefined
  /**
   * The address to probe, without a peer id. The policy prefers the address of the peer's last link, if there was one.
   */
  address: string
  /** Whether `address` is configured or has worked before, and is not merely the first of a list. */
  isPreferred: boolean
  /** Returns all known addresses of the peer. */
  addresses(): string[]
  /** Whether the peer had a link with this daemon, and is not reachable through other members. */
  isNeeded: boolean
  /** Returns the running dial that `dialNow` would replace. */
  dialInProgress(): Dial | undefined
  /** Begins a dial without waiting for the peer's backoff. `address` is the one that is expected to answer. */
  dialNow(address: string, resetsBackoff: boolean): Dial
}

/** When a dial to these addresses may begin. */
export type DialDueAt = (addresses: readonly string[]) => number

/** `isCutOff` says that the daemon has no link that works. */
export interface Targets {
  /** Begins the dials that are due, about `most` of them. `nextAt`: when to ask again. */
  takeDueDials(
    most: number,
    dueAtOf: DialDueAt,
    isCutOff: boolean,
  ): { dials: Dial[]; nextAt: number }
  missingPeers(isCutOff: boolean): MissingPeer[]
  /** While its unresponsive link awaits a replacement, a peer is missing and is dialled like one without a link. */
  setReplacing(peer: PeerId, isReplacing: boolean): void
}

/**
 * Returns the address without its peer id, which identifies a *path*. A multiaddr parser would be too slow for a
 * thousand peers in each step.
 */
export function pathOf(address: string): string {
  return address.split('/p2p/', 1)[0]!
}

/** The backoff doubles with each failure. Jitter shortens it by up to half. */
export function backoffMs(tuning: BackoffTuning, failures: number, random: () => number): number {
  const { dialBackoffMinMs, dialBackoffMaxMs } = tuning
  const ceiling = Math.min(dialBackoffMaxMs, dialBackoffMinMs * 2 ** Math.max(0, failures - 1))
  return ceiling * (0.5 + random() / 2)
}
