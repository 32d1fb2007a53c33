/**
 * The backoff of addresses that have answered without leading to a link: a closed port, a captive portal, a web server
 * without its hub. Probes and dials share it, because a firewall counts both.
 *
 * An address stays here until a link works or the machine changes its network. Silence does not remove it: a firewall
 * that has banned this machine may drop its packets.
 */
import { pathOf } from './targets.ts'
import type { BackoffTuning, MissingPeer } from './targets.ts'

/** In units of `dialBackoffMinMs`. By default connects are 2.25 s apart, then 4.5 s, and then 9 s. */
const FIRST_PAUSE = 4.5
const LONGEST_PAUSE = 18
/** `ufw limit` allows five SYNs in 30 s, and counts those that it refuses. The window is in the same units, with a margin. */
const WINDOW = 61
const WINDOW_SYNS_MAX = 5
/** After ten minutes the pause of probes grows with the outage, so that devices behind one NAT get below such a limit together. */
const PROBE_PAUSE_SHARE = 1 / 70
/** More than an address book has peers. */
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

  onAnswerWithoutLink(path: string, isRefusal: boolean, now: number): void {
    const known = this.#byPath.get(path)
    if (known !== undefined) return void (known.hasRefused ||= isRefusal)
    this.#byPath.set(path, { since: now, connects: 0, synTimes: [], hasRefused: isRefusal })
    this.onConnect(path, now)
    const [oldest = ''] = this.#byPath.keys()
    if (this.#byPath.size > ADDRESSES_MAX) this.#byPath.delete(oldest)
  }

  /** A probe or a dial begins. */
  onConnect(path: string, now: number): void {
    const backoff = this.#byPath.get(path)
    if (backoff !== undefined) backoff.connects++
    this.onFurtherSyns(path, 1, now)
  }

  /** A connect has repeated its SYN, or its dial was answered at other addresses, too. */
  onFurtherSyns(path: string, count: number, now: number): void {
    const backoff = this.#byPath.get(path)
    if (backoff === undefined) return
    const times = [...Array.from({ length: count }, () => now), ...backoff.synTimes]
    backoff.synTimes = times.slice(0, WINDOW_SYNS_MAX)
  }

  /**
   * Only a closed port holds up dials. Where the port is open nothing is probed, and the backoff of the dials is enough.
   * The dial that follows an answered probe needs no pause.
   */
  dialDueAt(path: string, followsProbe = false): number {
    const backoff = this.#byPath.get(path)
    if (backoff?.hasRefused !== true) return -Infinity
    return this.#dueAt(backoff, followsProbe ? 0 : this.#pauseMs(backoff), 1)
  }

  /** A probe leaves room in the window for the dial that follows its answer. */
  probeDueAt(path: string): number {
    const backoff = this.#byPath.get(path)
    if (backoff === undefined) return -Infinity
    const lastAt = backoff.synTimes[0]!
    const agedAt = lastAt + (lastAt - backoff.since) * PROBE_PAUSE_SHARE
    return Math.max(agedAt, this.#dueAt(backoff, this.#pauseMs(backoff), 2))
  }

  #pauseMs({ connects }: Backoff): number {
    const units = Math.min(FIRST_PAUSE * 2 ** (connects - 1), LONGEST_PAUSE)
    return units * this.#tuning.dialBackoffMinMs
  }

  /** When the pause has passed, and the window has room for `syns`. */
  #dueAt({ synTimes }: Backoff, pauseMs: number, syns: number): number {
    const { dialBackoffMinMs, dialBackoffMaxMs } = this.#tuning
    const lastAt = synTimes[0]!
    const roomAt = (synTimes[WINDOW_SYNS_MAX - syns] ?? -Infinity) + WINDOW * dialBackoffMinMs
    return Math.min(Math.max(lastAt + pauseMs, roomAt), lastAt + dialBackoffMaxMs)
  }

  /**
   * The addresses of one peer may lead to one firewall, so of those that have answered only the first is probed. If that is
   * the peer's preferred address, its machine is there, and its silent addresses are not probed either.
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
