/** One scenario: a daemon in a fleet goes through faults, and each is judged by the promises of docs/operating/networks.md. */
import assert from 'node:assert/strict'
import { TUNING_DEFAULTS } from '../../../../src/net/tuning.ts'
import { Seeded } from '../../../harness/seeded.ts'
import { VirtualClock } from '../../../harness/virtual-clock.ts'
import { ModelDaemon } from './model-daemon.ts'
import { HANDSHAKE_ROUND_TRIPS, LOOKUP_WAIT_MS } from './model-dial.ts'
import { HANDSHAKE_BYTES, ModelPeer, SYN_BYTES } from './model-network.ts'
import type { ModelLine } from './model-network.ts'
import { drawSetting } from './setting.ts'
import type { Setting } from './setting.ts'

const MINUTE_MS = 60_000
const PROFILES = {
  default: { dialBackoffMaxMs: MINUTE_MS },
  wan: { dialBackoffMaxMs: 5 * MINUTE_MS, linksWanted: 8 },
  metered: { dialBackoffMaxMs: 15 * MINUTE_MS, pingAfterMs: 4 * MINUTE_MS, isMetered: true },
}
const CUT_OFF_BYTES_PER_SECOND = 500
/** The dial loop and the search each have eight dials, and peers that shut down refuse one round. */
const FIRST_DIALS_PER_PEER = 4
const SYNS_PER_CONNECT = 5
/** What the first failed handshakes of an outage may cost beyond the budget. */
const FIRST_HANDSHAKES_BYTES = 200_000
/** For a hub whose port was closed. */
const RESTART_GOAL_MS = 10_000
/** Until the pauses between dials exceed the window of a firewall. */
const BANNED_MS = 3 * MINUTE_MS

type FaultName = {
  [Name in keyof History]: History[Name] extends (...args: never[]) => void ? Name : never
}[keyof History]

/** A method of `History` with its arguments. */
export type Fault = { [Name in FaultName]: [Name, ...Parameters<History[Name]>] }[FaultName]

/** Plain data, so a stored one keeps its meaning when the generator changes. */
export interface Scenario {
  /** Seeds jitter, packet loss and the length of queues. */
  noise: number
  setting: Setting
  faults: Fault[]
}

export class History {
  readonly clock = new VirtualClock()
  readonly peers: ModelPeer[]
  readonly daemon: ModelDaemon
  readonly setting: Setting
  readonly #random: Seeded
  #wroteAt = -Infinity

  private constructor(seed: number, setting: Setting) {
    this.setting = setting
    this.#random = new Seeded(seed, 'faults')
    this.peers = Array.from(
      { length: setting.peers },
      (_, i) => new ModelPeer(i + 1, setting.addresses, setting.naming, setting.isWebSocket),
    )
    const tuning = { ...TUNING_DEFAULTS, ...PROFILES[setting.profile] }
    const { clock, peers } = this
    this.daemon = new ModelDaemon({
      clock,
      random: new Seeded(seed),
      peers,
      tuning,
      role: setting.role,
    })
    this.daemon.line.roundTripMs = setting.roundTripMs
    this.#write()
    if (setting.offlineMs > 0) this.outage(setting.offlineMs)
    this.pass(2 * MINUTE_MS)
    assert.ok(this.daemon.links.size > 0, 'it never connects')
  }

  static begin(seed: number, given: Partial<Setting> = {}): History {
    return new History(seed, { ...drawSetting(seed), naming: 'ip', isWebSocket: false, ...given })
  }

  /** Throws at the first broken promise, with the scenario up to there. */
  static play(scenario: Scenario): void {
    let count = 0
    try {
      const history = new History(scenario.noise, scenario.setting)
      for (const [name, ...args] of scenario.faults) {
        count++
        Reflect.apply(history[name], history, args)
        history.#settle()
      }
    } catch (cause) {
      const played = JSON.stringify({ ...scenario, faults: scenario.faults.slice(0, count) })
      throw new Error(`${(cause as Error).message}: ${played}`, { cause })
    }
  }

  pass(ms: number): void {
    const until = this.clock.now + ms
    while (this.clock.step(until));
    this.clock.now = until
  }

  /** A router drops the packets of this machine. */
  outage(ms: number, cut: 'both' | 'one-way' = 'both'): void {
    const began = this.clock.now
    for (const peer of this.peers) peer.cut = cut
    this.pass(ms)
    this.#assertWithinBudget(began)
    for (const peer of this.peers) peer.cut = 'none'
    // A known limit: a leaf that has had no link yet tries the addresses of four members in turn.
    const { role, addresses, peers, roundTripMs } = this.setting
    const isGuessing = role === 'leaf' && began === 0 && addresses > 1
    // Few of these probes wait for a distant answer, so there the next dial may come first.
    const roundMs = roundTripMs < 900 ? 500 * addresses * Math.min(peers, 4) : MINUTE_MS
    this.assertHeals(2_000 + (isGuessing ? roundMs : 0), this.peers)
  }

  /** The peers of its links are cut off. A member keeps some others. */
  partition(ms: number): void {
    const linked = this.#linkedPeers()
    const cut = this.#random.some(linked, this.#random.pick([1, Math.ceil(linked.length / 2)]))
    const others = this.peers.filter((peer) => !cut.includes(peer))
    const failsOver = this.setting.role === 'leaf' && others.length > 0
    for (const peer of cut) peer.cut = 'both'
    for (const { id } of cut) this.daemon.beyondReach.add(id)
    if (failsOver) {
      this.pass(this.setting.writeEveryMs)
      this.assertHeals(5_000 - this.setting.writeEveryMs, others)
    }
    this.pass(ms)
    for (const peer of cut) peer.cut = 'none'
    // A known limit: after a write to a named map, more than four links are checked one at a time.
    const { isNamedMap, writers } = this.setting
    const isInTurn = isNamedMap && writers === 'daemon' && linked.length > 4 && cut.length === 1
    const turnsMs = isInTurn && ms < 20_000 ? ms : 0
    if (!failsOver) this.assertHeals(2_000 + turnsMs, cut)
    this.daemon.beyondReach.clear()
  }

  unplug(ms: number, moves: boolean, network = this.#drawNetwork()): void {
    const { line } = this.daemon
    const { address } = line
    line.address = undefined
    if (moves) line.unconfirmedMs = this.#random.pick([0, 5_000])
    this.pass(Math.max(ms, 0))
    line.address = moves ? `${address}1` : address
    if (moves) line.network = network
    if (ms > 1_000)
      line.resolvedAt = this.clock.now + this.#random.pick([0, this.#random.int(0, 800)])
    // Without a gap, the first write on the dead link is still to come.
    this.assertHeals(1_000 + (ms < this.setting.writeEveryMs ? 1_000 : 0), this.peers)
    line.unconfirmedMs = 0
  }

  /** The machine has its new address long before that network leads anywhere. */
  moveBeforeUplink(ms: number, network = this.#drawNetwork()): void {
    const { line } = this.daemon
    const { addresses, peers, roundTripMs } = this.setting
    const turnMs = 1_400 * Math.ceil((2 * roundTripMs) / 1_000)
    // A known limit: the other addresses of one peer are probed in turn, beside the first one of each other peer.
    const roundMs = network === line.network ? 0 : turnMs * (addresses + peers)
    Object.assign(line, { address: `${line.address}1`, network })
    for (const peer of this.peers) peer.cut = 'both'
    this.pass(ms)
    for (const peer of this.peers) peer.cut = 'none'
    this.assertHeals(2_000 + roundMs, this.peers)
  }

  /** Its peers write on in vain, so their ends of the links back off although nothing is retransmitted here. */
  suspend(ms: number): void {
    const { daemon, clock } = this
    daemon.isAsleep = true
    daemon.line.unconfirmedMs = this.#random.int(0, 1_000)
    for (const peer of this.peers) peer.cut = 'both'
    this.pass(ms)
    for (const peer of this.peers) peer.cut = 'none'
    daemon.isAsleep = false
    const wokeAt = clock.now
    this.pass(1_000 + (HANDSHAKE_ROUND_TRIPS + 8) * this.setting.roundTripMs)
    daemon.line.unconfirmedMs = 0
    const hears = [...daemon.links.values()].some(({ sample }) => sample.receivedAt >= wokeAt)
    assert.ok(hears, `it hears no peer ${clock.now - wokeAt} ms after it woke up`)
  }

  /** A process that shuts down closes its links before its port. */
  stopPeers(ms: number, shutdownMs = this.#random.pick([0, 700])): void {
    this.#stopAndStartPeers(ms, shutdownMs)
    this.assertHeals(restartGoalMs(ms), this.peers)
  }

  /** Each peer has a firewall that counts connects, as `ufw limit` does. */
  restartBehindFirewall(ms: number, firewall: 'rejects' | 'drops', shutdownMs: number): void {
    for (const peer of this.peers) peer.firewall = firewall
    this.#stopAndStartPeers(ms, shutdownMs)
    // A known limit: dials to several IP addresses of one hub, or with repeated SYNs, earn a ban until they have backed off.
    const mayBeBanned = this.setting.naming === 'two-hosts' || this.setting.roundTripMs >= 1_000
    this.assertHeals(mayBeBanned ? BANNED_MS : restartGoalMs(ms), this.peers)
    for (const peer of this.peers) peer.firewall = 'none'
  }

  #stopAndStartPeers(ms: number, shutdownMs: number): void {
    for (const peer of this.peers) peer.process = 'refusing'
    for (const peer of this.peers) this.daemon.endLinkWith(peer)
    this.pass(shutdownMs)
    const began = this.clock.now
    for (const peer of this.peers) peer.process = 'stopped'
    this.pass(ms)
    this.#assertWithinBudget(began)
    for (const peer of this.peers) peer.process = 'running'
  }

  /** DNS fails with the network, and returns long after it. */
  outageWithoutDns(ms: number, dns: 'fails' | 'hangs'): void {
    const { line } = this.daemon
    line.dns = dns
    for (const peer of this.peers) peer.cut = 'both'
    this.pass(ms)
    for (const peer of this.peers) peer.cut = 'none'
    this.assertHeals(2_000 + (dns === 'hangs' ? LOOKUP_WAIT_MS : 0), this.peers)
    this.pass(MINUTE_MS)
    line.dns = 'works'
  }

  /** After the loss only the old links lead anywhere. `ModelDaemon` checks that no write waits for a new one. */
  blipBeforeImpostor(ms: number, impostor: ModelPeer['impostor']): void {
    for (const peer of this.peers) peer.cut = 'both'
    this.pass(ms)
    for (const peer of this.peers) Object.assign(peer, { cut: 'none', impostor })
    this.pass(MINUTE_MS)
    this.#removeImpostors()
  }

  /** A captive portal, a web server without its hub, or a router that rejects. */
  answerInPlaceOfPeers(ms: number, impostor: 'accepts' | 'resets'): void {
    const { daemon, setting } = this
    const { bytes } = daemon.line
    for (const peer of this.peers) peer.impostor = impostor
    for (const peer of this.peers) daemon.endLinkWith(peer)
    this.pass(ms)
    const spent = daemon.line.bytes - bytes
    // The dials that are under way when the budget runs out are paid for afterwards.
    const dialBytes = this.peers[0]!.hosts.length * HANDSHAKE_BYTES.webSocket
    const firstBytes = FIRST_HANDSHAKES_BYTES + Math.min(setting.peers, 16) * dialBytes
    const mostBytes = firstBytes + (CUT_OFF_BYTES_PER_SECOND * ms) / 1_000
    assert.ok(spent <= mostBytes, `${spent} bytes in ${ms} ms`)
    this.#removeImpostors()
  }

  /** The daemon has forgotten which IP address of a name has worked, as after a restart, and a web server answers for its hub. */
  restartAt502(ms: number): void {
    this.daemon.sockets.worked.clear()
    this.answerInPlaceOfPeers(ms, 'accepts')
  }

  /** A known limit: nothing tells the end of a portal but the next dial. */
  #removeImpostors(): void {
    for (const peer of this.peers) peer.impostor = 'none'
    this.assertHeals(PROFILES[this.setting.profile].dialBackoffMaxMs + RESTART_GOAL_MS, this.peers)
  }

  /** The losses begin with a ping. */
  losePackets(losses: ModelLine['losses']): void {
    this.#assertKeepsLinks(true, () => {
      this.daemon.line.losses = { ...losses }
      for (const link of this.daemon.links.values()) link.ping()
      this.pass(MINUTE_MS)
    })
  }

  /** An answer costs a handshake, so these back off although each probe succeeds. */
  refuse(): void {
    const began = this.clock.now
    for (const peer of this.peers) peer.process = 'refusing'
    for (const peer of this.peers) this.daemon.endLinkWith(peer)
    this.pass(MINUTE_MS)
    const probes = this.daemon.probes
    this.pass(4 * MINUTE_MS)
    for (const [peer, times] of this.daemon.sockets.handshakes) {
      // A dial tries each IP address of a name.
      const length = times.filter((at) => at > began).length / peer.hosts.filter(Boolean).length
      // A search of a leaf reaches its hub by the roster and by its ticket.
      assert.ok(
        length <= (this.setting.role === 'leaf' ? 30 : 15),
        `${length} handshakes with ${peer.id} in five minutes`,
      )
    }
    const perPeer = (this.daemon.probes - probes) / this.peers.length
    // A probe of a peer that never had a link may end before a distant answer.
    const isNear = this.setting.roundTripMs < 900
    // An answer lets the next probe leave at once.
    const answers = [...this.daemon.sockets.handshakes.values()]
      .flat()
      .filter((at) => at > began + MINUTE_MS)
    assert.ok(
      perPeer <= (isNear ? 10 : (3 * 4 * 60 + answers.length) / this.peers.length),
      `${perPeer} probes for each peer that answers`,
    )
    for (const peer of this.peers) peer.process = 'running'
    this.pass(PROFILES[this.setting.profile].dialBackoffMaxMs)
  }

  /** `ModelDaemon` checks each replacement. Without loss there must be none. */
  slowDown(loss: number): void {
    const { line } = this.daemon
    this.#assertKeepsLinks(loss === 0, () => {
      Object.assign(line, { loss, isFifo: this.#random.chance(0.5) })
      for (let count = 0; count < 20; count++) {
        line.queueMs = this.#random.pick([0, 500, 2_000, 10_000])
        this.pass(this.#random.int(1_000, 10_000))
      }
      Object.assign(line, { loss: 0, queueMs: 0 })
    })
  }

  /** At 16 to 64 kbit/s. Answers wait behind it, which only the bytes that stream in can tell. */
  download(): void {
    const { line, links } = this.daemon
    const segmentMs = this.#random.int(175, 700)
    const queueMs = this.#random.pick([500, 2_000, 10_000])
    const stream = (ms: number): void => {
      for (let left = ms; left > 0; left -= segmentMs) {
        for (const link of links.values()) link.receiveSegment()
        this.pass(segmentMs)
      }
    }
    this.#assertKeepsLinks(true, () => {
      Object.assign(line, { downloadQueueMs: queueMs, isFifo: this.#random.chance(0.5) })
      stream(this.#random.int(1_000, 60_000))
      line.downloadQueueMs = 0
      stream(queueMs)
    })
  }

  /** All at once, as when a vehicle falls back to a satellite. */
  lengthenRoundTrip(): void {
    const { line } = this.daemon
    this.#assertKeepsLinks(true, () => {
      line.roundTripMs = this.#random.int(Math.max(1_000, line.roundTripMs), 4_900)
      this.pass(this.#random.int(5_000, 60_000))
      // No packet overtakes an earlier one.
      while (line.roundTripMs > this.setting.roundTripMs) {
        line.roundTripMs = Math.max(this.setting.roundTripMs, line.roundTripMs - 50)
        this.pass(100)
      }
    })
  }

  /** On an overloaded machine the daemon is busy, too, and wakes before its peers. */
  stall(): void {
    this.#assertKeepsLinks(true, () => {
      const linked = this.#linkedPeers()
      const stalled = this.#random.some(linked, this.#random.int(1, linked.length))
      for (const peer of stalled) peer.process = 'stalled'
      if (this.#random.chance(0.5)) {
        const busyMs = this.#random.int(500, 8_000)
        this.daemon.isAsleep = true
        this.pass(busyMs)
        this.daemon.cpuMs += busyMs / 4
        this.daemon.isAsleep = false
      }
      this.pass(this.#random.int(500, 10_000))
      for (const peer of stalled) peer.process = 'running'
    })
  }

  /** Online for 5 s in every two minutes. */
  passHotspots(moves: boolean): void {
    for (let window = 0; window < 4; window++) {
      if (moves) this.unplug(115_000, true)
      else this.outage(115_000)
      this.pass(3_000)
    }
  }

  /** The goals hold without delay. A round trip adds a ping, a probe that may just have left, the connect and the handshake. */
  assertHeals(goalMs: number, peers: readonly ModelPeer[]): void {
    const { delivered, heard } = this.daemon
    const { writers } = this.setting
    const directions = { daemon: [delivered], peers: [heard], both: [delivered, heard] }[writers]
    const [began, wanted] = [this.clock.now, this.#wroteAt]
    const hasCrossed = (): boolean =>
      directions.every((latest) => peers.some((peer) => (latest.get(peer) ?? -1) >= wanted))
    while (!hasCrossed() && this.clock.step(began + 30 * MINUTE_MS));
    const tookMs = Math.round(this.clock.now - began)
    const mostMs = goalMs + (HANDSHAKE_ROUND_TRIPS + 8) * this.setting.roundTripMs
    assert.ok(tookMs <= mostMs, `the writes crossed after ${tookMs} ms, not within ${mostMs}`)
  }

  /** In each half minute, or in each minute if one dial has more than eight sockets. */
  #assertWithinBudget(began: number): void {
    const sockets = this.setting.addresses * this.peers[0]!.hosts.length
    const windowMs = sockets > 8 ? MINUTE_MS : 30_000
    // A known limit: the first dials of an outage try the other addresses of their peers, too.
    const { peers } = this.setting
    let burst = FIRST_DIALS_PER_PEER * Math.min(peers, 8) * (sockets - 1) * SYNS_PER_CONNECT
    for (let from = began; from + windowMs <= this.clock.now; from += windowMs) {
      const { length } = this.daemon.line.syns.filter((at) => at >= from && at < from + windowMs)
      if (from >= began + MINUTE_MS) burst = 0
      burst -= Math.max(0, length - (CUT_OFF_BYTES_PER_SECOND * windowMs) / 1_000 / SYN_BYTES)
      const rate = (length * SYN_BYTES * 1_000) / windowMs
      assert.ok(burst >= 0, `${rate} B/s after ${from - began} ms`)
      assert.ok(length > 0 || from === began, 'it has stopped trying')
    }
  }

  #assertKeepsLinks(isStrict: boolean, fault: () => void): void {
    const before = [...this.daemon.links.values()]
    fault()
    this.pass(20_000)
    const kept = before.filter((link) => this.daemon.links.get(link.peer.id) === link)
    if (isStrict) assert.equal(kept.length, before.length, 'a link was given up')
  }

  #settle(): void {
    this.pass(MINUTE_MS + this.#random.int(0, 5_000))
    assert.ok(this.daemon.links.size > 0, 'it has no link a minute after the fault')
  }

  #drawNetwork(): number {
    return this.setting.addresses > 1 ? this.#random.int(0, 1) : 0
  }

  #linkedPeers(): ModelPeer[] {
    return Array.from(this.daemon.links.values(), ({ peer }) => peer)
  }

  #write(): void {
    const { writeEveryMs, writers, isNamedMap } = this.setting
    const { daemon, clock } = this
    if (!daemon.isAsleep) this.#wroteAt = clock.now
    if (!daemon.isAsleep && writers !== 'peers') daemon.write(isNamedMap)
    // A feed is steady.
    const jitterMs = writers === 'peers' ? 200 : writeEveryMs
    if (writers !== 'daemon') daemon.onPeersWrite(() => this.#random.int(0, jitterMs))
    clock.schedule(writeEveryMs, () => this.#write())
  }
}

/** A known limit: the first connects leave no room for a probe in the second quarter of a minute. */
function restartGoalMs(stoppedMs: number): number {
  return stoppedMs < 30_000 ? 15_000 : RESTART_GOAL_MS
}
