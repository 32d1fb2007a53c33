/** A member or a leaf: the real policy and targets, on the model of `model-network.ts`. Its peers never dial it. */
import assert from 'node:assert/strict'
import { pino } from 'pino'
import type { BookEntry } from '../../../../src/net/address/address-book.ts'
import { DialPolicy } from '../../../../src/net/policy/dial-policy.ts'
import type { Action } from '../../../../src/net/policy/dial-policy.ts'
import { LeafTargets } from '../../../../src/net/policy/leaf-targets.ts'
import { MemberTargets } from '../../../../src/net/policy/member-targets.ts'
import { shuffled } from '../../../../src/net/policy/neighbourhood.ts'
import { LINK_STABLE_MS, pathOf } from '../../../../src/net/policy/targets.ts'
import type { Dial, DialOutcome } from '../../../../src/net/policy/targets.ts'
import type { Libp2pTransportTuning } from '../../../../src/net/tuning.ts'
import type { Seeded } from '../../../harness/seeded.ts'
import type { VirtualClock } from '../../../harness/virtual-clock.ts'
import { ModelLine, ModelLink } from './model-network.ts'
import type { ModelPeer } from './model-network.ts'

/** After the connect, until the writes of the outage have crossed. */
export const HANDSHAKE_ROUND_TRIPS = 6
/** As `FailureDetector` does for the default map, so that gossip can go around a link. */
const PROBE_AFTER_PUBLISH_MS = 3_000
const LEAF_CANDIDATES = 4
/** As `happyEyeballs` does. */
const [NEXT_ADDRESS_MS, NEXT_AFTER_ANSWER_MS] = [250, 2_000]
const SILENT = pino({ level: 'silent' })

export interface ModelOptions {
  clock: VirtualClock
  random: Seeded
  peers: readonly ModelPeer[]
  tuning: Libp2pTransportTuning
  role: 'member' | 'leaf'
}

export class ModelDaemon {
  readonly line: ModelLine
  readonly links = new Map<string, ModelLink>()
  /** For each peer, the time of the latest write that it has. */
  readonly delivered = new Map<ModelPeer, number>()
  /** For each peer, the time of its latest write that this daemon has. */
  readonly heard = new Map<ModelPeer, number>()
  /** The times of the handshakes that each peer has paid for. */
  readonly handshakes = new Map<ModelPeer, number[]>()
  /** The peers to which no other peer leads. */
  readonly beyondReach = new Set<string>()
  /** Those of its containers. */
  otherAddresses: string[] = []
  /** Those to an address that leads to its peer. */
  probes = 0
  /** Dials that another has replaced. */
  cancelled = 0
  /** Those that the policy asks for. */
  pings = 0
  /** How far the wall clock is ahead of the monotonic one. */
  sleptMs = 0
  /** The policy learns this much later that a dial has connected, as of a WebSocket. */
  upgradeMs = 0
  /** The CPU time of its process. */
  cpuMs = 0
  /** It neither writes nor decides anything. Its monotonic clock runs on, as on some systems. */
  isAsleep = false
  readonly #options: ModelOptions
  readonly #byAddress: ReadonlyMap<string, ModelPeer>
  readonly #targets: MemberTargets | LeafTargets
  readonly #policy: DialPolicy
  readonly #cancel = new Map<Dial, () => void>()
  readonly #book: ReadonlyMap<string, BookEntry>
  readonly #met = new Set<string>()
  #wroteAt = -Infinity
  #peersWroteAt = -Infinity
  #probedAt = -Infinity
  #stepAt = Infinity

  constructor(options: ModelOptions) {
    const { clock, random, peers, tuning } = options
    this.#options = options
    this.#byAddress = new Map(peers.flatMap((peer) => peer.addresses.map((one) => [one, peer])))
    this.#book = new Map(
      peers.map(({ id, addresses }) => [id, { peer: id, addresses, lastSeen: 0 }]),
    )
    this.line = new ModelLine(clock, random)
    this.#targets = this.#createTargets()
    this.#policy = new DialPolicy(this.#targets, tuning, { now: () => clock.now })
    this.#stepSoon()
  }

  #createTargets(): MemberTargets | LeafTargets {
    const { clock, random, peers, tuning, role } = this.#options
    const shared = {
      now: () => clock.now,
      random: () => random.float(),
      changed: () => {
        this.#policy.onTargetsChanged()
        this.#stepSoon()
      },
      tuning,
    }
    if (role === 'leaf') {
      return new LeafTargets({
        ...shared,
        // The last one is the address of its ticket.
        candidates: () => [
          ...shuffled(peers, shared.random)
            .filter(({ id }) => !this.links.has(id))
            .slice(0, LEAF_CANDIDATES)
            .map(({ addresses, id }) => addresses.map((address) => `${address}/p2p/${id}`)),
          [peers[0]!.addresses[0]!],
        ],
        uplink: () => (this.links.size > 0 ? { isImpaired: false } : undefined),
        searchFailed: () => undefined,
      })
    }
    const book = this.#book
    return new MemberTargets([peers[0]!.addresses[0]!], {
      ...shared,
      self: 'self',
      linked: () => new Set(this.links.keys()),
      allows: () => true,
      isOwn: () => false,
      isReachable: (id) => this.links.has(id) || (this.links.size > 0 && !this.beyondReach.has(id)),
      book: {
        entries: () => book.values(),
        get: (id) => book.get(id),
        hasMet: (id) => this.#met.has(id),
      },
      log: SILENT,
    })
  }

  write(isNamedMap: boolean): void {
    const at = (this.#wroteAt = this.#options.clock.now)
    for (const link of this.links.values()) link.send(() => advance(this.delivered, link.peer, at))
    this.#policy.onWrite()
    if (isNamedMap || this.links.size === 1 || at - this.#probedAt < PROBE_AFTER_PUBLISH_MS) return
    this.#probedAt = at
    for (const link of this.links.values())
      if (link.sample.unansweredSince === undefined) link.ping()
  }

  onPeersWrite(drawDelayMs: () => number): void {
    const { clock } = this.#options
    const at = (this.#peersWroteAt = clock.now)
    for (const link of this.links.values()) {
      if (link.peer.process !== 'running') continue
      clock.schedule(drawDelayMs(), () => link.receive(() => advance(this.heard, link.peer, at)))
    }
  }

  /** The process of the peer has closed its sockets. */
  endLinkWith({ id }: ModelPeer): void {
    const link = this.links.get(id)
    if (link === undefined) return
    link.close()
    this.links.delete(id)
    const isStable = this.#options.clock.now - link.sample.upAt >= LINK_STABLE_MS
    if (this.#targets instanceof MemberTargets) this.#targets.linkDown(id, isStable)
    else {
      const lost = this.#book.get(id)!.addresses.map((address) => `${address}/p2p/${id}`)
      this.#targets.onUplinkChanged(isStable, lost)
    }
  }

  #stepSoon(at = this.#options.clock.now): void {
    const { clock } = this.#options
    if (at >= this.#stepAt) return
    this.#stepAt = at
    clock.schedule(at - clock.now, () => {
      if (this.#stepAt === at) this.#step()
    })
  }

  #step(): void {
    const { clock } = this.#options
    const { address } = this.line
    this.#stepAt = Infinity
    if (this.isAsleep) return this.#stepSoon(clock.now + 50)
    this.#policy.onMachineSampled({
      addresses: new Set([...(address ? [address] : []), ...this.otherAddresses]),
      wallMs: clock.now + this.sleptMs,
      cpuMs: this.cpuMs,
    })
    const samples = Array.from(this.links.values(), ({ sample }) => ({ ...sample }))
    const { actions, nextAt } = this.#policy.step(samples)
    for (const action of actions) this.#act(action)
    this.#stepSoon(Math.max(nextAt, clock.now + 1))
  }

  #act(action: Action): void {
    if ('dial' in action) {
      if (action.type === 'dial') this.#dial(action.dial)
      else this.#cancel.get(action.dial)!()
    } else if ('probe' in action) {
      const { probe } = action
      const { address, timeoutMs } = probe
      const peer = this.#byAddress.get(address)!
      if (address === peer.addresses[this.line.network]) this.probes++
      this.line.connect(peer, address, timeoutMs, (result) => {
        this.#policy.onProbeEnded(probe, result)
        this.#stepSoon()
      })
    } else {
      const link = this.links.get(action.link.peer)!
      if (action.type === 'ping') {
        this.pings++
        link.ping()
      } else if (action.type === 'replace') {
        assert.ok(link.isStuck, 'a link that makes progress was replaced')
        this.endLinkWith(link.peer)
      } else if (link.retransmissions >= 3) this.#policy.onRetransmitting(action.link)
      this.#stepSoon(this.#options.clock.now + 1)
    }
  }

  #dial(dial: Dial): void {
    const { clock, tuning } = this.#options
    const peer = this.#byAddress.get(pathOf(dial.addresses[0]!))!
    const sockets: (() => void)[] = []
    let [nextAt, failures] = [Infinity, 0]
    const end = (outcome: DialOutcome): void => {
      if (!this.#cancel.delete(dial)) return
      for (const close of sockets) close()
      if (outcome !== 'cancelled' && 'peer' in outcome) this.adopt(peer)
      this.#policy.onDialEnded(dial, outcome)
      this.#stepSoon()
    }
    const fail = (reason: string): void => end({ reason, otherPeers: [] })
    const onFailure = (reason: string): void => {
      if (++failures === dial.addresses.length) fail(reason)
      else tryNext()
    }
    const tryNextAfter = (ms: number): void => {
      const at = (nextAt = clock.now + ms)
      clock.schedule(ms, () => nextAt === at && tryNext())
    }
    const tryNext = (): void => {
      const address = dial.addresses[sockets.length]
      if (address === undefined || !this.#cancel.has(dial)) return
      tryNextAfter(NEXT_ADDRESS_MS)
      const close = this.line.connect(peer, pathOf(address), tuning.connectTimeoutMs, (result) => {
        if (result !== 'answered') return onFailure(result)
        tryNextAfter(NEXT_AFTER_ANSWER_MS)
        clock.schedule(this.upgradeMs, () => this.#policy.onDialConnected(dial, address))
        this.#handshake(peer, (isAccepted) => {
          if (isAccepted && this.#wants(peer)) return end({ peer: peer.id })
          this.#policy.onDialFailedAt(dial, address)
          onFailure('refused')
        })
      })
      sockets.push(close)
    }
    this.#cancel.set(dial, () => {
      this.cancelled++
      end('cancelled')
    })
    tryNext()
    clock.schedule(tuning.dialTimeoutMs, () => fail('timed out'))
  }

  /** If the path fails meanwhile, it never ends. */
  #handshake(peer: ModelPeer, done: (isAccepted: boolean) => void): void {
    const { clock } = this.#options
    const { address, roundTripMs } = this.line
    this.handshakes.set(peer, [...(this.handshakes.get(peer) ?? []), clock.now])
    peer.busyUntil = Math.max(peer.busyUntil, clock.now) + peer.handshakeMs
    clock.schedule(peer.busyUntil - clock.now + HANDSHAKE_ROUND_TRIPS * roundTripMs, () => {
      if (!peer.isCut && this.line.address === address && peer.process !== 'stalled')
        done(peer.process === 'running')
    })
  }

  /** As `LeafNetwork` does. */
  #wants({ id }: ModelPeer): boolean {
    const targets = this.#targets
    if (targets instanceof MemberTargets || this.links.size === 0) return true
    return !this.links.has(id) && targets.isSearching
  }

  /** A dial of either side has succeeded. */
  adopt(peer: ModelPeer): void {
    if (this.links.has(peer.id)) return
    if (this.#options.role === 'leaf')
      for (const other of this.links.values()) this.endLinkWith(other.peer)
    this.#met.add(peer.id)
    const link = new ModelLink(this.line, peer)
    const entry = this.#book.get(peer.id)!
    entry.addresses = [...new Set([link.sample.address!, ...entry.addresses])]
    this.links.set(peer.id, link)
    advance(this.delivered, peer, this.#wroteAt)
    advance(this.heard, peer, this.#peersWroteAt)
    this.#detectFailure(link)
  }

  /** As `FailureDetector` does. */
  #detectFailure(link: ModelLink): void {
    const { clock, tuning } = this.#options
    clock.schedule(tuning.pingAfterMs / 3, () => {
      if (this.links.get(link.peer.id) !== link) return
      const silentMs = clock.now - link.sample.receivedAt
      if (silentMs > (7 / 3) * tuning.pingAfterMs) return this.endLinkWith(link.peer)
      if (silentMs >= tuning.pingAfterMs && link.sample.unansweredSince === undefined) link.ping()
      this.#detectFailure(link)
    })
  }
}

function advance(latest: Map<ModelPeer, number>, peer: ModelPeer, wroteAt: number): void {
  latest.set(peer, Math.max(wroteAt, latest.get(peer) ?? -Infinity))
}
