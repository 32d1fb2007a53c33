/**
 * The dial loop. It tries bootstrap addresses, peers of the address book, and addresses that were discovered on the network
 * for as long as the transport runs. Each has its own exponential backoff with jitter.
 *
 * `neighbourhood.ts` decides whom to dial: peers on the ring always; others and bootstrap addresses only while links are
 * missing, and after that occasionally a random one. Enough links do not end the search for members that no path reaches
 * (`search.ts`).
 *
 * A discovered address cannot be trusted: anybody on the network can announce anything. So only a few are kept, for a short
 * time, and outside of the address book. A peer that answers there and is admitted goes into the book like any other.
 *
 * With a roster, membership does not depend on addresses. So a peer that answers in place of another is discovered there, as
 * a hub with a new disk is, and the addresses of `fallback.ts` are tried, too.
 */
import type { AddressBook } from '../address/address-book.ts'
import { addressWithoutPeerId, parseAddress } from '../address/addresses.ts'
import { classifyDialError, mismatchedPeerIdsOf } from '../connect/connect-errors.ts'
import type { Log } from '../../log.ts'
import { shuffled, selectPeersToDial } from '../policy/neighbourhood.ts'
import type { RosterPort } from '../roster-port.ts'
import type { PeerId } from '../transport.ts'
import { selectForSearch } from '../policy/search.ts'

export interface DialTuning {
  /** Backoff after the first failure; doubles with each. */
  dialBackoffMinMs: number
  dialBackoffMaxMs: number
  /** Peers are dialled while there are fewer links than this. */
  linksWanted: number
  /** How often one more peer is dialled if there are enough links. */
  exploreIntervalMs: number
}

/** Dials at the same time. Many dead addresses must not delay a good one for long, nor cost much. */
const PARALLEL_DIALS_MAX = 8
/** After this many failures in a row a peer counts as gone. */
const LIKELY_FAILURES_MAX = 1
/** How long after the last attempt such a peer is tried again. The fleet may have been partitioned, and have healed since. */
const UNLIKELY_FOR_MS = 10 * 60_000
/** Peers that were discovered but never met. The network may be full of untrusted hosts. */
const DISCOVERED_MAX = 64
/** After this time a discovered peer that was never met is forgotten, unless it is discovered again. */
const DISCOVERED_FOR_MS = 10 * 60_000
/** Addresses that a name no longer lists keep their backoff, because some names list another part each time. */
const UNLISTED_MAX = 1024
/** Pause between rounds of fallback addresses while there is a link. Most of them lead nowhere. */
const FALLBACK_LINKED_MS = 10 * 60_000
/** More bootstrap addresses are a directory of the fleet, most of which lead to members that a path reaches. */
const SEARCHED_BOOTSTRAP_MAX = 16
/** For how long two peers that pruned their link do not dial each other, while another path joins them. */
const PRUNE_BACKOFF_MS = 10 * 60_000
/** A daemon without a link logs why after this many failures of a peer, so that a quick restart of its hub passes. */
const CUT_OFF_FAILURES = 3
/** Different reasons that are logged in one outage. */
const CUT_OFF_REASONS_MAX = 8

interface Target {
  /** A configured address, or one of a configured name; absent for a peer of the address book. */
  bootstrap: string | undefined
  hasAnswered?: boolean
  /** It was a neighbour, or has answered in place of one. */
  isProven?: boolean
  searchedAt?: number
  /** The peer that answered there, or that must answer. */
  peer: PeerId | undefined
  failures: number
  /** Monotonic, like all times here: if the clock is set back, dialling must continue. */
  dueAt: number
  dialling: boolean
}

type Attempts = Pick<Target, 'bootstrap' | 'failures'>

export interface DiallerDeps {
  self: PeerId
  /** Dials until a link is up. */
  dial: (addresses: string[]) => Promise<PeerId>
  /** The linked peers. */
  linked: () => ReadonlySet<PeerId>
  /** Whether the peer would be admitted. */
  allows: (peer: PeerId) => boolean
  /** Whether the address leads to this process itself. */
  isOwn: (address: string) => boolean
  /** Whether the peer has left the fleet. A bootstrap address is dialled anyway: another daemon may answer there. */
  isGone?: (peer: PeerId) => boolean
  /** Whether some path leads to the peer. Without it, nobody is searched for. */
  isReachable?: ((peer: PeerId) => boolean) | undefined
  /** Whether each bootstrap address is dialled until it has answered, even if there are enough links. */
  needsAllBootstrap?: () => boolean
  roster?: Pick<RosterPort, 'hasRoster' | 'isRemoved'> | undefined
  /** The addresses for one round, each of another peer or of none. */
  fallback?: ((isAlone: boolean) => string[]) | undefined
  book: AddressBook
  tuning: DialTuning
  log: Log
}

export class Dialler {
  readonly #deps: DiallerDeps
  #bootstrap: Target[] = []
  /** Bootstrap targets, also those that are no longer listed; the latest last. */
  readonly #byAddress = new Map<string, Target>()
  readonly #byPeer = new Map<PeerId, Target>()
  /** Peers that must not be dialled before a given time. */
  readonly #paused = new Map<PeerId, number>()
  /** The same for all but the search. */
  readonly #pruned = new Map<PeerId, number>()
  readonly #discovered = new Map<PeerId, { addresses: string[]; until: number }>()
  #exploreAt = Infinity
  /** `rounds` counts from the last link that was lost. */
  readonly #search = { rounds: 0, dueAt: 0, dialling: 0 }
  /** Rounds of fallback addresses since the last link was lost. `endedAt` is infinite while a round is under way. */
  readonly #fallback = { rounds: 0, endedAt: Infinity, pauseMs: 0 }
  /** The reasons that were logged since the last link was lost. */
  readonly #cutOffReasons = new Set<string>()
  #timer: NodeJS.Timeout | undefined
  #running = false
  #dialling = 0

  constructor(bootstrap: readonly string[], deps: DiallerDeps) {
    this.#deps = deps
    this.setBootstrap(bootstrap)
  }

  setBootstrap(addresses: readonly string[]): void {
    this.#bootstrap = [...new Set(addresses)].map((address) => {
      const target = this.#byAddress.get(address) ?? {
        bootstrap: address,
        peer: parseAddress(address).peer ?? latestPeerWithAddress(this.#deps.book, address),
        failures: 0,
        dueAt: 0,
        dialling: false,
      }
      this.#byAddress.delete(address)
      this.#byAddress.set(address, target)
      return target
    })
    const surplus = this.#byAddress.size - this.#bootstrap.length - UNLISTED_MAX
    for (const address of [...this.#byAddress.keys()].slice(0, Math.max(0, surplus))) {
      this.#byAddress.delete(address)
    }
    this.#tick()
  }

  start(): void {
    this.#running = true
    this.#scheduleExploratoryDial()
    this.#scheduleFallbackDials()
    this.#tick()
  }

  stop(): void {
    this.#running = false
    clearTimeout(this.#timer)
  }

  /**
   * A link was lost. If it was short, it counts as a failure, although the dial succeeded. Otherwise two peers that refuse
   * each other would connect repeatedly without a pause.
   */
  linkDown(peer: PeerId, stable: boolean): void {
    if (this.#deps.book.get(peer) !== undefined) this.#targetFromAddressBook(peer)
    if (stable) {
      this.#cutOffReasons.clear()
      Object.assign(this.#fallback, { rounds: 0, pauseMs: 0 })
      this.#searchSoon()
    }
    for (const target of this.#dialTargetsForPeer(peer)) {
      target.isProven = true
      if (stable) target.failures = 0
      else target.failures++
      target.dueAt = performance.now() + this.#backoffMs(target.failures)
    }
    this.#tick()
  }

  /** The book has new addresses of these peers. They are tried soon, even if the old ones have failed for long. */
  onAddressesLearned(peers: Iterable<PeerId>): void {
    for (const peer of peers) this.#retrySoon(peer)
    this.#tick()
  }

  /** A peer was announced on the network. */
  onPeerDiscovered(peer: PeerId, addresses: string[]): void {
    this.#addDiscoveredPeer(peer, addresses)
    this.#tick()
  }

  #addDiscoveredPeer(peer: PeerId, addresses: string[]): void {
    const known = this.#discovered.delete(peer)
    if (!known && this.#discovered.size >= DISCOVERED_MAX) return
    this.#discovered.set(peer, { addresses, until: performance.now() + DISCOVERED_FOR_MS })
  }

  #searchSoon(): void {
    this.#search.rounds = 0
    this.#search.dueAt = Math.min(this.#search.dueAt, performance.now() + this.#backoffMs(0))
  }

  /** A peer that was refused may be admitted now, so it is dialled without waiting for a long backoff. */
  resetBackoff(): void {
    for (const target of [...this.#bootstrap, ...this.#byPeer.values()]) {
      target.failures = 0
      target.dueAt = Math.min(target.dueAt, performance.now() + this.#backoffMs(0))
    }
    this.#tick()
  }

  #retrySoon(peer: PeerId): void {
    const target = this.#byPeer.get(peer)
    if (target === undefined || this.#deps.linked().has(peer)) return
    target.failures = 0
    target.dueAt = Math.min(target.dueAt, performance.now() + this.#backoffMs(0))
  }

  /** Does not dial a peer for a while. */
  pause(peer: PeerId, ms: number): void {
    this.#paused.set(peer, performance.now() + ms)
    this.#tick()
  }

  /** One of the two ends closes the link, because it has enough. */
  onLinkPruned(peer: PeerId): void {
    this.#pruned.set(peer, performance.now() + PRUNE_BACKOFF_MS)
  }

  resume(peer: PeerId): void {
    this.#paused.delete(peer)
    this.#pruned.delete(peer)
    this.#tick()
  }

  *#dialTargetsForPeer(peer: PeerId): Generator<Target> {
    for (const target of this.#bootstrap) if (target.peer === peer) yield target
    const target = this.#byPeer.get(peer)
    if (target !== undefined) yield target
  }

  /** Dials everything that is due, and sets a timer for the next time. */
  #tick(): void {
    if (!this.#running) return
    clearTimeout(this.#timer)
    const now = performance.now()
    this.#pruneExpired(now)
    const exploring = now >= this.#exploreAt
    if (exploring) this.#scheduleExploratoryDial()
    let next = Math.min(this.#exploreAt, this.#dialFallbackAddressesIfDue(now))
    for (const target of this.#targetsByPriority(exploring)) {
      const { peer = '' } = target
      const dueAt = Math.max(target.dueAt, this.#paused.get(peer) ?? 0, this.#pruned.get(peer) ?? 0)
      if (dueAt > now) next = Math.min(next, dueAt)
      else if (this.#dialling < PARALLEL_DIALS_MAX) this.#dial(target)
    }
    next = Math.min(next, this.#searchIfDue(now))
    this.#timer = setTimeout(() => this.#tick(), Math.min(next - now, TICK_MS_MAX))
  }

  /** Begins a round of the search if one is due. Returns when the next one is. */
  #searchIfDue(now: number): number {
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
    for (const { target } of selectForSearch(unreached, search.dialling, Math.random)) {
      target.searchedAt = now
      search.dialling++
      this.#attempt(target, () => search.dialling--)
    }
    return search.dueAt
  }

  /** Those that no path reaches, and that the dial loop leaves out. */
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

  /** Begins a round of fallback addresses if one is due. Returns when the next one is. */
  #dialFallbackAddressesIfDue(now: number): number {
    const { fallback, roster, linked, dial } = this.#deps
    if (fallback === undefined || roster?.hasRoster !== true) return Infinity
    const isAlone = linked().size === 0
    const { endedAt, pauseMs } = this.#fallback
    const dueAt = endedAt + (isAlone ? pauseMs : FALLBACK_LINKED_MS)
    if (dueAt > now) return dueAt
    this.#fallback.endedAt = Infinity
    const dials = fallback(isAlone).map((address) =>
      dial([address]).catch((error: unknown) =>
        this.#onDialFailed(
          { bootstrap: undefined, failures: this.#fallback.rounds },
          [address],
          error,
        ),
      ),
    )
    void Promise.allSettled(dials).then(() => {
      this.#scheduleFallbackDials()
      this.#tick()
    })
    return Infinity
  }

  #scheduleFallbackDials(): void {
    this.#fallback.pauseMs = this.#backoffMs(++this.#fallback.rounds)
    this.#fallback.endedAt = performance.now()
  }

  #pruneExpired(now: number): void {
    for (const pauses of [this.#paused, this.#pruned])
      for (const [peer, until] of pauses) if (until <= now) pauses.delete(peer)
    for (const [peer, { until }] of this.#discovered) {
      if (until <= now) this.#discovered.delete(peer)
    }
    for (const [peer, { dialling }] of this.#byPeer) {
      const known = this.#deps.book.get(peer) !== undefined || this.#discovered.has(peer)
      if (!known && !dialling) this.#byPeer.delete(peer)
    }
  }

  /** What should be dialled now or later, the most urgent first. */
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
      yield* shuffled([...bootstrap, ...book], Math.random).slice(0, 1)
    }
    for (const target of bootstrap) {
      if (isFull()) break
      if (target.peer !== undefined) busy.add(target.peer)
      yield target
    }
    const unlinked = this.#unlinkedPeers(busy)
    const likely = unlinked.filter((peer) => this.#isLikelyReachable(peer))
    const unlikely = unlinked.filter((peer) => !this.#isLikelyReachable(peer))
    // A neighbour that is being dialled is still a neighbour. Without it, the next one would be dialled in its place.
    const { hashRingPeers: ring, randomPeers: others } = selectPeersToDial(
      { self, linked: busy, likely, unlikely },
      Math.random,
    )
    for (const peer of ring) yield this.#targetFromAddressBook(peer)
    for (const peer of others) {
      if (isFull()) return
      yield this.#targetFromAddressBook(peer)
    }
  }

  /** Those that are linked, or being dialled. */
  #busyPeers(): Set<PeerId> {
    const busy = new Set(this.#deps.linked())
    for (const { dialling, peer } of [...this.#bootstrap, ...this.#byPeer.values()])
      if (dialling && peer !== undefined) busy.add(peer)
    return busy
  }

  #isFull(): boolean {
    return this.#deps.linked().size + this.#dialling >= this.#deps.tuning.linksWanted
  }

  #unansweredBootstrapTargets(): Target[] {
    return this.#bootstrap.filter(
      ({ bootstrap = '', hasAnswered, dialling }) =>
        hasAnswered !== true && !dialling && !this.#deps.isOwn(bootstrap),
    )
  }

  /** A bootstrap address that may be dialled. */
  #mayDialBootstrap(target: Target, busy: ReadonlySet<PeerId>): boolean {
    if (target.dialling || this.#deps.isOwn(target.bootstrap ?? '')) return false
    const { peer, bootstrap = '' } = target
    if (peer === undefined) return true
    // The successor of a removed member may answer, unless the address names the peer.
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
    return performance.now() - target.dueAt > UNLIKELY_FOR_MS
  }

  #scheduleExploratoryDial(): void {
    this.#exploreAt =
      performance.now() + this.#deps.tuning.exploreIntervalMs * (0.5 + Math.random())
  }

  #targetFromAddressBook(peer: PeerId): Target {
    let target = this.#byPeer.get(peer)
    if (target === undefined) {
      // Not at once: in a fleet that starts together, all would dial each other in both directions.
      const dueAt = performance.now() + this.#backoffMs(0)
      target = { bootstrap: undefined, peer, failures: 0, dueAt, dialling: false }
      this.#byPeer.set(peer, target)
    }
    return target
  }

  #dial(target: Target): void {
    this.#dialling++
    this.#attempt(target, () => this.#dialling--)
  }

  #attempt(target: Target, onEnd: () => void): void {
    const addresses = this.#addressesOf(target)
    target.dialling = true
    this.#deps
      .dial(addresses)
      .then(
        (peer) => {
          target.peer = peer
          target.hasAnswered = true
        },
        (error: unknown) => {
          target.failures++
          target.hasAnswered = false
          this.#onDialFailed(target, addresses, error)
        },
      )
      .finally(() => {
        target.dialling = false
        onEnd()
        target.dueAt = performance.now() + this.#backoffMs(target.failures)
        this.#tick()
      })
      .catch(() => {})
  }

  #addressesOf({ bootstrap, peer = '', failures }: Target): string[] {
    if (bootstrap === undefined) return this.#addressesOfPeer(peer)
    if (failures === 0) return [bootstrap]
    // The peer may have moved, and nothing else dials it while its bootstrap address is tried.
    const isOther = (address: string): boolean =>
      addressWithoutPeerId(address) !== addressWithoutPeerId(bootstrap)
    return [bootstrap, ...this.#addressesOfPeer(peer).filter(isOther)]
  }

  #addressesOfPeer(peer: PeerId): string[] {
    const known = this.#deps.book.get(peer)?.addresses ?? []
    const found = this.#discovered.get(peer)?.addresses ?? []
    return [...new Set([...found, ...known])].map((address) => `${address}/p2p/${peer}`)
  }

  #onDialFailed(target: Attempts, addresses: string[], error: unknown): void {
    const { self, roster, linked } = this.#deps
    if (!this.#running) return
    this.#logFailure(target, addresses, classifyDialError(error).reason)
    if (roster?.hasRoster !== true) return
    for (const peer of mismatchedPeerIdsOf(error)) {
      if (peer === self || linked().has(peer)) continue
      const isNews = !this.#discovered.has(peer)
      this.#addDiscoveredPeer(peer, addresses.map(addressWithoutPeerId))
      if (!isNews || !this.#discovered.has(peer)) continue
      // It may have replaced the hub of this site.
      this.#targetFromAddressBook(peer).isProven = true
      this.#searchSoon()
    }
  }

  /**
   * The first failure of a bootstrap address is logged, and then each one after the longest backoff. A member of a roster
   * may have no such address, so it logs each reason once while it has no link.
   */
  #logFailure({ bootstrap, failures }: Attempts, addresses: string[], reason: string): void {
    const { isOwn, linked, roster, log } = this.#deps
    if (bootstrap !== undefined && !isOwn(bootstrap) && failures % 8 === 1) {
      return log.warn({ address: bootstrap, reason }, 'bootstrap peer not reached; retrying')
    }
    const reasons = this.#cutOffReasons
    const isCutOff = bootstrap === undefined && roster?.hasRoster === true && linked().size === 0
    const isNews = !reasons.has(reason) && reasons.size < CUT_OFF_REASONS_MAX
    if (isCutOff && isNews && failures >= CUT_OFF_FAILURES) {
      reasons.add(reason)
      log.warn({ addresses, reason }, 'no member is reached; retrying')
    } else log.debug({ addresses, failures, reason }, 'dial failed')
  }

  #backoffMs(failures: number): number {
    const { dialBackoffMinMs, dialBackoffMaxMs } = this.#deps.tuning
    const ceiling = Math.min(dialBackoffMaxMs, dialBackoffMinMs * 2 ** Math.max(0, failures - 1))
    return ceiling * (0.5 + Math.random() / 2)
  }
}

/** Longest wait for the next tick, because a timer cannot be set to infinity. */
const TICK_MS_MAX = 60_000

/** The peer that was seen last at an address. Addresses are reused, so the book may have several. */
function latestPeerWithAddress(book: AddressBook, address: string): PeerId | undefined {
  return [...book.entries()].findLast(({ addresses }) => addresses.includes(address))?.peer
}
