/**
 * Decides whether this daemon's wall clock can be trusted enough to purge expired items
 * (R12 deferred-purge).
 *
 * Hiding an expired item is harmless: a wrong clock hides it only locally, and only until the clock
 * is corrected. Purging is not: a purged item counts as removed for every peer that pulls. So
 * nothing is purged while the clock is in doubt.
 *
 * The clock is in doubt at every startup; when the wall clock drifts from the monotonic clock by
 * more than the allowed skew; and when the wall clock is earlier than the latest commit in the
 * store.
 *
 * The doubt ends by the same rules in a fleet of any size:
 * - With peers: at least one linked peer has reported an agreeing clock since the doubt began, and
 *   a majority of the reporting peers and this daemon agrees within the allowed skew. If the two
 *   daemons of a fleet of two disagree, neither purges until they agree.
 * - Alone (no peer linked, and none configured or remaining): the clock has run without a jump for
 *   `STEADY_MS`.
 * - Partitioned from configured peers: never. Expired items stay hidden, but are not purged.
 *
 * A confirmed clock stays confirmed when the agreeing peers disconnect.
 *
 * This module also detects a suspend. Monotonic time stops while a machine sleeps, so every age
 * measured with it would seem unchanged after eight hours. Wall-clock time keeps running.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { Now } from '../now.ts'

/**
 * How long a daemon without peers waits after a start or a clock jump before it trusts its clock.
 * Longer than NTP needs to correct a clock that was wrong after booting.
 */
const STEADY_MS = 10 * 60_000
/**
 * If the wall clock advances this much more than the monotonic clock between two events, the
 * machine was suspended or its clock was stepped.
 */
const SLEEP_MS_MIN = 1_000

export interface ClockState {
  doubt: boolean
  reason?: string
}

export class ClockMonitor {
  readonly #allowedSkewMs: number
  readonly #hasPeersConfigured: boolean
  readonly #peerOffsets = new Map<string, number>()
  /** Wall time minus monotonic time, at startup or after the last jump. */
  #wallMinusMono: number
  /** Whether peers agreed with this clock at the last comparison, and it has not jumped since. */
  #isConfirmedByPeers = false
  /**
   * The wall time of the leaf whose clock is furthest behind, minus local monotonic time. Kept when
   * that leaf disconnects. Reset to Infinity when peers confirm the local clock.
   */
  #slowestLeafOffset = Infinity
  #doubtSince: number
  #doubtReason: string
  /** Whether there is evidence that the clock is wrong, as opposed to merely unconfirmed. */
  #isContradicted: boolean
  #lastEventAt: Now
  /** Whether this is the only remaining member, so that there is no clock to compare with. */
  isLastMember = false
  /** The number of wall-clock jumps beyond the allowed skew since startup. */
  jumpCount = 0

  constructor(skew: number, hasPeersConfigured: boolean, now: Now, committedAt: number) {
    this.#allowedSkewMs = skew
    this.#hasPeersConfigured = hasPeersConfigured
    this.#wallMinusMono = now.wall - now.mono
    this.#doubtSince = now.mono
    this.#lastEventAt = now
    this.#isContradicted = now.wall + skew < committedAt
    this.#doubtReason = this.#isContradicted
      ? 'the clock is earlier than the latest commit in the store'
      : 'the clock has not been compared since the start'
  }

  /**
   * Called with every event. Detects a jump or drift of the wall clock against monotonic time.
   * Returns true after a jump or a suspend, when ages measured in monotonic time are unreliable.
   */
  detectJumpOrSuspend(now: Now): boolean {
    const hasSlept = this.hasSlept(now)
    this.#lastEventAt = now
    const drift = now.wall - now.mono - this.#wallMinusMono
    if (Math.abs(drift) <= this.#allowedSkewMs) return hasSlept
    this.#wallMinusMono += drift
    this.jumpCount++
    this.#doubtSince = now.mono
    this.#doubtReason = `the clock moved by ${Math.round(drift / 1000)} s against elapsed time`
    this.#isConfirmedByPeers = false
    // A daemon without peers assumes that the jump was a suspend or a correction, not a fault.
    this.#isContradicted = this.#hasPeersConfigured || this.#peerOffsets.size > 0
    this.#peerOffsets.clear()
    return true
  }

  /** Whether the machine may have slept since the last event. */
  hasSlept(now: Now): boolean {
    const { wall, mono } = this.#lastEventAt
    return now.wall - wall - (now.mono - mono) >= SLEEP_MS_MIN
  }

  /** Records a peer's clock offset from its digest: its clock minus this one, in milliseconds. */
  recordPeerOffset(peer: string, offset: number): void {
    this.#peerOffsets.set(peer, offset)
    const peerCount = this.#peerOffsets.size
    let disagreeing = 0
    for (const each of this.#peerOffsets.values())
      if (Math.abs(each) > this.#allowedSkewMs) disagreeing++
    const agreeing = peerCount - disagreeing
    this.#isConfirmedByPeers = agreeing > 0 && (agreeing + 1) * 2 > peerCount + 1
    if (this.#isConfirmedByPeers) {
      this.#slowestLeafOffset = Infinity
      return
    }
    this.#doubtReason = `${disagreeing} of ${peerCount} peers have another time`
    this.#isContradicted = true
  }

  /**
   * Records the clock offset of a leaf (an untrusted edge device). Devices often have wrong clocks,
   * so a leaf that agrees confirms the local clock, but a leaf that disagrees has no vote
   * (N4 map-isolation).
   */
  recordUntrustedPeerOffset(peer: string, offset: number): void {
    if (Math.abs(offset) <= this.#allowedSkewMs) return this.recordPeerOffset(peer, offset)
    this.removePeer(peer)
    const { wall, mono } = this.#lastEventAt
    this.#slowestLeafOffset = Math.min(this.#slowestLeafOffset, wall + offset - mono)
  }

  /**
   * The wall-clock time by which to purge expired items. Until peers confirm the local clock, use
   * the slowest clock of any leaf device if that is earlier. A purge that is premature by that
   * device's clock would have to be undone (E19 tentative-removal).
   */
  wallTimeForPurging({ wall, mono }: Now): number {
    return this.#isConfirmedByPeers ? wall : Math.min(wall, mono + this.#slowestLeafOffset)
  }

  removePeer(peer: string): void {
    this.#peerOffsets.delete(peer)
  }

  /**
   * The evidence that the clock is wrong, if any, as a warning for a user who has just written a
   * value with an expiry. An unconfirmed clock is no evidence: that is normal after every start.
   */
  skewWarning(now: Now): string | undefined {
    const { doubt, reason } = this.state(now)
    return doubt && this.#isContradicted ? reason : undefined
  }

  /** Whether peers have confirmed this clock. A lone daemon may trust it without confirmation. */
  get isConfirmedByPeers(): boolean {
    return this.#isConfirmedByPeers
  }

  state(now: Now): ClockState {
    if (this.#isConfirmedByPeers) return { doubt: false }
    const isAlone = this.#peerOffsets.size === 0 && (!this.#hasPeersConfigured || this.isLastMember)
    if (isAlone && now.mono - this.#doubtSince >= STEADY_MS) return { doubt: false }
    return { doubt: true, reason: this.#doubtReason }
  }
}
