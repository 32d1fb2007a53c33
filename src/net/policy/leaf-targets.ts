/**
 * Chooses whom a *leaf* dials: a daemon that keeps a single link, to a full *member* of the fleet (L4 single-uplink).
 * It *searches* for a member when it has none that works, once a day, and when its member is *impaired*: unable to
 * store a map, far behind, or isolated. A search dials some candidates in turn, until the leaf takes one as its member.
 */
import type { PeerId } from '../transport.ts'
import { backoffMs, isFailure, pathOf } from './targets.ts'
import type {
  BackoffTuning,
  Dial,
  DialDueAt,
  Environment,
  MissingPeer,
  Targets,
} from './targets.ts'

/**
 * A member can stay impaired for months, as with a full map, and each search costs handshakes on a line that may be
 * metered. So the pause grows to this share of the time for which the member has been impaired, up to a limit.
 */
const IMPAIRED_PAUSE = { share: 1 / 4, maxMs: 15 * 60_000 }

export interface LeafDialTuning extends BackoffTuning {
  /** A leaf looks for another member after this time at the latest. */
  moveAfterMs: number
}

export interface LeafTargetsDeps extends Environment {
  /** The addresses of each candidate of a new search. */
  candidates: () => string[][]
  uplink: () => { isImpaired: boolean } | undefined
  /** Returns the addresses of the linked member, beginning with the one that the link uses. */
  uplinkAddresses: () => string[]
  /** Reports that every candidate of a search has failed. */
  searchFailed: () => void
  changed: () => void
  tuning: LeafDialTuning
}

export class LeafTargets implements Targets {
  readonly #deps: LeafTargetsDeps
  /** The candidates of the latest search. */
  #candidates: string[][] = []
  /** The candidates that the current search has yet to dial. It is undefined between searches. */
  #untried: string[][] | undefined
  #dial: Dial | undefined
  /** The addresses of the member whose link was lost last. */
  #lost: string[] | undefined
  /** The addresses of the member whose stalled link awaits a replacement. */
  #stalled: string[] | undefined
  /** Counts the searches since a link was last stable, which sets their backoff. */
  #searches = 0
  #dueAt = -Infinity
  /** When the link, or the health of its member, last changed. */
  #changedAt = Infinity
  /** Whether the leaf has no link that works, so that even an impaired member is better. */
  isCutOff = true

  constructor(deps: LeafTargetsDeps) {
    this.#deps = deps
  }

  /** A search ends when the old link works again. The leaf does not move to a member that answers after that. */
  get isSearching(): boolean {
    return this.#untried !== undefined
  }

  /**
   * Call this when the link is lost, or its member has reported on its health. `lost` has the addresses of a lost
   * member, beginning with the one that the link used.
   */
  onUplinkChanged(wasStable: boolean, lost?: string[]): void {
    if (wasStable) this.#searches = 0
    this.#lost = lost
    this.#changedAt = this.#deps.now()
    // A search that began while the link was up does not include the member just lost, so that one is added.
    if (lost !== undefined) this.#untried?.unshift(lost)
    if (this.#untried === undefined) this.#scheduleSearch()
    this.#deps.changed()
  }

  setReplacing(_member: PeerId, isReplacing: boolean): void {
    const addresses = isReplacing ? this.#deps.uplinkAddresses() : []
    this.#stalled = addresses.length > 0 ? addresses : undefined
  }

  takeDueDials(
    most: number,
    dueAtOf: DialDueAt,
    isCutOff: boolean,
  ): { dials: Dial[]; nextAt: number } {
    const { now, candidates, uplink } = this.#deps
    if (isCutOff !== this.isCutOff && uplink() !== undefined) {
      // The path to the leaf's member has just failed or returned, which begins or ends a search.
      if (isCutOff) this.#dueAt = -Infinity
      else this.#endSearch(isCutOff)
    }
    this.isCutOff = isCutOff
    if (this.#dial !== undefined || most < 1) return { dials: [], nextAt: Infinity }
    if (this.#untried === undefined && now() >= this.#dueAt) {
      this.#candidates = candidates()
      this.#untried = [...(this.#stalled === undefined ? [] : [this.#stalled]), ...this.#candidates]
    }
    const dueAts = this.#untried?.map(dueAtOf) ?? []
    const next = dueAts.findIndex((dueAt) => dueAt <= now())
    if (next >= 0)
      return { dials: [this.#begin(this.#untried!.splice(next, 1)[0]!)], nextAt: Infinity }
    if (dueAts.length > 0) return { dials: [], nextAt: Math.min(...dueAts) }
    if (this.#untried !== undefined) {
      this.#endSearch(isCutOff)
      this.#deps.searchFailed()
    }
    return { dials: [], nextAt: this.#dueAt }
  }

  missingPeers(isCutOff: boolean): MissingPeer[] {
    if (!isCutOff) return []
    const lost = this.#stalled ?? this.#lost
    const all = [...(lost === undefined ? [] : [lost]), ...this.#candidates]
    return all.map((addresses) => ({
      peer: addresses[0]!.split('/p2p/')[1],
      address: pathOf(addresses[0]!),
      isPreferred: addresses === lost,
      addresses: () => addresses,
      isNeeded: addresses === lost,
      dialInProgress: () => this.#dial,
      dialNow: (answered, resetsBackoff) => {
        if (resetsBackoff) this.#searches = 0
        this.#untried ??= []
        const isAnswered = (one: string): number => Number(pathOf(one) === answered)
        return this.#begin(addresses.toSorted((a, b) => isAnswered(b) - isAnswered(a)))
      },
    }))
  }

  #begin(addresses: string[]): Dial {
    this.#dial = {
      addresses,
      onEnd: (outcome) => {
        this.#dial = undefined
        if (outcome === 'cancelled' || isFailure(outcome)) return
        this.#lost = undefined
        this.#changedAt = this.#deps.now()
        this.#endSearch(false)
      },
    }
    return this.#dial
  }

  #endSearch(isCutOff: boolean): void {
    this.#untried = undefined
    this.isCutOff = isCutOff
    this.#scheduleSearch()
  }

  /** Jitter keeps the leaves of a restarted member from all dialling it at once. */
  #scheduleSearch(): void {
    const { now, random, uplink, tuning } = this.#deps
    const hasHealthyUplink = uplink()?.isImpaired === false && !this.isCutOff
    const pauseMs = hasHealthyUplink
      ? tuning.moveAfterMs * (1 - random() / 2)
      : backoffMs(tuning, ++this.#searches + 1, random)
    const impairedMs = uplink()?.isImpaired === true && !this.isCutOff ? now() - this.#changedAt : 0
    const patienceMs = Math.min(IMPAIRED_PAUSE.share * impairedMs, IMPAIRED_PAUSE.maxMs)
    this.#dueAt = now() + Math.max(pauseMs, patienceMs * (1 - random() / 2))
  }
}
