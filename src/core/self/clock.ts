/**
 * Whether the wall clock of this daemon can be trusted enough to purge expired items (R12).
 *
 * Hiding an expired item is harmless: a wrong clock hides it only here, and only until the clock is right. Purging is not:
 * what is purged here is dead for every peer that asks. So nothing is purged while the clock is in doubt, and every run
 * begins with doubt.
 *
 * Doubt begins at the start; when the wall clock moves against the monotonic clock by more than the allowed skew; and when
 * the wall clock is earlier than the latest commit in the store.
 *
 * Doubt ends by the same rules in a fleet of any size:
 * - with peers: at least one linked peer has reported its clock since the doubt began, and more than half of all that did,
 *   and this daemon, agree within the allowed skew. If the two daemons of a fleet of two disagree, neither purges until
 *   they agree.
 * - alone (no peer linked, and none configured or left): the clock has run steadily for `STEADY_MS`.
 * - partitioned from configured peers: it does not end. Expired items stay hidden, and wait.
 *
 * The end of a doubt lasts: if peers agreed and then left, this is no reason for a new one.
 *
 * This file also notices sleep. Monotonic time stops while a machine sleeps, so everything measured in it would seem
 * as fresh after eight hours as before. Wall-clock time keeps running.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { Now } from '../now.ts'

/** Longer than NTP needs to notice and correct a clock that was wrong after booting. */
const STEADY_MS = 10 * 60_000
/** If between two events the wall clock moved this much more than the monotonic clock, the machine slept or its clock was set. */
const SLEEP_MS_MIN = 1_000

export interface ClockState {
  doubt: boolean
  reason?: string
}

export class ClockMonitor {
  readonly #skew: number
  readonly #hasPeersConfigured: boolean
  readonly #offsets = new Map<string, number>()
  /** Wall time minus monotonic time, at the start or when it last changed by more than is allowed. */
  #base: number
  /** Peers agreed with this clock at the last comparison, and nothing has shown since that it is wrong. */
  #agreed = false
  /** The slowest clock of a leaf since peers last agreed, minus monotonic time. It outlives the link. */
  #slowestLeaf = Infinity
  #doubtSince: number
  #cause: string
  /** There is a sign that the clock is wrong. It is not only that it has not been compared yet. */
  #isContradicted: boolean
  #latest: Now
  /** No other member remains, so there is no clock to compare with. */
  isLast = false
  /** How often the clock has jumped by more than the allowed skew in this run. */
  jumps = 0

  constructor(skew: number, hasPeersConfigured: boolean, now: Now, committedAt: number) {
    this.#skew = skew
    this.#hasPeersConfigured = hasPeersConfigured
    this.#base = now.wall - now.mono
    this.#doubtSince = now.mono
    this.#latest = now
    this.#isContradicted = now.wall + skew < committedAt
    this.#cause = this.#isContradicted
      ? 'the clock is earlier than the latest commit in the store'
      : 'the clock has not been compared since the start'
  }

  /**
   * Called with every event. If the clock jumps or runs too fast, wall and monotonic time move apart. Returns true if what
   * was fresh at the last event may be old now.
   */
  observe(now: Now): boolean {
    const hasSlept = this.hasSlept(now)
    this.#latest = now
    const drift = now.wall - now.mono - this.#base
    if (Math.abs(drift) <= this.#skew) return hasSlept
    this.#base += drift
    this.jumps++
    this.#doubtSince = now.mono
    this.#cause = `the clock moved by ${Math.round(drift / 1000)} s against elapsed time`
    this.#agreed = false
    // Without a peer to compare with, it was sleep, or the clock is right now.
    this.#isContradicted = this.#hasPeersConfigured || this.#offsets.size > 0
    this.#offsets.clear()
    return true
  }

  /** Whether the machine may have slept since the last event. */
  hasSlept(now: Now): boolean {
    const { wall, mono } = this.#latest
    return now.wall - wall - (now.mono - mono) >= SLEEP_MS_MIN
  }

  /** A peer's clock minus this one, milliseconds, as its digest reported. */
  peerClock(peer: string, offset: number): void {
    this.#offsets.set(peer, offset)
    const known = this.#offsets.size
    let others = 0
    for (const each of this.#offsets.values()) if (Math.abs(each) > this.#skew) others++
    const agreeing = known - others
    this.#agreed = agreeing > 0 && (agreeing + 1) * 2 > known + 1
    if (this.#agreed) {
      this.#slowestLeaf = Infinity
      return
    }
    this.#cause = `${others} of ${known} peers have another time`
    this.#isContradicted = true
  }

  /** Devices often have wrong clocks. A leaf can end a member's doubt, but never cause one (N4). */
  leafClock(peer: string, offset: number): void {
    if (Math.abs(offset) <= this.#skew) return this.peerClock(peer, offset)
    this.peerGone(peer)
    const { wall, mono } = this.#latest
    this.#slowestLeaf = Math.min(this.#slowestLeaf, wall + offset - mono)
  }

  /** The time by which items are purged. A slower leaf would revoke an unconfirmed purge (E19). */
  purgeTime({ wall, mono }: Now): number {
    return this.#agreed ? wall : Math.min(wall, mono + this.#slowestLeaf)
  }

  peerGone(peer: string): void {
    this.#offsets.delete(peer)
  }

  /**
   * The sign that the clock is wrong, for a user who has just written a value with an expiry. That the clock was not
   * compared yet is no sign: this is so after every start.
   */
  objection(now: Now): string | undefined {
    const { doubt, reason } = this.state(now)
    return doubt && this.#isContradicted ? reason : undefined
  }

  /** Whether peers have confirmed this clock. A daemon that is alone trusts it without that. */
  get isConfirmed(): boolean {
    return this.#agreed
  }

  state(now: Now): ClockState {
    if (this.#agreed) return { doubt: false }
    const isAlone = this.#offsets.size === 0 && (!this.#hasPeersConfigured || this.isLast)
    if (isAlone && now.mono - this.#doubtSince >= STEADY_MS) return { doubt: false }
    return { doubt: true, reason: this.#cause }
  }
}
