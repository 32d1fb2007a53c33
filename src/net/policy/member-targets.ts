/**
 * Chooses whom a member dials: configured (*bootstrap*) addresses, peers of the address book, and addresses that were
 * discovered on the network. Each has its own backoff.
 *
 * `neighbourhood.ts` ranks them: neighbours on a hash ring are always dialled; others and bootstrap addresses only
 * while links are missing, and after that occasionally a random one. A daemon with too many links *prunes* some. Even
 * with enough links, the *search* dials members that no chain of links reaches (`search.ts`).
 *
 * A discovered address cannot be trusted: anybody on the network can announce anything. So only a few are kept, for a short
 * time, and outside of the address book. A peer that answers there and is admitted goes into the book like any other.
 *
 * With a *roster*, a signed list of members, membership does not depend on addresses. So a peer that answers in place
 * of another, as a machine with a new disk does, counts as discovered there. The *fallback* addresses, which come from
 * the roster and from join tickets (`dial/fallback.ts`), are tried too.
 */
import type { AddressBook } from '../address/address-book.ts'
import { addressWithoutPeerId, parseAddress } from '../address/addresses.ts'
import type { Log } from '../../log.ts'
import { shuffled, selectPeersToDial } from './neighbourhood.ts'
import type { RosterPort } from '../roster-port.ts'
import type { PeerId } from '../transport.ts'
import { selectForSearch } from './search.ts'
import { backoffMs, BLIP_MS, isFailure, pathOf } from './targets.ts'
import type {
  BackoffTuning,
  Dial,
  DialDueAt,
  DialFailure,
  Environment,
  MissingPeer,
  Targets,
} from './targets.ts'

export interface MemberDialTuning extends BackoffTuning {
  /** Peers are dialled while there are fewer links than this. */
  linksWanted: number
  /** How often one more peer is dialled if there are enough links. */
  exploreIntervalMs: number
}

/**
 * This many dials may run at once. Fewer would let dead addresses delay a good one, and more would cost too much
 * traffic.
 */
const PARALLEL_DIALS_MAX = 8
/** A peer with more consecutive failures than this counts as unlikely to answer, and is dialled last. */
const LIKELY_FAILURES_MAX = 1
/**
 * An unlikely peer counts as likely again this long after its last dial was due, because a partition may have healed
 * since.
 */
const UNLIKELY_FOR_MS = 10 * 60_000
/** Bounds the peers that were discovered and never met, because any host on the network can announce one. */
const DISCOVERED_MAX = 64
/** After this time a discovered peer that was never met is forgotten, unless it is discovered again. */
const DISCOVERED_FOR_MS = 10 * 60_000
/**
 * This many addresses keep their backoff after DNS has stopped listing them, because some names return a different
 * subset each time.
 */
const UNLISTED_MAX = 1024
/** While there is a link, rounds of fallback addresses are this far apart, because most of these addresses are dead. */
const FALLBACK_LINKED_MS = 10 * 60_000
/**
 * A longer list of bootstrap addresses counts as a *directory* of the fleet. Its untried entries are not dialled in
 * search of a partition, because most lead to members that are reachable already.
 */
const SEARCHED_BOOTSTRAP_MAX = 16
/** For how long two peers that pruned their link do not dial each other, while another path joins them. */
const PRUNE_BACKOFF_MS = 10 * 60_000
/** A daemon without a link logs why after this many failures of a peer. */
const CUT_OFF_FAILURES = 3
/** One in this many failures of a bootstrap address is logged. */
const LOGGED_FAILURE_EVERY = 8
/** At most this many different reasons for failed dials are logged in one outage. */
const CUT_OFF_REASONS_MAX = 8
/**
 * The targets are recomputed at least this often, because no event reports changes of the member list or the address
 * book.
 */
const RECONSIDER_MS = 60_000

interface Target {
  /** A configured address, or one that a configured DNS name resolves to. Absent for a peer of the address book. */
  bootstrap: string | undefined
  hasAnswered?: boolean
  /** Whether the peer has had a link with this daemon, or has answered at the address of another peer. */
  isProven?: boolean
  searchedAt?: number
  /** The peer that last answered at the address, or that is expected there. */
  peer: PeerId | undefined
  failures: number
  /**
   * Counts the failures since the last link, to decide which to log. Those right after the loss of a stable link
   * (`BLIP_MS`) are left out, because the peer may only be restarting.
   */
  reportableFailures?: number
  dueAt: number
  dial?: Dial | undefined
}

type Attempts = Pick<Target, 'bootstrap' | 'failures' | 'reportableFailures'>

export interface MemberTargetsDeps extends Environment {
  self: PeerId
  /** Tells the dialler that other dials may be due now. */
  changed: () => void
  linked: () => ReadonlySet<PeerId>
  /** Whether the peer would be admitted. */
  allows: (peer: PeerId) => boolean
  /** Whether the address leads to this process itself. */
  isOwn: (address: string) => boolean
  /** Whether the peer has left the fleet. A bootstrap address is dialled anyway: another daemon may answer there. */
  isGone?: (peer: PeerId) => boolean
  /**
   * Whether a chain of links leads to the peer. If this function is absent, there is no search for unreachable members.
   */
  isReachable?: ((peer: PeerId) => boolean) | undefined
  /**
   * Returns true while the daemon expects a new fleet to form (the setting `bootstrapExpect`) and knows of no existing
   * one. Each bootstrap address is then dialled until it answers, even if there are enough links, because a silent one
   * may belong to an existing fleet, so the new one must not form yet.
   */
  needsAllBootstrap?: () => boolean
  roster?: Pick<RosterPort, 'hasRoster' | 'isRemoved'> | undefined
  /**
   * Returns the fallback addresses for one round. Each is dialled separately, because they need not belong to the same
   * peer.
   */
  fallback?: ((isAlone: boolean) => string[]) | undefined
  book: Pick<AddressBook, 'entries' | 'get' | 'hasMet'>
  tuning: MemberDialTuning
  log: Log
}

export class MemberTargets implements Targets {
  readonly #deps: MemberTargetsDeps
  #bootstrap: Target[] = []
  /** The bootstrap targets by address, including those that DNS no longer lists. The most recently listed is last. */
  readonly #byAddress = new Map<string, Target>()
  readonly #byPeer = new Map<PeerId, Target>()
  /** Peers that must not be dialled before a given time. */
  readonly #paused = new Map<PeerId, number>()
  /** Peers whose link was pruned, with the time before which only the search may dial them. */
  readonly #pruned = new Map<PeerId, number>()
  /** Peers whose stalled link awaits a replacement. */
  readonly #replacing = new Set<PeerId>()
  readonly #discovered = new Map<PeerId, { addresses: string[]; until: number }>()
  #exploreAt = Infinity
  /**
   * `rounds` counts the rounds of the search for unreachable members, and sets its backoff. The loss of a stable
   * link resets it.
   */
  readonly #search = { rounds: 0, dueAt: 0, dialling: 0 }
  /** Rounds of fallback addresses since the last link was lost. `endedAt` is infinite while a round is under way. */
  readonly #fallback = { rounds: 0, endedAt: Infinity, pauseMs: 0 }
  /** The reasons that were logged since the last link was lost. */
  readonly #cutOffReasons = new Set<string>()
  #blipEndsAt = -Infinity
  #dialling = 0

  constructor(bootstrap: readonly string[], deps: MemberTargetsDeps) {
    this.#deps = deps
    this.#listBootstrap(bootstrap)
    this.#scheduleExploratoryDial()
    this.#scheduleFallbackDials()
  }

  setBootstrap(addresses: readonly string[]): void {
    this.#listBootstrap(addresses)
    this.#deps.changed()
  }

  #listBootstrap(addresses: readonly string[]): void {
    this.#bootstrap = [...new Set(addresses)].map((address) => {
      const target = this.#byAddress.get(address) ?? {
        bootstrap: address,
        peer: parseAddress(address).peer ?? latestPeerWithAddress(this.#deps.book, address),
        failures: 0,
        dueAt: 0,
      }
      this.#byAddress.delete(address)
      this.#byAddress.set(address, target)
      return target
    })
    const surplus = this.#byAddress.size - this.#bootstrap.length - UNLISTED_MAX
    for (const address of [...this.#byAddress.keys()].slice(0, Math.max(0, surplus))) {
      this.#byAddress.delete(address)
    }
  }

  /**
   * A link was lost. If it was short, it counts as a failure, although the dial succeeded. Otherwise two peers that refuse
   * each other would connect repeatedly without a pause.
   */
  linkDown(peer: PeerId, stable: boolean): void {
    if (this.#deps.book.get(peer) !== undefined) this.#targetFromAddressBook(peer)
    if (stable) {
      this.#blipEndsAt = this.#deps.now() + BLIP_MS
      this.#cutOffReasons.clear()
      Object.assign(this.#fallback, { rounds: 0, pauseMs: 0 })
      this.#searchSoon()
    }
    for (const target of this.#allTargets().filter((one) => one.peer === peer)) {
      target.isProven = true
      if (stable) target.failures = 0
      else target.failures++
      target.dueAt = this.#deps.now() + this.#backoffMs(target.failures)
    }
    this.#deps.changed()
  }

  setReplacing(peer: PeerId, isReplacing: boolean): void {
    if (!isReplacing) return void this.#replacing.delete(peer)
    this.#replacing.add(peer)
    this.linkDown(peer, true)
  }

  /** The linked peers, without those that await a replacement. */
  #linked(): ReadonlySet<PeerId> {
    const linked = this.#deps.linked()
    if (this.#replacing.size === 0) return linked
    return new Set([...linked].filter((peer) => !this.#replacing.has(peer)))
  }

  /** The book has new addresses of these peers. They are tried soon, even if the old ones have failed for long. */
  onAddressesLearned(peers: Iterable<PeerId>): void {
    for (const peer of peers) {
      const target = this.#byPeer.get(peer)
      if (target !== undefined && !this.#linked().has(peer)) this.#retrySoon(target)
    }
    this.#deps.changed()
  }

  /** A peer was announced on the network. */
  onPeerDiscovered(peer: PeerId, addresses: string[]): void {
    this.#addDiscoveredPeer(peer, addresses)
    this.#deps.changed()
  }

  #addDiscoveredPeer(peer: PeerId, addresses: string[]): void {
    const known = this.#discovered.delete(peer)
    if (!known && this.#discovered.size >= DISCOVERED_MAX) return
    this.#discovered.set(peer, { addresses, until: this.#deps.now() + DISCOVERED_FOR_MS })
  }

  #searchSoon(): void {
    this.#search.rounds = 0
    this.#search.dueAt = Math.min(this.#search.dueAt, this.#deps.now() + this.#backoffMs(0))
  }

  /** Call this when the roster, allow list or network secrets change, because a refused peer may be admitted now. */
  resetBackoff(): void {
    for (const target of this.#allTargets()) this.#retrySoon(target)
    this.#deps.changed()
  }

  #retrySoon(target: Target): void {
    target.failures = 0
    target.dueAt = Math.min(target.dueAt, this.#deps.now() + this.#backoffMs(0))
  }

  /** Does not dial a peer for a while. */
  pause(peer: PeerId, ms: number): void {
    this.#paused.set(peer, this.#deps.now() + ms)
    this.#deps.changed()
  }

  /** Delays the next dial to a peer whose link one end closes because it has enough links. */
  onLinkPruned(peer: PeerId): void {
    this.#pruned.set(peer, this.#deps.now() + PRUNE_BACKOFF_MS)
  }

  resume(peer: PeerId): void {
    this.#paused.delete(peer)
    this.#pruned.delete(peer)
    this.#deps.changed()
  }

  #allTargets(): Target[] {
    return [...this.#bootstrap, ...this.#byPeer.values()]
  }

  takeDueDials(most: number, dueAtOf: DialDueAt): { dials: Dial[]; nextAt: number } {
    const now = this.#deps.now()
    const dials: Dial[] = []
    if (most < 1) return { dials, nextAt: Infinity }
    this.#pruneExpired(now)
    const exploring = now >= this.#exploreAt
    if (exploring) this.#scheduleExploratoryDial()
    let nextAt = Math.min(
      this.#exploreAt,
      now + RECONSIDER_MS,
      this.#beginFallbackRound(now, dials),
    )
    const waiting: Target[] = []
    for (const target of this.#targetsByPriority(exploring)) {
      const { peer = '' } = target
      let dueAt = Math.max(target.dueAt, this.#paused.get(peer) ?? 0, this.#pruned.get(peer) ?? 0)
      if (dueAt <= now) dueAt = dueAtOf(this.#addressesOf(target))
      if (dueAt > now) nextAt = Math.min(nextAt, dueAt)
      else if (most < Infinity) waiting.push(target)
      else if (this.#dialling < PARALLEL_DIALS_MAX) dials.push(this.#dial(target))
    }
    // When the number of dials is limited, the longest overdue target goes first. In order of priority, a few dead
    // bootstrap addresses would take every dial.
    waiting.sort((a, b) => a.dueAt - b.dueAt)
    for (const target of waiting.slice(0, most)) dials.push(this.#dial(target))
    return { dials, nextAt: Math.min(nextAt, this.#beginSearchRound(now, dials)) }
  }

  /**
   * Returns the former neighbours and bootstrap addresses with which a link is wanted. A daemon without a working link
   * wants a link with any known peer.
   */
  missingPeers(isCutOff: boolean): MissingPeer[] {
    const { isReachable, isOwn, allows, isGone, book, tuning } = this.#deps
    const links = this.#linked()
    const isDirectory = this.#bootstrap.length > SEARCHED_BOOTSTRAP_MAX
    const missing = new Map<string, MissingPeer>()
    for (const target of this.#allTargets()) {
      const { bootstrap, peer, isProven = false } = target
      if (!isCutOff && !isProven && (bootstrap === undefined || isDirectory)) continue
      const name = peer ?? bootstrap ?? ''
      if (missing.has(name) || links.has(name) || this.#paused.has(name)) continue
      if (peer !== undefined && (!allows(peer) || isGone?.(peer) === true)) continue
      // `isReachable` still counts a stalled link as a path, so it is not asked about a peer that may depend on one.
      const mayHavePath = peer !== undefined && !isCutOff && !this.#replacing.has(peer)
      const hasPath = mayHavePath && isReachable?.(peer) === true
      if (hasPath && (links.size >= tuning.linksWanted || this.#pruned.has(name))) continue
      // An address that has never worked may be private to another site.
      if (bootstrap === undefined && !isCutOff && !book.hasMet(name)) continue
      const address = bootstrap ?? this.#addressesOfPeer(name)[0]
      if (address === undefined || (bootstrap !== undefined && isOwn(bootstrap))) continue
      missing.set(name, {
        peer,
        address: pathOf(address),
        isPreferred: bootstrap !== undefined || book.hasMet(name),
        addresses: () => this.#addressesOfPeer(name),
        isNeeded: isProven && !hasPath,
        dialInProgress: () => target.dial ?? this.#byPeer.get(name)?.dial,
        dialNow: (answered, resetsBackoff) => {
          const dial = this.#dial(target, answered)
          if (resetsBackoff) target.failures = 0
          return dial
        },
      })
    }
    return [...missing.values()]
  }

  /** Adds a round of the search to `dials` if one is due. Returns when the next one is. */
  #beginSearchRound(now: number, dials: Dial[]): number {
    const { isReachable } = this.#deps
    const search = this.#search
    if (isReachable === undefined) return Infinity
    if (now < search.dueAt) return search.dueAt
    search.dueAt = now + this.#backoffMs(++search.rounds)
    const unreached = this.#unreachedTargets(isReachable).map((target) => ({
      target,
      isProven: this.#isProven(target),
      searchedAt: target.searchedAt ?? 0,
    }))
    for (const { target } of selectForSearch(unreached, search.dialling, this.#deps.random)) {
      target.searchedAt = now
      search.dialling++
      dials.push(this.#attempt(target, () => search.dialling--))
    }
    return search.dueAt
  }

  /**
   * Returns the targets that no chain of links reaches, and that ordinary dials skip because there are enough links or
   * theirs was pruned.
   */
  #unreachedTargets(isReachable: (peer: PeerId) => boolean): Target[] {
    const busy = this.#busyPeers()
    const isDirectory = this.#bootstrap.length > SEARCHED_BOOTSTRAP_MAX
    const bootstrap = this.#bootstrap.filter((target) => {
      if (!this.#mayDialBootstrap(target, busy)) return false
      const { peer, failures } = target
      return peer === undefined ? !isDirectory || failures > 0 : !isReachable(peer)
    })
    for (const { peer } of bootstrap) if (peer !== undefined) busy.add(peer)
    const others = this.#unlinkedPeers(busy).filter((peer) => !isReachable(peer))
    const isFull = this.#isFull()
    return [...bootstrap, ...others.map((peer) => this.#targetFromAddressBook(peer))].filter(
      ({ peer = '' }) => !this.#paused.has(peer) && (isFull || this.#pruned.has(peer)),
    )
  }

  #isProven({ bootstrap, isProven, peer = '' }: Target): boolean {
    return bootstrap !== undefined || isProven === true || this.#deps.book.hasMet(peer)
  }

  /** Adds a round of fallback addresses to `dials` if one is due. Returns when the next one is. */
  #beginFallbackRound(now: number, dials: Dial[]): number {
    const { fallback, roster } = this.#deps
    if (fallback === undefined || roster?.hasRoster !== true) return Infinity
    const isAlone = this.#linked().size === 0
    const { endedAt, pauseMs } = this.#fallback
    const dueAt = endedAt + (isAlone ? pauseMs : FALLBACK_LINKED_MS)
    if (dueAt > now) return dueAt
    const left = new Set(fallback(isAlone))
    if (left.size === 0) {
      this.#scheduleFallbackDials()
      return now + this.#fallback.pauseMs
    }
    this.#fallback.endedAt = Infinity
    const attempts = { bootstrap: undefined, failures: this.#fallback.rounds }
    for (const address of left) {
      const onEnd: Dial['onEnd'] = (outcome) => {
        if (isFailure(outcome)) this.#onDialFailed(attempts, [address], outcome)
        left.delete(address)
        if (left.size === 0) this.#scheduleFallbackDials()
      }
      dials.push({ addresses: [address], onEnd })
    }
    return Infinity
  }

  #scheduleFallbackDials(): void {
    this.#fallback.pauseMs = this.#backoffMs(++this.#fallback.rounds)
    this.#fallback.endedAt = this.#deps.now()
  }

  #pruneExpired(now: number): void {
    for (const pauses of [this.#paused, this.#pruned])
      for (const [peer, until] of pauses) if (until <= now) pauses.delete(peer)
    for (const [peer, { until }] of this.#discovered) {
      if (until <= now) this.#discovered.delete(peer)
    }
    for (const [peer, { dial }] of this.#byPeer) {
      const known = this.#deps.book.get(peer) !== undefined || this.#discovered.has(peer)
      if (!known && dial === undefined) this.#byPeer.delete(peer)
    }
  }

  /** Yields the targets that should be dialled now or later, the most urgent first. */
  *#targetsByPriority(exploring: boolean): Generator<Target> {
    const { self } = this.#deps
    const busy = this.#busyPeers()
    const isFull = (): boolean => this.#isFull()
    const needed = new Set(
      this.#deps.needsAllBootstrap?.() === true ? this.#unansweredBootstrapTargets() : [],
    )
    yield* needed
    const bootstrap = this.#bootstrap.filter(
      (one) => !needed.has(one) && this.#mayDialBootstrap(one, busy),
    )
    if (isFull() && exploring) {
      const book = this.#unlinkedPeers(busy).map((peer) => this.#targetFromAddressBook(peer))
      yield* shuffled([...bootstrap, ...book], this.#deps.random).slice(0, 1)
    }
    for (const target of bootstrap) {
      if (isFull()) break
      if (target.peer !== undefined) busy.add(target.peer)
      yield target
    }
    const unlinked = this.#unlinkedPeers(busy)
    const likely = unlinked.filter((peer) => this.#isLikelyReachable(peer))
    const unlikely = unlinked.filter((peer) => !this.#isLikelyReachable(peer))
    // Peers that are being dialled count as linked. Otherwise the next ring neighbour would be dialled as well.
    const { hashRingPeers: ring, randomPeers: others } = selectPeersToDial(
      { self, linked: busy, likely, unlikely },
      this.#deps.random,
    )
    for (const peer of ring) yield this.#targetFromAddressBook(peer)
    for (const peer of others) {
      if (isFull()) return
      yield this.#targetFromAddressBook(peer)
    }
  }

  /** Returns the peers that are linked or being dialled. */
  #busyPeers(): Set<PeerId> {
    const busy = new Set(this.#linked())
    for (const { dial, peer } of this.#allTargets())
      if (dial !== undefined && peer !== undefined) busy.add(peer)
    return busy
  }

  #isFull(): boolean {
    return this.#linked().size + this.#dialling >= this.#deps.tuning.linksWanted
  }

  #unansweredBootstrapTargets(): Target[] {
    return this.#bootstrap.filter(
      ({ bootstrap = '', hasAnswered, dial }) =>
        hasAnswered !== true && dial === undefined && !this.#deps.isOwn(bootstrap),
    )
  }

  /**
   * A bootstrap address may be dialled unless it is this daemon's own, or its peer is linked, being dialled or not
   * admitted.
   */
  #mayDialBootstrap(target: Target, busy: ReadonlySet<PeerId>): boolean {
    if (target.dial !== undefined || this.#deps.isOwn(target.bootstrap ?? '')) return false
    const { peer, bootstrap = '' } = target
    if (peer === undefined) return true
    // A removed member's replacement may answer at its address, unless the address includes the old peer id.
    const isVacant = this.#deps.roster?.isRemoved(peer) === true && !bootstrap.includes('/p2p/')
    return isVacant || (!busy.has(peer) && this.#deps.allows(peer))
  }

  #unlinkedPeers(busy: ReadonlySet<PeerId>): PeerId[] {
    const peers = new Set<PeerId>()
    for (const { peer, addresses } of this.#deps.book.entries()) {
      if (addresses.length > 0 && this.#deps.isGone?.(peer) !== true) peers.add(peer)
    }
    for (const peer of this.#discovered.keys()) peers.add(peer)
    return [...peers].filter((peer) => !busy.has(peer) && this.#deps.allows(peer))
  }

  #isLikelyReachable(peer: PeerId): boolean {
    const target = this.#byPeer.get(peer)
    if (target === undefined || target.failures <= LIKELY_FAILURES_MAX) return true
    return this.#deps.now() - target.dueAt > UNLIKELY_FOR_MS
  }

  #scheduleExploratoryDial(): void {
    this.#exploreAt =
      this.#deps.now() + this.#deps.tuning.exploreIntervalMs * (0.5 + this.#deps.random())
  }

  #targetFromAddressBook(peer: PeerId): Target {
    let target = this.#byPeer.get(peer)
    if (target === undefined) {
      // The first dial is delayed with jitter. Otherwise the members of a fleet that starts together would dial each
      // other in both directions.
      const dueAt = this.#deps.now() + this.#backoffMs(0)
      target = { bootstrap: undefined, peer, failures: 0, dueAt }
      this.#byPeer.set(peer, target)
    }
    return target
  }

  #dial(target: Target, answered?: string): Dial {
    this.#dialling++
    return this.#attempt(target, () => this.#dialling--, answered)
  }

  #attempt(target: Target, release: () => void, answered?: string): Dial {
    const addresses = this.#addressesOf(target, answered)
    const onEnd: Dial['onEnd'] = (outcome) => {
      if (isFailure(outcome)) {
        target.failures++
        target.hasAnswered = false
        this.#onDialFailed(target, addresses, outcome)
      } else if (outcome !== 'cancelled') {
        target.peer = outcome.peer
        target.hasAnswered = true
        target.reportableFailures = 0
      }
      target.dial = undefined
      release()
      target.dueAt = this.#deps.now() + this.#backoffMs(target.failures)
    }
    return (target.dial = { addresses, onEnd })
  }

  /**
   * The address that has `answered` a probe (a bare TCP connect) comes first. Only a bootstrap address precedes it,
   * because failures are recorded under the first address.
   */
  #addressesOf({ bootstrap, peer = '', failures }: Target, answered?: string): string[] {
    const first = answered === undefined || peer === '' ? [] : [`${answered}/p2p/${peer}`]
    const ofPeer = [...new Set([...first, ...this.#addressesOfPeer(peer)])]
    if (bootstrap === undefined) return ofPeer
    // The peer may have moved, and nothing else dials it while its bootstrap address is tried.
    const isOther = (address: string): boolean =>
      addressWithoutPeerId(address) !== addressWithoutPeerId(bootstrap)
    const isFirstAttempt = failures === 0 && answered === undefined
    return [bootstrap, ...(isFirstAttempt ? [] : ofPeer.filter(isOther))]
  }

  #addressesOfPeer(peer: PeerId): string[] {
    const known = this.#deps.book.get(peer)?.addresses ?? []
    const found = this.#discovered.get(peer)?.addresses ?? []
    return [...new Set([...found, ...known])].map((address) => `${address}/p2p/${peer}`)
  }

  #onDialFailed(target: Attempts, addresses: string[], failure: DialFailure): void {
    const { self, roster, linked } = this.#deps
    this.#logFailure(target, addresses, failure.reason)
    if (roster?.hasRoster !== true) return
    for (const peer of failure.otherPeers) {
      if (peer === self || linked().has(peer)) continue
      const isNews = !this.#discovered.has(peer)
      this.#addDiscoveredPeer(peer, addresses.map(addressWithoutPeerId))
      if (!isNews || !this.#discovered.has(peer)) continue
      // The peer that answered may be the replacement of the only member through which this daemon reached the rest of
      // the fleet. So the search gives it the priority of a peer that has had a link.
      this.#targetFromAddressBook(peer).isProven = true
      this.#searchSoon()
    }
  }

  /**
   * The first failure of a bootstrap address is logged, and then one in `LOGGED_FAILURE_EVERY`. A member of a roster
   * may have no such address, so it logs each reason once while it has no link.
   */
  #logFailure(target: Attempts, addresses: string[], reason: string): void {
    const { isOwn, linked, roster, log, now } = this.#deps
    const { bootstrap, failures, reportableFailures = 0 } = target
    const isBlip = now() < this.#blipEndsAt
    if (bootstrap !== undefined && !isOwn(bootstrap) && !isBlip) {
      target.reportableFailures = reportableFailures + 1
      if (reportableFailures % LOGGED_FAILURE_EVERY === 0)
        return log.warn({ address: bootstrap, reason }, 'bootstrap peer not reached; retrying')
    }
    const reasons = this.#cutOffReasons
    const isCutOff = bootstrap === undefined && roster?.hasRoster === true && linked().size === 0
    const isNews = !reasons.has(reason) && reasons.size < CUT_OFF_REASONS_MAX
    if (isCutOff && isNews && !isBlip && failures >= CUT_OFF_FAILURES) {
      reasons.add(reason)
      log.warn({ addresses, reason }, 'no member is reached; retrying')
    } else log.debug({ addresses, failures, reason }, 'dial failed')
  }

  #backoffMs(failures: number): number {
    return backoffMs(this.#deps.tuning, failures, this.#deps.random)
  }
}

/** The peer that was seen last at an address. Addresses are reused, so the book may have several. */
function latestPeerWithAddress(
  book: MemberTargetsDeps['book'],
  address: string,
): PeerId | undefined {
  return [...book.entries()].findLast(({ addresses }) => addresses.includes(address))?.peer
}
