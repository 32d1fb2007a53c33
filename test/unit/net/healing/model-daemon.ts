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
import { ACCEPT_ROUND_TRIPS, HANDSHAKE_ROUND_TRIPS, ModelSockets } from './model-dial.ts'
import { ModelLine, ModelLink } from './model-network.ts'
import type { ModelPeer } from './model-network.ts'

/** As `FailureDetector` does for the default map, so that gossip can go around a link. */
const PROBE_AFTER_PUBLISH_MS = 3_000
const LEAF_CANDIDATES = 4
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
  readonly sockets: ModelSockets
  readonly links = new Map<string, ModelLink>()
  /** For each peer, the time of the latest write that it has. */
  readonly delivered = new Map<ModelPeer, number>()
  /** For each peer, the time of its latest write that this daemon has. */
  readonly heard = new Map<ModelPeer, number>()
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
  /** Links that the daemon has given up. Until it has a new one they go on here, to show when a write would have arrived. */
  readonly #shadows = new Set<ModelLink>()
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
    this.sockets = new ModelSockets(this.line, tuning)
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
        uplinkAddresses: () => [...this.links.keys()].flatMap((id) => this.#addressesOf(id)),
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
    for (const link of [...this.links.values(), ...this.#shadows])
      link.send(() => this.#onArrival(this.delivered, link, at))
    this.#policy.onWrite()
    if (isNamedMap || this.links.size === 1 || at - this.#probedAt < PROBE_AFTER_PUBLISH_MS) return
    this.#probedAt = at
    for (const link of this.links.values())
      if (link.sample.unansweredSince === undefined) link.ping()
  }

  onPeersWrite(drawDelayMs: () => number): void {
    const { clock } = this.#options
    const at = (this.#peersWroteAt = clock.now)
    for (const link of [...this.links.values(), ...this.#shadows]) {
      if (link.peer.process !== 'running') continue
      clock.schedule(drawDelayMs(), () => link.receive(() => this.#onArrival(this.heard, link, at)))
    }
  }

  /** No write may arrive later than it would have on a link that was given up, but for the round trips that open the new link. */
  #onArrival(latest: Map<ModelPeer, number>, link: ModelLink, wroteAt: number): void {
    if (!this.#shadows.has(link)) return advance(latest, link.peer, wroteAt)
    const { clock, peers, role } = this.#options
    const switchMs = (HANDSHAKE_ROUND_TRIPS - ACCEPT_ROUND_TRIPS) * this.line.roundTripMs
    clock.schedule(switchMs + 1, () => {
      const others = role === 'leaf' ? peers : [link.peer]
      const hasArrived = others.some((peer) => (latest.get(peer) ?? -1) >= wroteAt)
      assert.ok(hasArrived, 'a write arrives later than it would have on the old link')
    })
  }

  #addressesOf(id: string): string[] {
    return this.#book.get(id)!.addresses.map((address) => `${address}/p2p/${id}`)
  }

  /** The process of the peer has closed its sockets. */
  endLinkWith({ id }: ModelPeer): void {
    this.links.get(id)?.close()
    this.#removeLink(id)
  }

  #giveUp(link: ModelLink): void {
    if (this.links.get(link.peer.id) !== link) return
    this.#shadows.add(link)
    this.#removeLink(link.peer.id)
  }

  #removeLink(id: string): void {
    const link = this.links.get(id)
    if (link === undefined) return
    this.links.delete(id)
    const isStable = this.#options.clock.now - link.sample.upAt >= LINK_STABLE_MS
    if (this.#targets instanceof MemberTargets) this.#targets.linkDown(id, isStable)
    else this.#targets.onUplinkChanged(isStable, this.#addressesOf(id))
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
      const { address } = probe
      const peer = this.#byAddress.get(address)!
      if (address === peer.addresses[this.line.network]) this.probes++
      this.sockets.probe(peer, probe, (result) => {
        this.#policy.onProbeEnded(probe, result)
        this.#stepSoon()
      })
    } else {
      const link = this.links.get(action.link.peer)!
      if (action.type === 'ping') {
        this.pings++
        link.ping()
      } else if (link.retransmissions >= 3) this.#policy.onRetransmitting(action.link)
      this.#stepSoon(this.#options.clock.now + 1)
    }
  }

  #dial(dial: Dial): void {
    const peer = this.#byAddress.get(pathOf(dial.addresses[0]!))!
    // As `dialLink` does. A leaf decides only after the handshake.
    const stalledBefore = this.#options.role === 'member' ? this.#stalledLinkWith(peer) : undefined
    const end = (outcome: DialOutcome): void => {
      if (!this.#cancel.delete(dial)) return
      close()
      if (outcome !== 'cancelled' && 'peer' in outcome) this.adopt(peer)
      this.#policy.onDialEnded(dial, outcome)
      this.#stepSoon()
    }
    const close = this.sockets.dial(peer, dial.addresses, {
      step: (...step) => this.#policy.onDialStep(dial, ...step),
      accept: () => {
        if (stalledBefore === undefined && this.#policy.isReplaceable(peer.id)) this.#step()
        const stalled = stalledBefore ?? this.#stalledLinkWith(peer)
        if (stalled !== undefined) this.#giveUp(stalled)
        return this.#wants(peer)
      },
      end: (reason) => end(reason === undefined ? { peer: peer.id } : { reason, otherPeers: [] }),
    })
    this.#cancel.set(dial, () => {
      this.cancelled++
      end('cancelled')
    })
  }

  #stalledLinkWith({ id }: ModelPeer): ModelLink | undefined {
    const link = this.#policy.isReplaceable(id) ? this.links.get(id) : undefined
    assert.ok(link?.isStuck !== false, 'a link that makes progress is being replaced')
    return link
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
    for (const shadow of this.#shadows) {
      if (shadow.peer !== peer && this.#options.role === 'member') continue
      shadow.close()
      this.#shadows.delete(shadow)
    }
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
