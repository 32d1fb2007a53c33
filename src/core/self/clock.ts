/**
 * Decides whether this daemon's wall clock can be trusted enough to purge expired items
 * (R12 deferred-purge).
 *
 * Hiding an expired item is harmless: a wrong clock hides it only locally, and only until the clock
 * is corrected. But a purged item counts as removed for every peer that pulls. So nothing is purged
 * while the clock is in doubt.
 *
 * The clock comes into doubt:
 * - at every startup;
 * - when the wall clock drifts from the monotonic clock by more than the allowed skew;
 * - when the wall clock is earlier than the latest commit in the store.
 *
 * A daemon with peers trusts its clock again when a majority of clocks agree with it, within the
 * allowed skew. The local clock has a vote. So has each linked peer that has sent its time since
 * the doubt began. At least one peer must agree, so if a fleet has two daemons and they disagree,
 * neither purges. A confirmed clock stays confirmed when the agreeing peers disconnect.
 *
 * A lone daemon trusts its clock after `STEADY_MS` without a jump. A daemon is alone if no peer is
 * linked, and either no peer is configured or all other members have left. A daemon that is merely
 * cut off from its peers stays in doubt: it hides expired items, but does not purge them.
 *
 * This module also detects when the machine was suspended. The monotonic clock stops during a
 * suspend, so ages measured with it come out too small afterwards.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { Now } from '../base/now.ts'

/**
 * How long a daemon without peers waits after a start or a clock jump before it trusts its clock.
 * Longer than NTP needs to correct a clock that was wrong after booting.
 */
const STEADY_MS = 10 * 60_000
/**
 * If the wall clock and the monotonic clock move apart by this much between two events, the
 * machine was suspended or its clock was stepped.
 */
const SLEEP_MS_MIN = 1_000

export interface ClockState {
  doubt: boolean
  reason?: string
  /** How far the fleet's time is ahead (`fleet-time.ts`). Absent if it is not. */
  behindMs?: number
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
   * For the slowest leaf seen (an untrusted edge daemon): its wall time minus local monotonic time.
   * See `wallTimeForPurging`. Kept after the leaf disconnects, until peers confirm the local clock.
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
    const hasSlept = this.wasMachineSuspended(now)
    this.#lastEventAt = now
    const drift = now.wall - now.mono - this.#wallMinusMono
    if (Math.abs(drift) <= this.#allowedSkewMs) return hasSlept
    this.#wallMinusMono += drift
    this.jumpCount++
    this.#doubtSince = now.mono
    this.#doubtReason = `the clock moved by ${Math.round(drift / 1000)} s against elapsed time`
    this.#isConfirmedByPeers = false
    // Only a daemon with peers takes the jump as evidence of a wrong clock. A lone daemon assumes a
    // suspend or a correction.
    this.#isContradicted = this.#hasPeersConfigured || this.#peerOffsets.size > 0
    this.#peerOffsets.clear()
    return true
  }

  /** Whether the machine may have slept since the last event. A step back can hide a sleep. */
  wasMachineSuspended(now: Now): boolean {
    const { wall, mono } = this.#lastEventAt
    return Math.abs(now.wall - wall - (now.mono - mono)) >= SLEEP_MS_MIN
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
   * Records the clock offset of a leaf (an untrusted edge device). A leaf can confirm the local
   * clock, but is not counted against it, because devices often have wrong clocks
   * (N4 map-isolation).
   */
  recordUntrustedPeerOffset(peer: string, offset: number): void {
    if (Math.abs(offset) <= this.#allowedSkewMs) return this.recordPeerOffset(peer, offset)
    this.removePeer(peer)
    const { wall, mono } = this.#lastEventAt
    this.#slowestLeafOffset = Math.min(this.#slowestLeafOffset, wall + offset - mono)
  }

  /**
   * The "now" that decides which items have expired and can be purged. Until peers confirm the
   * local clock, this is the slowest of the local clock and the leaves' clocks. The reason: a purge
   * by an unconfirmed clock is revoked if the items have not expired by a peer's clock, even a
   * leaf's (E19 tentative-removal).
   */
  wallTimeForPurging({ wall, mono }: Now): number {
    return this.#isConfirmedByPeers ? wall : Math.min(wall, mono + this.#slowestLeafOffset)
  }

  removePeer(peer: string): void {
    this.#peerOffsets.delete(peer)
  }

  /**
   * Returns a warning if there is evidence that the clock is wrong. The warning is for users who
   * set a TTL. A clock that is merely unconfirmed causes no warning, because that is normal after
   * startup.
   */
  skewWarning(now: Now): string | undefined {
    const { doubt, reason } = this.state(now)
    return doubt && this.#isContradicted ? reason : undefined
  }

  /**
   * Whether peers have confirmed this clock. False for a daemon that has met no peer, even after it
   * has begun to trust its clock.
   */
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
