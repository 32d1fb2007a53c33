/**
 * The backoff of addresses that have answered without leading to a link with a peer: a closed port, a captive portal, a
 * reverse proxy whose daemon is down. Dials share it with *probes* (bare TCP connects), because a firewall counts both.
 *
 * An address stays here until a link works or the machine changes its network. Silence does not remove it: a firewall
 * that has banned this machine may drop its packets.
 */
import { pathOf } from './targets.ts'
import type { BackoffTuning, MissingPeer } from './targets.ts'
import { backoffMs } from '../../core/base/backoff.ts'

/** The pauses are multiples of `dialBackoffMinMs`. By default connects are 2.25 s apart, then 4.5 s, and then 9 s. */
const FIRST_PAUSE = 4.5
const LONGEST_PAUSE = 18
/**
 * The firewall rule `ufw limit` allows five SYNs in 30 s, and also counts those that it refuses. The window is a
 * multiple of `dialBackoffMinMs`: 30.5 s by default.
 */
const WINDOW = 61
const WINDOW_SYNS_MAX = 5
/**
 * The pause between probes is at least this share of the time in backoff, which exceeds `LONGEST_PAUSE` after about ten
 * minutes. The probes of several devices behind one NAT then add up to less than a firewall's limit.
 */
const PROBE_PAUSE_SHARE = 1 / 70
/** This bound exceeds the number of peers in a full address book. */
const ADDRESSES_MAX = 2_048

interface Backoff {
  since: number
  connects: number
  /** When the latest SYNs were sent, the last one first. */
  synTimes: number[]
  hasRefused: boolean
}

export class AnswerBackoff {
  readonly #tuning: BackoffTuning
  readonly #byPath = new Map<string, Backoff>()

  constructor(tuning: BackoffTuning) {
    this.#tuning = tuning
  }

  has(path: string): boolean {
    return this.#byPath.has(path)
  }

  /** Starts or updates the backoff of an address. `beganAt` is when the probe or the dial began. */
  onAnswerWithoutLink(path: string, isRefusal: boolean, beganAt: number, now: number): void {
    const known = this.#byPath.get(path)
    if (known !== undefined) {
      known.hasRefused ||= isRefusal
      // `onConnect` has not counted a connect that began before the first answer.
      if (beganAt < known.since) this.countSyns(path, 1, now)
      return
    }
    this.#byPath.set(path, { since: now, connects: 0, synTimes: [], hasRefused: isRefusal })
    this.onConnect(path, now)
    const [oldest = ''] = this.#byPath.keys()
    if (this.#byPath.size > ADDRESSES_MAX) this.#byPath.delete(oldest)
  }

  /** Counts a probe or a dial that begins now. */
  onConnect(path: string, now: number): void {
    const backoff = this.#byPath.get(path)
    if (backoff !== undefined) backoff.connects++
    this.countSyns(path, 1, now)
  }

  /**
   * Call this if a probe was accepted and the dial after it was refused. A firewall's rate limit has probably been
   * reached by connects that were not counted here, such as those to the peer's other addresses. So the window is
   * marked as full.
   */
  onBanned(path: string, now: number): void {
    this.countSyns(path, WINDOW_SYNS_MAX, now)
  }

  countSyns(path: string, count: number, now: number): void {
    const backoff = this.#byPath.get(path)
    if (backoff === undefined) return
    const times = [...Array.from({ length: count }, () => now), ...backoff.synTimes]
    backoff.synTimes = times.slice(0, WINDOW_SYNS_MAX)
  }

  /**
   * Dials are delayed only if the address has refused a connect. An open port is not probed, so the ordinary backoff of
   * dials suffices there.
   */
  dialDueAt(path: string): number {
    const backoff = this.#byPath.get(path)
    return backoff?.hasRefused === true ? this.#dueAt(backoff, 1) : -Infinity
  }

  /** When the address may be probed next. The rate limit keeps one SYN free for the dial that follows an answer. */
  probeDueAt(path: string): number {
    const backoff = this.#byPath.get(path)
    if (backoff === undefined) return -Infinity
    const lastAt = backoff.synTimes[0]!
    const agedAt = lastAt + (lastAt - backoff.since) * PROBE_PAUSE_SHARE
    return Math.max(agedAt, this.#dueAt(backoff, 2))
  }

  /** When the pause has passed, and `syns` more SYNs stay within `WINDOW_SYNS_MAX`. */
  #dueAt({ connects, synTimes }: Backoff, syns: number): number {
    const { dialBackoffMinMs, dialBackoffMaxMs } = this.#tuning
    const lastAt = synTimes[0]!
    const pauseMs = backoffMs(FIRST_PAUSE, connects - 1, LONGEST_PAUSE) * dialBackoffMinMs
    const roomAt = (synTimes[WINDOW_SYNS_MAX - syns] ?? -Infinity) + WINDOW * dialBackoffMinMs
    return Math.min(Math.max(lastAt + pauseMs, roomAt), lastAt + dialBackoffMaxMs)
  }

  /**
   * Selects the addresses to probe. All addresses of a peer may share one firewall, so only the first of those that
   * have answered is probed. If that is the peer's preferred address, its machine is up, and its silent addresses are
   * skipped too.
   */
  selectForProbing(missing: readonly MissingPeer[]): MissingPeer[] {
    const ofAnsweringPeers = new Set<string>()
    const ofPresentPeers = new Set<string>()
    return missing.filter((one) => {
      if (!this.has(one.address)) return !ofPresentPeers.has(one.address)
      if (!one.isPreferred && ofAnsweringPeers.has(one.address)) return false
      for (const path of one.addresses().map(pathOf)) {
        ofAnsweringPeers.add(path)
        if (one.isPreferred) ofPresentPeers.add(path)
      }
      return true
    })
  }

  forget(path: string): void {
    this.#byPath.delete(path)
  }

  clear(): void {
    this.#byPath.clear()
  }
}
