/**
 * The failure detector of one link. It has two verdicts, as in SWIM.
 *
 * *Suspect*: while this daemon publishes, it pings every few seconds, and the answer is late. Gossip then goes around the
 * link. A wrong suspicion costs only some duplicates, so it may be quick.
 *
 * *Dead*: nothing at all has arrived for twice `pingAfterMs`, although the peer was pinged. Any frame or gossip counts
 * as a heartbeat, so a transfer of any length keeps its link.
 *
 * It also times every ping, for `policy/link-watch.ts`.
 */
import { setPauseAwareTimeout } from '../deadlines.ts'

/** Gossip goes around a broken path after twice this time at the latest. */
const SUSPECT_AFTER_MS = 3_000
/** One ping at most doubles the round trip and adds this, so that one stall of the peer hardly counts. */
const ROUND_TRIP_STEP_MS = 100
/** Assumed until the first ping is answered. */
const FIRST_ROUND_TRIP_MS = 3_000
/** A peer that asks for fewer pings than this, and than this daemon does, is on a metered link. */
const METERED_PING_AFTER_MS = 60_000

export interface DetectorHost {
  /** How long a slow line needs for what is sent and not confirmed. */
  drainMs(): number
  /** Sends a ping, and returns the position that its answer will acknowledge. */
  ping(): number
  suspect(isSuspect: boolean): void
  dead(): void
}

export class FailureDetector {
  readonly #host: DetectorHost
  #pingAfterMs: number
  isPeerMetered = false
  roundTripMs = FIRST_ROUND_TRIP_MS
  /** While pings wait: since when no acknowledgement has come, and `drainMs` of that moment. */
  unanswered: { since: number; drainMs: number } | undefined
  #lastPingPosition = 0
  /** Monotonic times. */
  #pingedAt = -Infinity
  #publishPingAt = -Infinity
  /** Counted in checks, so that a stall of this process is not blamed on the peer. */
  #unansweredMs = 0
  #publishPing: { position: number; isLate: boolean; cancel: () => void } | undefined

  constructor(pingAfterMs: number, host: DetectorHost) {
    this.#pingAfterMs = pingAfterMs
    this.#host = host
  }

  /** Both ends use the longer of their times, so that a metered link is spared by its peer, too. */
  setPeerPingInterval(ms: number): void {
    this.isPeerMetered ||= ms > Math.max(this.#pingAfterMs, METERED_PING_AFTER_MS)
    this.#pingAfterMs = Math.max(this.#pingAfterMs, ms)
  }

  /** Any ping of the link. Its answer will acknowledge `position`. */
  onPingSent(position: number): void {
    this.#lastPingPosition = position
    this.unanswered ??= { since: performance.now(), drainMs: this.#host.drainMs() }
  }

  recordPeerActivity(): void {
    this.#unansweredMs = 0
  }

  /**
   * Called every `stepMs`. `silentMs`: since the last frame. A peer whose gossip saturates the link is still pinged, because
   * it may hear nothing else.
   */
  pingOrDeclareDead(silentMs: number, checkIntervalMs: number): void {
    if (silentMs < this.#pingAfterMs) return
    if (this.#unansweredMs >= this.#pingAfterMs) return this.#host.dead()
    this.#unansweredMs += checkIntervalMs
    const now = performance.now()
    if (now - this.#pingedAt < this.#pingAfterMs) return
    this.#pingedAt = now
    this.#host.ping()
  }

  /** Pings the peer after gossip was published, and marks the link as suspect if the answer is late. */
  pingAfterPublish(): void {
    const now = performance.now()
    if (this.#publishPing !== undefined || now - this.#publishPingAt < SUSPECT_AFTER_MS) return
    this.#publishPingAt = now
    const ping = {
      position: this.#host.ping(),
      isLate: false,
      cancel: setPauseAwareTimeout(SUSPECT_AFTER_MS, () => {
        ping.isLate = true
        this.#host.suspect(true)
      }),
    }
    this.#publishPing = ping
  }

  /** The acknowledged position has advanced, `delayMs` after its last byte was sent. */
  onAck(position: number, delayMs: number): void {
    const now = performance.now()
    // Only a ping is acknowledged at once. The delay of other frames can only lower the estimate.
    const mostMs = this.unanswered ? 2 * this.roundTripMs + ROUND_TRIP_STEP_MS : this.roundTripMs
    this.roundTripMs = Math.min(delayMs, mostMs)
    const isWaiting = position < this.#lastPingPosition
    this.unanswered = isWaiting ? { since: now, drainMs: this.#host.drainMs() } : undefined
    const ping = this.#publishPing
    if (ping === undefined || position < ping.position) return
    this.stop()
    if (ping.isLate) this.#host.suspect(false)
  }

  stop(): void {
    this.#publishPing?.cancel()
    this.#publishPing = undefined
  }
}
