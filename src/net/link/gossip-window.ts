/**
 * Flow control for the gossip to one neighbour.
 *
 * gossipsub hands every payload to the connection at once. On a slow link that is a queue of minutes, which replays every overwrite.
 * So only about a second of gossip may be unconfirmed. A ping on the link follows it through the same connection, and its answer
 * confirms it. Further payloads wait here.
 *
 * If they wait for long, the link is *behind*. Deltas are then dropped, and anti-entropy sends the current state instead. Pub/Sub
 * messages cannot be fetched, so they go on waiting, within a limit.
 */
import { DecayingByteSum } from '../../core/base/recent-bytes.ts'

/** The smallest window: two seconds at 64 kbit/s. */
const WINDOW_BYTES_MIN = 16 * 1024
const PINGS_PER_WINDOW = 4
/** A link is behind if a payload has waited for this long, or so much waits. */
const WAIT_MS_MAX = 2_000
export const WAITING_BYTES_MAX = 8 * 1024 * 1024
/** Messages that wait for longer are of no use any more. */
const MESSAGE_WAIT_MS_MAX = 30_000
/** How often a link that is behind is looked at. */
const CHECK_MS = 1_000
/** Gossip resumes if less than this was offered since the last look. Otherwise it is tried again with backoff. */
const CALM_BYTES = WINDOW_BYTES_MIN / 4
const RETRY_MS_MAX = 32_000

export interface GossipPayload {
  bytes: number
  /** Whether it is a Pub/Sub message. */
  isMessage: boolean
  send(): void
}

export interface GossipWindowHost {
  /** Sends a ping, and returns the position that its answer will acknowledge. */
  ping(): number
  /** Whether no message waits for the link. */
  isIdle(): boolean
  /** Whether gossip that was sent still waits in a queue, where a ping would overtake it. Call `flushQueue` when it shrinks. */
  isQueued?(): boolean
  dropped(payloads: number): void
  /** Deltas were dropped, and the link has room for a pull now. */
  skipped(): void
}

export class GossipWindow {
  readonly #host: GossipWindowHost
  readonly #waitingBytesMax: number
  readonly #recent = new DecayingByteSum()
  /** Bytes of gossip since the link came up. */
  #sent = 0
  #confirmed = 0
  #pinged = 0
  readonly #pings: { position: number; sent: number }[] = []
  #waiting: (GossipPayload & { since: number })[] = []
  #waitingBytes = 0
  /** The state of a link that is behind; absent while gossip flows. Times are monotonic. */
  #behind:
    { timer: NodeJS.Timeout; retryAt: number; offered: number; needsPull: boolean } | undefined
  #retryMs = WAIT_MS_MAX
  #resumedAt = -Infinity

  constructor(host: GossipWindowHost, waitingBytesMax = WAITING_BYTES_MAX) {
    this.#host = host
    this.#waitingBytesMax = waitingBytesMax
  }

  /** True if the caller sends the payload now. Otherwise it is sent later, or dropped. */
  admitOrQueue(payload: GossipPayload): boolean {
    const now = performance.now()
    if (this.#behind !== undefined && !payload.isMessage) {
      this.#behind.offered += payload.bytes
      this.#behind.needsPull = true
      this.#host.dropped(1)
      return false
    }
    if (this.#waiting.length === 0 && this.#hasRoom(now)) {
      this.#sent += payload.bytes
      queueMicrotask(() => this.#pingIfDue(performance.now()))
      return true
    }
    this.#waiting.push({ ...payload, since: now })
    this.#waitingBytes += payload.bytes
    this.#flushQueue(now)
    return false
  }

  /** The peer has received all frames of the link up to `position`. */
  onAck(position: number): void {
    const now = performance.now()
    while (this.#pings[0] !== undefined && this.#pings[0].position <= position) {
      const { sent } = this.#pings.shift()!
      this.#recent.addAndGetSum(sent - this.#confirmed, now)
      this.#confirmed = sent
    }
    this.flushQueue()
  }

  /** How long the unconfirmed gossip needs at the recent rate, or at `bytesPerSecondMin` if that is more. */
  drainMs(bytesPerSecondMin: number): number {
    const rate = Math.max(bytesPerSecondMin, this.#recent.addAndGetSum(0, performance.now()))
    return ((this.#sent - this.#confirmed) / rate) * 1_000
  }

  flushQueue(): void {
    if (this.#waiting.length > 0) this.#flushQueue(performance.now())
  }

  #windowBytes(now: number): number {
    return WINDOW_BYTES_MIN + this.#recent.addAndGetSum(0, now)
  }

  #hasRoom(now: number): boolean {
    return this.#sent - this.#confirmed < this.#windowBytes(now) && this.#host.isQueued?.() !== true
  }

  #flushQueue(now: number): void {
    this.#dropOverduePayloads(now)
    while (this.#waiting.length > 0 && this.#hasRoom(now)) {
      const payload = this.#waiting.shift()!
      this.#waitingBytes -= payload.bytes
      this.#sent += payload.bytes
      payload.send()
    }
    this.#pingIfDue(now)
  }

  #pingIfDue(now: number): void {
    const unpinged = this.#sent - this.#pinged
    const isNeeded = this.#waiting.length > 0 && this.#pings.length === 0
    if (unpinged === 0 || (!isNeeded && unpinged < this.#windowBytes(now) / PINGS_PER_WINDOW))
      return
    this.#pinged = this.#sent
    this.#pings.push({ position: this.#host.ping(), sent: this.#sent })
  }

  #dropOverduePayloads(now: number): void {
    const [oldest] = this.#waiting
    const isFull = this.#waitingBytes > this.#waitingBytesMax
    const waitMs = this.#behind === undefined ? WAIT_MS_MAX : MESSAGE_WAIT_MS_MAX
    if (oldest === undefined || (!isFull && now - oldest.since < waitMs)) return
    const before = this.#waiting
    let room = this.#waitingBytesMax / 2
    this.#waiting = before.filter(
      ({ isMessage, since, bytes }) =>
        isMessage && now - since < MESSAGE_WAIT_MS_MAX && (room -= bytes) >= 0,
    )
    this.#waitingBytes = this.#waiting.reduce((sum, { bytes }) => sum + bytes, 0)
    this.#host.dropped(before.length - this.#waiting.length)
    if (this.#behind === undefined) this.#pauseGossipToSlowPeer(now)
  }

  #pauseGossipToSlowPeer(now: number): void {
    const isAgain = now - this.#resumedAt < RETRY_MS_MAX
    this.#retryMs = isAgain ? Math.min(2 * this.#retryMs, RETRY_MS_MAX) : WAIT_MS_MAX
    const timer = setInterval(() => this.#resumeIfCaughtUp(), CHECK_MS).unref()
    this.#behind = { timer, retryAt: now + this.#retryMs, offered: Infinity, needsPull: true }
  }

  #resumeIfCaughtUp(): void {
    const behind = this.#behind!
    const now = performance.now()
    const isCalm = behind.offered < CALM_BYTES
    behind.offered = 0
    if (!this.#host.isIdle()) return
    if (behind.needsPull) this.#host.skipped()
    behind.needsPull = false
    if (this.#pings.length > 0 || (!isCalm && now < behind.retryAt)) return
    this.#resumedAt = now
    this.stop()
  }

  stop(): void {
    clearInterval(this.#behind?.timer)
    this.#behind = undefined
  }
}
