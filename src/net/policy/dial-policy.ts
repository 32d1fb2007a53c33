/**
 * Decides when a daemon pings, probes, dials, and replaces a link; `Targets` says which peers it wants. It has no I/O:
 * events go in, and `step` returns what to do. `dial/dialler.ts` carries that out.
 *
 * A *path* is the route to one address, and a *probe* is a bare TCP connect that tests it. A link is *stalled* while a
 * ping on it is overdue (`link-watch.ts`). A daemon is *cut off* while it has no link that works.
 *
 * A probe costs one SYN and a dial a handshake, so silent paths are probed often (`paths.ts`) while dials back off.
 * **When a path that was down answers, the peer behind it is dialled at once**, even if a stalled link with it is still
 * open: that link waits for TCP's retransmission timer, which has doubled throughout the outage. The policy ends no
 * link. The dial does, when it has a connection that takes the place of the stalled one.
 *
 * An address that answers without leading to a link backs off (`answer-backoff.ts`), and all attempts share `budget.ts`.
 *
 * Rules: docs/internals/protocol.md#healing
 */
import type { PeerId } from '../transport.ts'
import { AnswerBackoff } from './answer-backoff.ts'
import { Budget } from './budget.ts'
import { DialRecord } from './dial-record.ts'
import { LinkWatch, SILENCE_MS } from './link-watch.ts'
import type { LinkSample } from './link-watch.ts'
import { Paths, SYN_RETRY_MS, synsWithin } from './paths.ts'
import type { PathInterest, Probe, ProbeResult } from './paths.ts'
import { isFailure, pathOf } from './targets.ts'
import type {
  BackoffTuning,
  Dial,
  DialDueAt,
  DialOutcome,
  DialStep,
  Environment,
  MissingPeer,
  Targets,
} from './targets.ts'

/** With more links than this, a write pings only the quietest one, so that its cost does not grow with the fleet. */
const CHECKED_LINKS_MAX = 4
const PROBE_INTERVAL_MS = 500
/**
 * This interval applies to a peer that is reachable through others, or that never had a link. A daemon that is cut off
 * probes all peers at the shorter interval.
 */
const UNNEEDED_PROBE_INTERVAL_MS = 5_000
/** Links that fail within this time of each other are attributed to the same outage. */
const ONE_OUTAGE_MS = 60_000
/**
 * While other links work, the probe interval is at least this share of the time since the peer was lost: 500 ms after
 * ten minutes, 72 s after a day.
 */
const PROBE_INTERVAL_SHARE = 1 / 1_200
/** When its path returns, a stalled link gets this time plus a round trip to recover before it is replaced. */
const REPLACE_GRACE_MS = 50
/**
 * A new link takes this many round trips. TCP's next retransmission comes after about as long as the link has been
 * silent already, so a link that has been silent for fewer round trips recovers before it could be replaced.
 */
const DIAL_ROUND_TRIPS = 8
/** A metered daemon probes only for this long after its network changes, since a new route can take seconds. */
const METERED_PROBING_MS = 5_000
/**
 * The machine counts as having been suspended if two `MachineSample`s are further apart than this, and the process used
 * little CPU time between them.
 */
const SLEEP_MS = 2_000
const SLEEP_CPU_SHARE = 1 / 10
/**
 * `step` runs at the first interval while a link is being checked or the daemon is cut off, and otherwise at the
 * second.
 */
const BUSY_STEP_MS = 250
const IDLE_STEP_MS = 1_000

export interface PolicyTuning extends BackoffTuning {
  /**
   * A metered daemon pays for traffic, so it pings no link after a write, and probes only after a change of its own
   * network.
   */
  isMetered: boolean
}

export type Action =
  | { type: 'dial' | 'cancel'; dial: Dial }
  | { type: 'probe'; probe: Probe }
  /** `inspect`: find out whether the kernel retransmits on this link. */
  | { type: 'ping' | 'inspect'; link: LinkSample }

export interface MachineSample {
  addresses: ReadonlySet<string>
  /** This is the wall clock, because the monotonic clock of Linux stops during a suspend. */
  wallMs: number
  /** The CPU time of this process. */
  cpuMs: number
}

/** A loss records when the last link with a peer failed, and which address and round trip it had. */
interface Loss extends Pick<LinkSample, 'address' | 'roundTripMs'> {
  at: number
}

export class DialPolicy {
  readonly #targets: Targets
  readonly #tuning: PolicyTuning
  readonly #now: Environment['now']
  readonly #backoff: AnswerBackoff
  readonly #budget: Budget
  readonly #paths: Paths
  readonly #links = new Map<PeerId, LinkWatch>()
  readonly #losses = new Map<PeerId, Loss>()
  /**
   * These peers are dialled at once in the next update, because their links need a replacement, or have ended right
   * after an outage or a suspend.
   */
  readonly #replaced = new Set<PeerId>()
  readonly #dials = new Map<Dial, DialRecord>()
  readonly #startedAt: number
  #actions: Action[] = []
  /** The peers that are wanted and have no working link. Each has the address of its last link, if it had one. */
  #missing: MissingPeer[] = []
  /** The missing peers that are probed. `#firstMissing` can appear once for each of its addresses. */
  #probed: MissingPeer[] = []
  #isCutOff = true
  /** When a link was last stalled or lost. */
  #failedAt = -Infinity
  #dialsDueAt = -Infinity
  #missingDueAt = -Infinity
  /**
   * When the last message arrived on any link. A failed dial is charged to the budget only if none has arrived since it
   * began. `#isCutOff` would not do for that, because it notices an outage late.
   */
  #heardAt = -Infinity
  /** The times of the first and the last local write since the previous step. */
  #writes: number[] = []
  #machine: MachineSample | undefined
  #localChangeAt = -Infinity
  /** When the machine woke up, or got an address while it was cut off. */
  #returnedAt = -Infinity
  /**
   * The machine has just woken up or got an address. The links are pinged in the next step, which brings fresh samples
   * of their state.
   */
  #hasJustReturned = false

  constructor(targets: Targets, tuning: PolicyTuning, { now }: Pick<Environment, 'now'>) {
    this.#targets = targets
    this.#tuning = tuning
    this.#now = now
    this.#backoff = new AnswerBackoff(tuning)
    this.#budget = new Budget(tuning)
    this.#paths = new Paths(this.#backoff)
    this.#startedAt = now()
  }

  /** Call this when the set of wanted peers, or the time of their next dial, may have changed. */
  onTargetsChanged(): void {
    this.#dialsDueAt = this.#missingDueAt = -Infinity
  }

  /** Records that this daemon has sent a write. The next regular `step` handles it, so the caller need not run one. */
  onWrite(): void {
    if (!this.#tuning.isMetered) this.#writes[Math.min(this.#writes.length, 1)] = this.#now()
  }

  /** Returns whether the machine may be on another network now. */
  onMachineSampled(machine: MachineSample): boolean {
    const before = this.#machine ?? machine
    this.#machine = machine
    const { addresses } = machine
    const gapMs = machine.wallMs - before.wallMs
    const hasSlept = gapMs > SLEEP_MS && machine.cpuMs - before.cpuMs < gapMs * SLEEP_CPU_SHARE
    for (const watch of this.#links.values()) {
      if (hasSlept) watch.sleptMs = gapMs
      const { localAddress = '' } = watch.sample
      const wasThere = before.addresses.has(localAddress)
      watch.hasLostAddress = !addresses.has(localAddress) && (wasThere || watch.hasLostAddress)
      if (watch.hasLostAddress && wasThere) this.#localChangeAt = this.#now()
      watch.hasMoved =
        watch.hasLostAddress && [...addresses].some((one) => !watch.firstAddresses.has(one))
    }
    if (!hasSlept && [...addresses].every((one) => before.addresses.has(one))) return false
    // A new address does not matter to a daemon that has working links: it is usually that of a container.
    if (!this.#isCutOff && !hasSlept) return false
    this.#localChangeAt = this.#returnedAt = this.#now()
    this.#hasJustReturned = true
    this.#paths.restart()
    this.#backoff.clear()
    this.#budget.reset()
    this.onTargetsChanged()
    for (const record of this.#dials.values()) record.onNetworkChanged()
    return true
  }

  onProbeEnded(probe: Probe, result: ProbeResult): void {
    if (result === 'answered') this.#onAnswer(probe)
    else if (result === 'silent') this.#paths.onSilence(probe)
    else this.#onAnswerWithoutLink(probe.address, true, probe.beganAt)
    const now = this.#now()
    const repeated = synsWithin(Math.min(now - probe.beganAt, probe.timeoutMs)) - 1
    this.#backoff.countSyns(probe.address, repeated, now)
  }

  /** Whether a new connection with this peer should take the place of its link. */
  isReplaceable(peer: PeerId): boolean {
    return this.#links.get(peer)?.isReplacing === true
  }

  /**
   * Marks the path of a stalled link as down, because the kernel has retransmitted on it several times without an
   * acknowledgement.
   */
  onRetransmitting({ peer, upAt, address = '' }: LinkSample): void {
    const watch = this.#links.get(peer)
    if (watch?.sample.upAt === upAt && watch.stall?.wasDown === false)
      this.#paths.probeSoon(address, 'down')
  }

  onDialStep(dial: Dial, address: string, step: DialStep, tookMs = 0): void {
    this.#dials.get(dial)?.onStep(address, step, tookMs)
  }

  /** Does nothing for a dial that was cancelled. */
  onDialEnded(dial: Dial, outcome: DialOutcome): void {
    const state = this.#dials.get(dial)
    if (state === undefined) return
    this.#dials.delete(dial)
    if (isFailure(outcome)) this.#onDialFailed(state)
    dial.onEnd(outcome)
    this.onTargetsChanged()
  }

  #onDialFailed(record: DialRecord): void {
    const now = this.#now()
    for (const path of record.paths) {
      const answer = record.answers.get(path)
      if (answer === undefined) this.#paths.onDialUnanswered(path)
      if (answer === undefined && path !== record.triggerPath) continue
      // If this address has a link already, this daemon has closed the duplicate itself, so no backoff begins.
      if (answer !== 'refused' && this.#watchAt(path) !== undefined) continue
      this.#onAnswerWithoutLink(path, answer === 'refused', record.beganAt)
      if (path === record.triggerPath && answer === 'refused') this.#backoff.onBanned(path, now)
    }
    if (this.#heardAt >= record.beganAt) return
    // Each unanswered address costs at least one packet, so that failed DNS lookups are charged too.
    const packets = Math.max(record.wastedPackets, record.paths.length - record.answers.size)
    this.#budget.spendOnDial(packets, record.handshakeBytes, now)
  }

  /** Returns the link at this address, unless it awaits a replacement. */
  #watchAt(path: string): LinkWatch | undefined {
    return [...this.#links.values()].find((one) => one.sample.address === path && !one.isReplacing)
  }

  #onAnswerWithoutLink(path: string, isRefusal: boolean, beganAt: number): void {
    if (!this.#backoff.has(path)) this.onTargetsChanged()
    this.#backoff.onAnswerWithoutLink(path, isRefusal, beganAt, this.#now())
    if (isRefusal) this.#paths.onRefusal(path)
  }

  /** Call it after each event, and at `nextAt`, with the links that are up. */
  step(links: readonly LinkSample[]): { actions: Action[]; nextAt: number } {
    const now = this.#now()
    this.#updateLinks(links, now)
    if (now >= this.#missingDueAt) this.#updateMissingPeers(now)
    if (this.#hasJustReturned) this.#onNetworkReturned()
    this.#watchPaths(now)
    const nextLinkAt = Math.min(this.#checkAfterWrite(now), this.#checkStalledLinks(now))
    const nextDialAt = this.#beginDueDials(now)
    this.#beginDueProbe(now)
    const nextProbeAt = this.#paths.nextProbeAt()
    const isBusy = nextLinkAt < Infinity || (this.#isCutOff && this.#missing.length > 0)
    const nextLookAt = now + (isBusy ? BUSY_STEP_MS : IDLE_STEP_MS)
    const actions = this.#actions
    this.#actions = []
    return { actions, nextAt: Math.min(nextLinkAt, nextDialAt, nextProbeAt, nextLookAt) }
  }

  #updateLinks(links: readonly LinkSample[], now: number): void {
    const upAt = new Map(links.map((link) => [link.peer, link.upAt]))
    for (const [peer, { sample, stall, hasMoved, isReplacing }] of this.#links) {
      if (upAt.get(peer) === sample.upAt) continue
      this.#links.delete(peer)
      this.#recordLoss(sample, now)
      // After a suspend or a move, the peer may have closed the link, and answers its next packet with a reset.
      const wasAway = hasMoved || now < this.#returnedAt + SLEEP_MS
      if (isReplacing) this.#targets.setReplacing(peer, false)
      else if (wasAway || (stall?.replaceAt ?? Infinity) < Infinity) this.#replaced.add(peer)
    }
    for (const link of links) {
      const watch = this.#links.get(link.peer) ?? new LinkWatch(link, this.#machine?.addresses)
      if (!this.#links.has(link.peer)) this.#missingDueAt = -Infinity
      this.#links.set(link.peer, watch)
      watch.update(link, this.#writes, now)
      if (watch.needsReplacement(now) !== watch.isReplacing) this.#toggleReplacing(watch, now)
      if (watch.stall?.wasDown === true) this.#failedAt = now
      if (watch.stall === undefined && !watch.isReplacing) this.#backoff.forget(link.address ?? '')
      if (link.receivedAt > this.#heardAt) this.#budget.reset()
      this.#heardAt = Math.max(this.#heardAt, link.receivedAt)
    }
    this.#writes = []
    // Probes are rate-limited, so testing the path of every link would take too long. The daemon therefore counts as
    // cut off as soon as all links are stalled and one path is known to be down.
    const watches = [...this.#links.values()].filter(({ isReplacing }) => !isReplacing)
    const isDown =
      watches.length < Math.max(1, links.length) ||
      watches.some(({ stall }) => stall?.wasDown === true)
    const isCutOff = isDown && watches.every(({ stalledAt }) => now >= stalledAt)
    if (isCutOff !== this.#isCutOff) this.onTargetsChanged()
    if (this.#isCutOff && !isCutOff) this.#backoff.clear()
    this.#isCutOff = isCutOff
  }

  #recordLoss({ peer, address, roundTripMs }: LinkSample, now: number): void {
    this.#losses.set(peer, { address, roundTripMs, at: now })
    this.#failedAt = now
    this.onTargetsChanged()
  }

  #toggleReplacing(watch: LinkWatch, now: number): void {
    const { peer, address = '' } = watch.sample
    watch.isReplacing = !watch.isReplacing
    this.#targets.setReplacing(peer, watch.isReplacing)
    if (watch.isReplacing) {
      this.#recordLoss(watch.sample, now)
      this.#replaced.add(peer)
      return
    }
    // The link has recovered, so its replacement dial is cancelled. One that has connected goes on, because the peer
    // may already have closed the old link for it.
    for (const [dial, { paths, answers }] of this.#dials)
      if (paths.includes(address) && answers.size === 0) this.#cancel(dial)
    this.onTargetsChanged()
  }

  #updateMissingPeers(now: number): void {
    // No event reports that a peer has become reachable through others, so the list is recomputed periodically.
    this.#missingDueAt = now + IDLE_STEP_MS
    this.#missing = this.#missingPeers(this.#isCutOff)
    // The daemon's other links may be stalled too, so the peer of a replaced link is dialled even if there are enough
    // links.
    if (this.#replaced.size > 0)
      for (const one of this.#missingPeers(true))
        if (this.#replaced.delete(one.peer ?? '')) this.#dialAtOnce(one)
    this.#replaced.clear()
    const first = this.#firstMissing
    const others = new Set(first?.addresses().map(pathOf))
    others.delete(first?.address ?? '')
    const other = { ...first!, isNeeded: false, isPreferred: false }
    const alternatives = Array.from(others, (address) => ({ ...other, address }))
    this.#probed = this.#backoff.selectForProbing([...this.#missing, ...alternatives])
    const peers = new Set(this.#missing.map(({ peer }) => peer))
    for (const peer of this.#losses.keys()) if (!peers.has(peer)) this.#losses.delete(peer)
  }

  #missingPeers(isCutOff: boolean): MissingPeer[] {
    return this.#targets.missingPeers(isCutOff).map((missing) => ({
      ...missing,
      address: this.#losses.get(missing.peer ?? '')?.address ?? missing.address,
    }))
  }

  /**
   * The peer that a daemon which is cut off tries first: one lost in the latest outage, or else the first missing one.
   */
  get #firstMissing(): MissingPeer | undefined {
    if (!this.#isCutOff) return undefined
    return this.#missing.find((one) => this.#isJustLost(one)) ?? this.#missing[0]
  }

  /**
   * Whether the peer was lost in the latest outage. One that was missing before is probably gone, and must not slow
   * down the probes of the others.
   */
  #isJustLost({ peer = '', isNeeded }: MissingPeer): boolean {
    return isNeeded && (this.#losses.get(peer)?.at ?? -Infinity) >= this.#failedAt - ONE_OUTAGE_MS
  }

  /**
   * Pings all links after a suspend or a change of network. Without a link it also dials at once: the peer may now be
   * reachable only at another address, which a dial finds sooner than probes do.
   */
  #onNetworkReturned(): void {
    this.#hasJustReturned = false
    for (const watch of this.#links.values()) this.#ping(watch)
    const first = this.#firstMissing
    const hasLink = [...this.#links.values()].some(({ isReplacing }) => !isReplacing)
    if (first !== undefined && !hasLink) this.#dialAtOnce(first)
  }

  #watchPaths(now: number): void {
    const isProbingPaused = this.#tuning.isMetered && now - this.#localChangeAt > METERED_PROBING_MS
    const interests: PathInterest[] = []
    for (const { stall, sample, isReplacing } of this.#links.values()) {
      if (stall === undefined || isReplacing || sample.address === undefined) continue
      const { address, roundTripMs } = sample
      const intervalMs = isProbingPaused ? Infinity : PROBE_INTERVAL_MS
      interests.push({ address, roundTripMs, intervalMs, isUrgent: true })
    }
    const first = this.#firstMissing
    for (const one of this.#probed) {
      const { peer = '', address, isNeeded } = one
      const { at = this.#startedAt, roundTripMs } = this.#losses.get(peer) ?? {}
      const baseMs = isNeeded ? PROBE_INTERVAL_MS : UNNEEDED_PROBE_INTERVAL_MS
      const onlineMs = Math.max(baseMs, (now - at) * PROBE_INTERVAL_SHARE)
      const intervalMs = isProbingPaused ? Infinity : this.#isCutOff ? PROBE_INTERVAL_MS : onlineMs
      const isUrgent = (one === first && one.isPreferred) || this.#isJustLost(one)
      interests.push({ address, roundTripMs, intervalMs, isUrgent })
    }
    this.#paths.watch(interests, now)
  }

  #beginDueProbe(now: number): void {
    const probe = this.#paths.takeProbe(now)
    if (probe === undefined) return
    this.#actions.push({ type: 'probe', probe })
    this.#backoff.onConnect(probe.address, now)
    if (this.#isCutOff) this.#budget.spend(synsWithin(probe.timeoutMs), now)
  }

  /** Pings links that have stayed silent after a local write. Returns when the next check is due. */
  #checkAfterWrite(now: number): number {
    const unconfirmed = [...this.#links.values()].filter(
      (watch) => watch.wroteAt !== undefined && watch.mayPing,
    )
    const dueAt = Math.min(...unconfirmed.map(({ wroteAt }) => wroteAt!)) + SILENCE_MS
    if (now < dueAt) return dueAt
    unconfirmed.sort((a, b) => a.sample.receivedAt - b.sample.receivedAt)
    const count = this.#links.size > CHECKED_LINKS_MAX ? 1 : CHECKED_LINKS_MAX
    for (const watch of unconfirmed.slice(0, count)) this.#ping(watch)
    for (const watch of this.#links.values()) watch.wroteAt = undefined
    return now + BUSY_STEP_MS
  }

  /**
   * Pings links that may have failed, and probes the paths of stalled ones. Returns when a link must be checked again.
   */
  #checkStalledLinks(now: number): number {
    let nextAt = Infinity
    for (const watch of this.#links.values()) {
      const { stall, sample: link } = watch
      if (watch.isReplacing) {
        // Steps stay frequent, so that the dial is cancelled soon if the link recovers.
        nextAt = Math.min(nextAt, now + BUSY_STEP_MS)
        continue
      }
      if (stall === undefined) {
        const pingAt = this.#tuning.isMetered ? Infinity : watch.feedStopsAt
        if (watch.hasLostAddress || now >= pingAt) this.#ping(watch)
        nextAt = Math.min(nextAt, pingAt, watch.stalledAt)
        continue
      }
      const { address = '', unansweredSince = now } = link
      // A machine that was suspended or lost its address has acknowledged nothing, so its peers' TCP has backed off as
      // in an outage.
      const wasAway = watch.hasLostAddress || unansweredSince < this.#returnedAt + SLEEP_MS
      if (!stall.isProbed) this.#paths.probeSoon(address, wasAway ? 'down' : 'unknown')
      stall.isProbed = true
      const path = this.#paths.stateOf(address)
      if (path === 'down' && !stall.wasDown) {
        stall.wasDown = true
        // The outage may concern the other links, too.
        const heardBy = Math.max(unansweredSince, now - SILENCE_MS)
        for (const other of this.#links.values())
          if (other.sample.receivedAt < heardBy) this.#ping(other)
        nextAt = now
      }
      if (path === 'up' && !stall.wasDown && now >= stall.inspectAt) {
        stall.inspectAt = now + (now - unansweredSince)
        this.#actions.push({ type: 'inspect', link })
      }
      const replaceAt = Math.max(stall.replaceAt, watch.stalledAt)
      nextAt = Math.min(nextAt, now + BUSY_STEP_MS, replaceAt)
    }
    return nextAt
  }

  #ping({ mayPing, sample }: LinkWatch): void {
    const isPinged = this.#actions.some((one) => one.type === 'ping' && one.link === sample)
    if (mayPing && !isPinged) this.#actions.push({ type: 'ping', link: sample })
  }

  #onAnswer({ address, beganAt }: Probe): void {
    const now = this.#now()
    const wasDown = this.#paths.stateOf(address) === 'down'
    this.#paths.onAnswer(address, now)
    const watch = this.#watchAt(address)
    if (watch?.stall !== undefined) {
      // The lower of two estimates is used, because both can be too high: the probe may have waited for ARP, and the
      // link's round trip may include the outage. Before `paysOffAt`, TCP recovers sooner than a new link is up.
      const roundTripMs = Math.min(now - beganAt, watch.sample.roundTripMs)
      const { unansweredSince = now } = watch.sample
      const paysOffAt = unansweredSince - watch.sleptMs + DIAL_ROUND_TRIPS * roundTripMs
      if (wasDown) watch.stall.replaceAt = Math.max(now + REPLACE_GRACE_MS + roundTripMs, paysOffAt)
      return
    }
    const missing = this.#probed.find((one) => one.address === address)
    if (wasDown && missing !== undefined && !this.#budget.isSpentOnHandshakes(now))
      this.#dialAtOnce(missing)
  }

  /**
   * Dials a peer without waiting for its backoff. A dial that began during the outage is cancelled, because it would
   * wait for the kernel's next SYN retransmission.
   */
  #dialAtOnce(missing: MissingPeer): void {
    const dial = missing.dialInProgress()
    const state = dial && this.#dials.get(dial)
    if (dial !== undefined && state !== undefined) {
      if (this.#now() < state.freshUntil && state.paths.includes(missing.address)) return
      // The running dial is kept if it has reached the handshake at the main address of a missing peer. A handshake at
      // another address does not count, because that one, such as a container's, may lead to a different machine.
      const awaited = [missing, ...this.#missing].map(({ address }) => state.answers.get(address))
      if (awaited.includes('handshake')) return
      this.#cancel(dial)
    }
    // Until `freshUntil`, another answered probe does not cancel the dial that begins here. That time includes three
    // round trips, which a WebSocket with TLS needs before libp2p's handshake can begin.
    const { roundTripMs = 0 } = this.#losses.get(missing.peer ?? '') ?? {}
    const { address } = missing
    const record = this.#begin(missing.dialNow(address, !this.#backoff.has(address)))
    record.freshUntil = record.beganAt + SYN_RETRY_MS + 3 * roundTripMs
    if (this.#paths.stateOf(address) === 'up') record.triggerPath = address
  }

  #cancel(dial: Dial): void {
    this.onDialEnded(dial, 'cancelled')
    this.#actions.push({ type: 'cancel', dial })
  }

  /** Begins the dials that their backoff and the budget allow. Returns when the next ones are due. */
  #beginDueDials(now: number): number {
    const heldUntil = this.#budget.dialDueAt
    if (now < heldUntil) return heldUntil
    if (now < this.#dialsDueAt) return this.#dialsDueAt
    // A starting daemon dials many addresses in parallel. During an outage it dials one at a time, to stay within the
    // budget.
    const isSerial =
      this.#budget.isDrainingFailedDials(now) || (this.#isCutOff && this.#paths.isAnyUrgentPathDown)
    const most = isSerial ? 1 - this.#dials.size : Infinity
    const lastLinks = new Set(Array.from(this.#losses.values(), ({ address }) => address))
    // A dial waits for the backoff of a refused address only if that is the peer's first address, or that of a lost
    // link. The peer's other addresses may lead to a different machine, so a refusal there says nothing about the peer.
    const dueAtOf: DialDueAt = (addresses) => {
      const paths = addresses.map(pathOf).filter((path, i) => i === 0 || lastLinks.has(path))
      return Math.max(...paths.map((path) => this.#backoff.dialDueAt(path)))
    }
    const { dials, nextAt } = this.#targets.takeDueDials(most, dueAtOf, this.#isCutOff)
    for (const dial of dials) this.#begin(dial)
    return (this.#dialsDueAt = nextAt)
  }

  #begin(dial: Dial): DialRecord {
    const record = new DialRecord(dial.addresses, this.#now())
    for (const path of record.paths) this.#backoff.onConnect(path, record.beganAt)
    this.#dials.set(dial, record)
    this.#actions.push({ type: 'dial', dial })
    return record
  }
}
