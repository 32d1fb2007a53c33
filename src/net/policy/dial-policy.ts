/**
 * When a daemon pings, probes, dials, and replaces a link. Members and leaves share it; `Targets` says whom each wants.
 * It has no I/O: events go in, and `step` returns what to do. `dial/dialler.ts` carries that out.
 *
 * Trying is cheap, and only an answer costs. So dials back off, and probes (`paths.ts`) do not. **When a path that was down
 * answers, the peer behind it is dialled at once.** If a link with that peer is still stalled (`link-watch.ts`), it waits for
 * TCP's retransmission timer, which has doubled throughout the outage, and is replaced.
 *
 * Rules: docs/internals/protocol.md#healing
 */
import type { PeerId } from '../transport.ts'
import { LinkWatch, SILENCE_MS } from './link-watch.ts'
import type { LinkSample } from './link-watch.ts'
import { Paths, SYN_RETRY_MS } from './paths.ts'
import type { PathInterest, Probe, ProbeResult } from './paths.ts'
import { isFailure, pathOf } from './targets.ts'
import type {
  BackoffTuning,
  Dial,
  DialOutcome,
  Environment,
  MissingPeer,
  Targets,
} from './targets.ts'

/** Of more links only the quietest is checked, so that the cost of a write does not grow with the fleet. */
const CHECKED_LINKS_MAX = 4
const PROBE_INTERVAL_MS = 500
/** For a peer that another path reaches, or that never had a link. A daemon that is cut off spends its whole budget. */
const UNNEEDED_PROBE_INTERVAL_MS = 5_000
/** The links that one outage breaks all end within this time. */
const ONE_OUTAGE_MS = 60_000
/** While other links work, the interval is at least this share of the outage: 500 ms after ten minutes, 72 s after a day. */
const PROBE_INTERVAL_SHARE = 1 / 1_200
/** A peer that shuts down closes its port within this time after its links. */
const SHUTDOWN_MS = 1_000
/** A link has this long, and a round trip, to answer by itself when its path returns. */
const REPLACE_GRACE_MS = 50
/** What a new link takes. TCP waits about as long again as a link has been silent, so a shorter silence is left to it. */
const DIAL_ROUND_TRIPS = 8
/** A metered daemon probes only for this long after a change of its own network. A route may follow its address by seconds. */
const METERED_PROBING_MS = 5_000
/** The machine has slept if two looks at its network are further apart, and the process was not busy meanwhile. */
const SLEEP_MS = 2_000
const SLEEP_CPU_SHARE = 1 / 10
/** How often `step` runs while a write, a ping or a probe waits, and otherwise. */
const BUSY_STEP_MS = 250
const IDLE_STEP_MS = 1_000
/** The SYNs of unanswered dials that a daemon that hears no peer may send in a burst. */
const DIAL_BURST_SYNS = 20
/** Parallel dials to peers with many addresses must not hold up the next one for more than a minute. */
const DIAL_DEBT_SYNS_MAX = 80

export interface PolicyTuning extends BackoffTuning {
  /** Whether each byte costs. Such a daemon does not check its silent links, and hardly probes. */
  isMetered: boolean
}

export type Action =
  | { type: 'dial' | 'cancel'; dial: Dial }
  | { type: 'probe'; probe: Probe }
  /** `inspect`: find out whether the kernel retransmits on this link. `replace`: reset its connection. */
  | { type: 'ping' | 'inspect' | 'replace'; link: LinkSample }

export interface MachineSample {
  addresses: ReadonlySet<string>
  /** The monotonic clock of Linux stops during a suspend. */
  wallMs: number
  /** The CPU time of this process. */
  cpuMs: number
}

/** The last link with a peer. */
interface Loss extends Pick<LinkSample, 'address' | 'roundTripMs'> {
  at: number
}

interface DialState {
  beganAt: number
  /** It began on news of the network. Until then it is not replaced when another of its addresses answers. */
  freshUntil: number
  paths: string[]
  /** Those on which something has accepted its socket. */
  connected: Map<string, 'open' | 'failed'>
}

export class DialPolicy {
  readonly #targets: Targets
  readonly #tuning: PolicyTuning
  readonly #now: Environment['now']
  readonly #paths = new Paths()
  readonly #links = new Map<PeerId, LinkWatch>()
  readonly #losses = new Map<PeerId, Loss>()
  /** Their links have ended since the previous step, and they are dialled in this one. */
  readonly #replaced = new Set<PeerId>()
  readonly #dials = new Map<Dial, DialState>()
  readonly #startedAt: number
  #actions: Action[] = []
  /** With the address that is probed. */
  #missing: MissingPeer[] = []
  /** `#firstMissing`, at each of its other addresses. */
  #alternatives: MissingPeer[] = []
  #isCutOff = true
  /** When a link was last stalled or lost. */
  #failedAt = -Infinity
  #dialsDueAt = -Infinity
  #missingDueAt = -Infinity
  /** The last message on any link. The budget of dials goes by this, because `#isCutOff` can be late. */
  #heardAt = -Infinity
  /** A leaky bucket: the SYNs of unanswered dials have drained by then. */
  #synsDrainedAt = -Infinity
  /** The first and the last write since the previous step. */
  #writes: number[] = []
  #machine: MachineSample | undefined
  #localChangeAt = -Infinity
  /** When the machine woke up, or got an address while it was cut off. */
  #returnedAt = -Infinity
  /** The links are pinged in the next step, when their samples are fresh. */
  #hasJustReturned = false

  constructor(targets: Targets, tuning: PolicyTuning, { now }: Pick<Environment, 'now'>) {
    this.#targets = targets
    this.#tuning = tuning
    this.#now = now
    this.#startedAt = now()
  }

  /** Whom the daemon wants, or when, may have changed. */
  onTargetsChanged(): void {
    this.#dialsDueAt = this.#missingDueAt = -Infinity
  }

  /** This daemon has sent a write to its peers. It needs no `step` of its own. */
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
    // Containers come and go on a machine that is online, and that changes nothing.
    if (!this.#isCutOff && !hasSlept) return false
    this.#localChangeAt = this.#returnedAt = this.#now()
    this.#hasJustReturned = true
    // An answer on the old network no longer counts: its socket is dead, and it may have come from a captive portal.
    this.#paths.restart()
    for (const dial of this.#dials.values())
      Object.assign(dial, { freshUntil: -Infinity, connected: new Map() })
    return true
  }

  onProbeEnded(probe: Probe, result: ProbeResult): void {
    if (result === 'answered') this.#onAnswer(probe)
    else this.#paths.onNoAnswer(probe, result === 'refused')
  }

  /** The kernel has repeated a segment of this link several times in vain. */
  onRetransmitting({ peer, upAt, address = '' }: LinkSample): void {
    const watch = this.#links.get(peer)
    if (watch?.sample.upAt === upAt && watch.stall?.wasDown === false)
      this.#paths.hurry(address, 'down')
  }

  /** Something has accepted the socket of a dial. */
  onDialConnected(dial: Dial, address: string): void {
    this.#dials.get(dial)?.connected.set(pathOf(address), 'open')
  }

  onDialFailedAt(dial: Dial, address: string): void {
    const connected = this.#dials.get(dial)?.connected
    if (connected?.has(pathOf(address)) === true) connected.set(pathOf(address), 'failed')
  }

  /** Does nothing for a dial that was cancelled. */
  onDialEnded(dial: Dial, outcome: DialOutcome): void {
    const state = this.#dials.get(dial)
    if (state === undefined) return
    this.#dials.delete(dial)
    // After an answer the backoff applies, and after silence the budget.
    if (isFailure(outcome) && this.#answersTo(state).length === 0) {
      const silent = state.paths.filter((path) => !state.connected.has(path))
      for (const address of silent) this.#paths.doubt(address)
      const now = this.#now()
      const syns = silent.length * Math.max(1, Math.ceil((now - state.beganAt) / 1_000))
      const drainedAt = Math.max(this.#synsDrainedAt, now) + syns * this.#msPerDialSyn
      if (this.#heardAt < state.beganAt)
        this.#synsDrainedAt = Math.min(drainedAt, now + DIAL_DEBT_SYNS_MAX * this.#msPerDialSyn)
    }
    dial.onEnd(outcome)
    this.onTargetsChanged()
  }

  /** Call it after each event, and at `nextAt`, with the links that are up. */
  step(links: readonly LinkSample[]): { actions: Action[]; nextAt: number } {
    const now = this.#now()
    this.#updateLinks(links, now)
    if (now >= this.#missingDueAt) this.#updateMissingPeers(now)
    if (this.#hasJustReturned) this.#tryNetwork()
    this.#watchPaths(now)
    const nextLinkAt = Math.min(this.#checkAfterWrite(now), this.#tendStalledLinks(now))
    const nextDialAt = this.#beginDueDials(now)
    const probe = this.#paths.takeProbe(now)
    if (probe !== undefined) this.#actions.push({ type: 'probe', probe })
    const nextProbeAt = this.#paths.nextProbeAt()
    const isBusy = nextLinkAt < Infinity || (this.#isCutOff && this.#missing.length > 0)
    const nextLookAt = now + (isBusy ? BUSY_STEP_MS : IDLE_STEP_MS)
    const actions = this.#actions
    this.#actions = []
    return { actions, nextAt: Math.min(nextLinkAt, nextDialAt, nextProbeAt, nextLookAt) }
  }

  #updateLinks(links: readonly LinkSample[], now: number): void {
    const upAt = new Map(links.map((link) => [link.peer, link.upAt]))
    for (const [peer, { sample, stall, hasMoved }] of this.#links) {
      if (upAt.get(peer) === sample.upAt) continue
      this.#links.delete(peer)
      const { address, roundTripMs } = sample
      this.#losses.set(peer, { address, roundTripMs, at: now })
      this.#failedAt = now
      // A peer that has given up on a machine that was away resets its first packet.
      const wasAway = hasMoved || now < this.#returnedAt + SLEEP_MS
      if (wasAway || (stall !== undefined && stall.replaceAt < Infinity)) this.#replaced.add(peer)
      this.onTargetsChanged()
    }
    for (const link of links) {
      const watch = this.#links.get(link.peer) ?? new LinkWatch(link, this.#machine?.addresses)
      if (!this.#links.has(link.peer)) this.#missingDueAt = -Infinity
      this.#links.set(link.peer, watch)
      watch.update(link, this.#writes, now)
      if (watch.stall?.wasDown === true) this.#failedAt = now
      if (link.receivedAt > this.#heardAt) this.#synsDrainedAt = -Infinity
      this.#heardAt = Math.max(this.#heardAt, link.receivedAt)
    }
    this.#writes = []
    // The budget is too small to probe all links soon, so one lost path explains the stalls of all.
    const watches = [...this.#links.values()]
    const isDown = links.length === 0 || watches.some(({ stall }) => stall?.wasDown === true)
    const isCutOff = isDown && watches.every(({ stalledAt }) => now >= stalledAt)
    if (isCutOff !== this.#isCutOff) this.onTargetsChanged()
    this.#isCutOff = isCutOff
  }

  #updateMissingPeers(now: number): void {
    // Whether another path leads to a peer changes without an event.
    this.#missingDueAt = now + IDLE_STEP_MS
    this.#missing = this.#missingPeers(this.#isCutOff)
    // Its other links may be stalled too, so the peer of a replaced link is dialled even if there are enough.
    if (this.#replaced.size > 0)
      for (const one of this.#missingPeers(true))
        if (this.#replaced.delete(one.peer ?? '')) this.#dialAtOnce(one)
    this.#replaced.clear()
    const first = this.#firstMissing
    const others = new Set(first?.addresses().map(pathOf))
    others.delete(first?.address ?? '')
    this.#alternatives = Array.from(others, (address) => ({ ...first!, address, isNeeded: false }))
    const peers = new Set(this.#missing.map(({ peer }) => peer))
    for (const peer of this.#losses.keys()) if (!peers.has(peer)) this.#losses.delete(peer)
  }

  #missingPeers(isCutOff: boolean): MissingPeer[] {
    return this.#targets.missingPeers(isCutOff).map((missing) => ({
      ...missing,
      address: this.#losses.get(missing.peer ?? '')?.address ?? missing.address,
    }))
  }

  /** The peer that matters most to a daemon that is cut off. */
  get #firstMissing(): MissingPeer | undefined {
    if (!this.#isCutOff) return undefined
    return this.#missing.find((one) => this.#isJustLost(one)) ?? this.#missing[0]
  }

  /** A peer that was missing before the latest outage is probably gone, and must not slow down the probes of the others. */
  #isJustLost({ peer = '', isNeeded }: MissingPeer): boolean {
    return isNeeded && (this.#losses.get(peer)?.at ?? -Infinity) >= this.#failedAt - ONE_OUTAGE_MS
  }

  /** From another network a peer may be reachable only at another address, which a dial finds sooner than probes do. */
  #tryNetwork(): void {
    this.#hasJustReturned = false
    for (const watch of this.#links.values()) this.#ping(watch)
    const first = this.#firstMissing
    if (first !== undefined && this.#links.size === 0) this.#dialAtOnce(first)
  }

  #watchPaths(now: number): void {
    const isQuiet = this.#tuning.isMetered && now - this.#localChangeAt > METERED_PROBING_MS
    const interests: PathInterest[] = []
    for (const { stall, sample } of this.#links.values()) {
      if (stall === undefined || sample.address === undefined) continue
      const { address, roundTripMs } = sample
      const intervalMs = isQuiet ? Infinity : PROBE_INTERVAL_MS
      interests.push({ address, roundTripMs, intervalMs, isUrgent: true, trustedFrom: -Infinity })
    }
    const first = this.#firstMissing
    for (const one of [...this.#missing, ...this.#alternatives]) {
      const { peer = '', address, isNeeded } = one
      const { at = this.#startedAt, roundTripMs } = this.#losses.get(peer) ?? {}
      const baseMs = isNeeded ? PROBE_INTERVAL_MS : UNNEEDED_PROBE_INTERVAL_MS
      const onlineMs = Math.max(baseMs, (now - at) * PROBE_INTERVAL_SHARE)
      const intervalMs = isQuiet ? Infinity : this.#isCutOff ? PROBE_INTERVAL_MS : onlineMs
      const trustedFrom = isNeeded || this.#isCutOff ? this.#failedAt + SHUTDOWN_MS : -Infinity
      const isUrgent = (one === first && one.isPreferred) || this.#isJustLost(one)
      interests.push({ address, roundTripMs, intervalMs, isUrgent, trustedFrom })
    }
    this.#paths.watch(interests, now)
  }

  /** Returns when the next check is due. */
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

  /** Returns when the next verdict about a link is due. */
  #tendStalledLinks(now: number): number {
    let nextAt = Infinity
    for (const watch of this.#links.values()) {
      const { stall, sample: link } = watch
      if (watch.hasMoved) {
        this.#actions.push({ type: 'replace', link })
        continue
      }
      if (stall === undefined) {
        const pingAt = this.#tuning.isMetered ? Infinity : watch.feedStopsAt
        if (watch.hasLostAddress || now >= pingAt) this.#ping(watch)
        nextAt = Math.min(nextAt, pingAt, watch.stalledAt)
        continue
      }
      const { address = '', unansweredSince = now } = link
      // A machine that was away has acknowledged nothing, so its peers have backed off as in an outage.
      const wasAway = watch.hasLostAddress || unansweredSince < this.#returnedAt + SLEEP_MS
      if (!stall.isProbed) this.#paths.hurry(address, wasAway ? 'down' : 'unknown')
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
      if (now >= replaceAt) this.#actions.push({ type: 'replace', link })
      nextAt = Math.min(nextAt, now + BUSY_STEP_MS, replaceAt > now ? replaceAt : Infinity)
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
    // The budget is for a network that does not work.
    this.#synsDrainedAt = -Infinity
    const watch = [...this.#links.values()].find(({ sample }) => sample.address === address)
    if (watch?.stall !== undefined) {
      // The probe may have waited for ARP, and the round trip of the link may include the outage.
      const roundTripMs = Math.min(now - beganAt, watch.sample.roundTripMs)
      const { unansweredSince = now } = watch.sample
      const paysOffAt = unansweredSince - watch.sleptMs + DIAL_ROUND_TRIPS * roundTripMs
      if (wasDown) watch.stall.replaceAt = Math.max(now + REPLACE_GRACE_MS + roundTripMs, paysOffAt)
      return
    }
    const missing = [...this.#missing, ...this.#alternatives].find((one) => one.address === address)
    if (wasDown && missing !== undefined) this.#dialAtOnce(missing)
  }

  /** A dial from the time of the outage waits for the kernel's next SYN, so a new one takes its place. */
  #dialAtOnce(missing: MissingPeer): void {
    const dial = missing.dialInProgress()
    const state = dial && this.#dials.get(dial)
    if (dial !== undefined && state !== undefined) {
      if (this.#now() < state.freshUntil && state.paths.includes(missing.address)) return
      if ([state.connected.get(missing.address), ...this.#answersTo(state)].includes('open')) return
      this.onDialEnded(dial, 'cancelled')
      this.#actions.push({ type: 'cancel', dial })
    }
    // A WebSocket with TLS has connected after three round trips.
    const { roundTripMs = 0 } = this.#losses.get(missing.peer ?? '') ?? {}
    this.#begin(missing.dialNow(missing.address), this.#now() + SYN_RETRY_MS + 3 * roundTripMs)
  }

  /** Only the first address of a peer counts. Another may lead to another machine, as that of a container does. */
  #answersTo({ connected }: DialState): ('open' | 'failed')[] {
    return this.#missing.flatMap(({ address }) => connected.get(address) ?? [])
  }

  /** Returns when the next ones are due. */
  #beginDueDials(now: number): number {
    const heldUntil = this.#synsDrainedAt - DIAL_BURST_SYNS * this.#msPerDialSyn
    if (now < heldUntil) return heldUntil
    if (now < this.#dialsDueAt) return this.#dialsDueAt
    // A daemon that starts tries many addresses at once. One that has met silence tries one at a time.
    const isInDebt = this.#synsDrainedAt > now
    const isThrifty = isInDebt || (this.#isCutOff && this.#paths.isAnyUrgentPathDown)
    const most = isThrifty ? 1 - this.#dials.size : Infinity
    const { dials, nextAt } = this.#targets.takeDueDials(most, this.#isCutOff)
    for (const dial of dials) this.#begin(dial)
    return (this.#dialsDueAt = nextAt)
  }

  /** One SYN a second by default. */
  get #msPerDialSyn(): number {
    return 2 * this.#tuning.dialBackoffMinMs
  }

  #begin(dial: Dial, freshUntil = -Infinity): void {
    const paths = dial.addresses.map(pathOf)
    this.#dials.set(dial, { beganAt: this.#now(), freshUntil, paths, connected: new Map() })
    this.#actions.push({ type: 'dial', dial })
  }
}
