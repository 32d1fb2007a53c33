/**
 * Tracks whether one link makes progress. It is *stalled* while no data streams in, and the answer to a ping is later
 * than a slow line explains.
 *
 * That alone is no reason to end it: its peer may be busy. `DialPolicy` replaces it only if its *path*, the route to
 * the peer's address, was down too, or if the machine has changed networks. A *probe*, a bare TCP connect, tests a
 * path.
 */
import type { PeerId } from '../transport.ts'

/** A link is pinged after this much silence following a write or steady traffic. TCP covers a shorter outage. */
export const SILENCE_MS = 1_250
/**
 * A *feed* is a series of messages that has lasted this long without a gap of `SILENCE_MS`. When it stops, the link is
 * pinged once.
 */
const FEED_MS = 5_000
/** An answer is overdue after this time and two round trips. */
const ANSWER_MS = 300
/**
 * Data counts as streaming in if about one full TCP segment has arrived between two samples. Fewer bytes prove little:
 * after an outage one direction can work while the other is in backoff.
 */
const STREAMING_BYTES = 1_000
/** A stream may pause for this long, which covers the gap between two full segments at 16 kbit/s. */
const STREAMING_PAUSE_MS = 1_000

/** A link at one moment. Times are monotonic. */
export interface LinkSample {
  peer: PeerId
  /** When the link came up. This distinguishes it from a later link with the same peer. */
  upAt: number
  /**
   * The address at which a probe or a dial reaches the peer, without a peer id. It is absent if this daemon cannot dial
   * the peer, or if the peer pays for its traffic or answers no pings. The policy then never pings or probes the link.
   */
  address: string | undefined
  /** The local IP address of the link's socket. */
  localAddress: string | undefined
  /** The bytes that the link's socket has read. */
  receivedBytes: number
  /** When a whole message last arrived. */
  receivedAt: number
  /** When a message of a feed last arrived. */
  fedAt: number
  roundTripMs: number
  /** Since when a ping has waited without any acknowledgement. */
  unansweredSince: number | undefined
  /**
   * The extra time that the ping gets: what a slow line needs for the bytes queued before it, plus the time invested in
   * an unfinished transfer, which a new link would repeat.
   */
  patienceMs: number
}

export function answerTimeoutMs(roundTripMs: number): number {
  return ANSWER_MS + 2 * roundTripMs
}

/**
 * Detects a feed from the arrival of each message. Samples of the link are too far apart to tell a feed from one
 * message in two seconds.
 */
export class Arrivals {
  receivedAt = -Infinity
  fedAt = -Infinity
  #silenceEndedAt = -Infinity

  record(now: number): void {
    if (now - this.receivedAt > SILENCE_MS) this.#silenceEndedAt = now
    if (now - this.#silenceEndedAt >= FEED_MS) this.fedAt = now
    this.receivedAt = now
  }
}

export class LinkWatch {
  sample: LinkSample
  /** The time of the first local write since the last message from the peer. */
  wroteAt: number | undefined
  /** The link's local IP address has disappeared, so nothing that is queued can arrive. */
  hasLostAddress = false
  /**
   * The link has lost its local address, and the machine has gained another one, so the lost one is unlikely to return.
   */
  hasMoved = false
  /** A new link with its peer is wanted. This one stays open until then, and may still recover. */
  isReplacing = false
  /** The addresses that the machine had when the link came up. */
  readonly firstAddresses: ReadonlySet<string>
  /** The time in suspend since the last answer. It shortens `patienceMs`, because queues have drained meanwhile. */
  sleptMs = 0
  /** What is known of the current stall. */
  stall:
    | {
        isProbed: boolean
        /** When to ask the kernel next whether it retransmits. */
        inspectAt: number
        wasDown: boolean
        /** When the link is replaced unless it has answered. It is Infinity until its path returns after being down. */
        replaceAt: number
      }
    | undefined
  /** The latest span in which data streamed in. */
  readonly #stream = { since: -Infinity, until: -Infinity }

  constructor(sample: LinkSample, addresses: ReadonlySet<string> = new Set()) {
    this.sample = sample
    this.firstAddresses = addresses
  }

  update(sample: LinkSample, writes: readonly number[], now: number): void {
    if (sample.receivedBytes - this.sample.receivedBytes >= STREAMING_BYTES) {
      if (now - this.#stream.until > STREAMING_PAUSE_MS) this.#stream.since = now
      this.#stream.until = now
    }
    if (sample.unansweredSince !== this.sample.unansweredSince) {
      this.stall = undefined
      if (this.sample.unansweredSince !== undefined) this.sleptMs = 0
    }
    this.sample = sample
    if (this.wroteAt !== undefined && sample.receivedAt >= this.wroteAt) this.wroteAt = undefined
    this.wroteAt ??= writes.find((at) => at > sample.receivedAt)
    if (now < this.stalledAt) return
    const inspectAt = now + answerTimeoutMs(sample.roundTripMs)
    this.stall ??= { isProbed: false, inspectAt, wasDown: false, replaceAt: Infinity }
  }

  /** Whether a new link with its peer is wanted now. */
  needsReplacement(now: number): boolean {
    if (this.hasMoved) return true
    if (this.stall === undefined) return false
    return this.isReplacing || now >= Math.max(this.stall.replaceAt, this.stalledAt)
  }

  /** A link is pinged only if its sample has an address, and no earlier ping is still unanswered. */
  get mayPing(): boolean {
    return this.sample.address !== undefined && this.sample.unansweredSince === undefined
  }

  /**
   * When the peer's feed counts as stopped. This daemon must notice that itself, because the peer may be unable to dial
   * it.
   */
  get feedStopsAt(): number {
    const stopsAt = this.sample.fedAt + SILENCE_MS
    return this.mayPing && this.sample.receivedAt < stopsAt ? stopsAt : Infinity
  }

  /** When the link counts as stalled, unless something arrives before. */
  get stalledAt(): number {
    const { address, unansweredSince = Infinity, roundTripMs, patienceMs } = this.sample
    if (address === undefined) return Infinity
    if (this.hasLostAddress) return unansweredSince
    const overdueAt =
      unansweredSince + answerTimeoutMs(roundTripMs) + Math.max(0, patienceMs - this.sleptMs)
    const { since, until } = this.#stream
    // A single burst gets only the short pause, because one also arrives when only the peer's direction has recovered.
    const pauseMs = until - since > ANSWER_MS ? STREAMING_PAUSE_MS : ANSWER_MS
    return Math.max(overdueAt, until + pauseMs)
  }
}
