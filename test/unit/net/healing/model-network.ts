/** Peers, and TCP between them and one machine, in virtual time. It has only what decides when a link works again. */
import { Arrivals } from '../../../../src/net/policy/link-watch.ts'
import type { LinkSample } from '../../../../src/net/policy/link-watch.ts'
import type { ProbeResult } from '../../../../src/net/policy/paths.ts'
import type { Seeded } from '../../../harness/seeded.ts'
import type { VirtualClock } from '../../../harness/virtual-clock.ts'
import { peerId } from '../peer-ids.ts'

/** When Linux 6.5 and later send the SYNs of one connect. Earlier ones send fewer. */
const SYN_TIMES_MS = [0, 1_000, 2_000, 3_000, 4_000, 5_000, 7_000]
const RETRANSMIT_MS_MIN = 200
const RETRANSMIT_MS_MAX = 120_000
const MESSAGE_BYTES = 300
const SEGMENT_BYTES = 1_400
/** With IPv6. */
export const SYN_BYTES = 94
/** A connect and its handshake. That of a WebSocket has TLS and HTTP. */
export const HANDSHAKE_BYTES = { tcp: 2_000, webSocket: 6_000 }
/** `ufw limit` refuses the sixth connect in 30 s. It counts refused ones, too. */
const FIREWALL = { connects: 6, windowMs: 30_000 }

/** For each IP address of an address, whether the machine has a route to it. */
const HOSTS = { ip: [true], name: [true], 'dual-stack': [false, true], 'two-hosts': [true, true] }
export type Naming = keyof typeof HOSTS

export class ModelPeer {
  readonly id: string
  /** Each works from one network. */
  readonly addresses: string[]
  /** `stalled`: only its kernel answers. `refusing`: it ends each handshake. */
  process: 'running' | 'stopped' | 'stalled' | 'refusing' = 'running'
  /** Packets to it vanish; `one-way` leaves those from it. */
  cut: 'none' | 'both' | 'one-way' = 'none'
  /** What a portal, a web server or a router does with new connects in its place. Established connections pass. */
  impostor: 'none' | 'accepts' | 'resets' | 'drops' = 'none'
  /** What its firewall does with connects beyond its limit. */
  firewall: 'none' | 'rejects' | 'drops' = 'none'
  /** Its machine is off, whatever the faults. */
  isGone = false
  /** The CPU time of one handshake. It does one after the other. */
  handshakeMs = 10
  busyUntil = 0
  readonly hosts: readonly boolean[]
  readonly hasName: boolean
  readonly isWebSocket: boolean
  #connectTimes: number[] = []

  constructor(number: number, networks = 1, naming: Naming = 'ip', isWebSocket = false) {
    this.id = peerId(number)
    this.hosts = HOSTS[naming]
    this.hasName = naming !== 'ip'
    this.isWebSocket = isWebSocket
    this.addresses = Array.from({ length: networks }, (_, network) => {
      const host = this.hasName
        ? `dns/hub${number}.net${network}.test`
        : `ip4/10.${network}.${number >> 8}.${number & 255}`
      return `/${host}/tcp/${isWebSocket ? '443/tls/ws' : 4001}`
    })
  }

  /** The answer to a SYN that has come this far. */
  answer(now: number): ProbeResult {
    if (this.impostor !== 'none')
      return ({ accepts: 'answered', resets: 'refused', drops: 'silent' } as const)[this.impostor]
    if (this.firewall !== 'none') {
      this.#connectTimes = [...this.#connectTimes.filter((at) => at > now - FIREWALL.windowMs), now]
      if (this.#connectTimes.length >= FIREWALL.connects)
        return this.firewall === 'rejects' ? 'refused' : 'silent'
    }
    return this.process === 'stopped' ? 'refused' : 'answered'
  }

  get isCut(): boolean {
    return this.cut !== 'none' || this.isGone
  }
}

/** The network of the machine under test. */
export class ModelLine {
  readonly clock: VirtualClock
  readonly #random: Seeded
  /** Undefined while its cable is out. */
  address: string | undefined = '10.9.0.1'
  /** Which of the addresses of each peer it can reach. */
  network = 0
  /** It reaches the others, too. */
  isEverywhere = false
  /** When its kernel has found the router again (ARP). SYNs wait for that, and old segments are lost. */
  resolvedAt = -Infinity
  roundTripMs = 1
  loss = 0
  /** How long the data of a link waits in a queue. */
  queueMs = 0
  /** How long the messages of a peer wait behind a download. */
  downloadQueueMs = 0
  /** Writes that have crossed, but are not acknowledged yet, look like a queue of this length. */
  unconfirmedMs = 0
  /** Whether a SYN waits in these queues too, and is often dropped from them. Otherwise it overtakes. */
  isFifo = false
  dns: 'works' | 'fails' | 'hangs' = 'works'
  /** So many of the next segments in each direction, and of the next SYNs, are lost. */
  losses = { out: 0, in: 0, syn: 0 }
  /** The bytes of all SYNs, resets and handshakes. */
  bytes = 0
  /** When each SYN was sent. */
  readonly syns: number[] = []

  constructor(clock: VirtualClock, random: Seeded) {
    this.clock = clock
    this.#random = random
  }

  passes(isCut: boolean): boolean {
    return !isCut && this.address !== undefined && !this.#random.chance(this.loss)
  }

  takeLoss(kind: keyof ModelLine['losses']): boolean {
    if (this.losses[kind] === 0) return false
    this.losses[kind]--
    return true
  }

  /** To one IP address of an address. Returns the function that closes the socket. */
  connect(
    peer: ModelPeer,
    address: string,
    host: number,
    timeoutMs: number,
    done: (result: ProbeResult) => void,
  ): () => void {
    let isOpen = true
    const end = (result: ProbeResult): void => {
      if (isOpen) done(result)
      isOpen = false
    }
    const hasRoute = this.address !== undefined && peer.hosts[host] === true
    this.clock.schedule(hasRoute ? timeoutMs : 0, () => end('silent'))
    for (const ms of SYN_TIMES_MS.filter((one) => one < timeoutMs)) {
      this.clock.schedule(ms, () => {
        if (!isOpen) return
        this.syns.push(this.clock.now)
        this.bytes += SYN_BYTES
        const fullMs = this.isFifo ? this.queueMs + this.downloadQueueMs : 0
        const isCut = peer.isCut || !(this.isEverywhere || address === peer.addresses[this.network])
        if (!this.passes(isCut) || this.takeLoss('syn') || !this.passes(false)) return
        if (fullMs > 0 && this.#random.chance(0.5)) return
        const result = peer.answer(this.clock.now)
        if (result === 'silent') return
        if (result === 'refused') this.bytes += SYN_BYTES
        const queueMs = fullMs > 0 ? this.#random.int(0, fullMs) : 0
        const heldMs = Math.max(0, this.resolvedAt - this.clock.now)
        this.clock.schedule(heldMs + this.roundTripMs + queueMs, () => end(result))
      })
    }
    return () => void (isOpen = false)
  }
}

/** One direction of a connection. A lost segment holds up all later ones, and its timer doubles. */
class Direction {
  retransmissions = 0
  /** When it was last in backoff, after two losses in a row. */
  stuckAt = -Infinity
  readonly #line: ModelLine
  readonly #isCut: () => boolean
  #waiting: (() => void)[] = []

  constructor(line: ModelLine, isCut: () => boolean) {
    this.#line = line
    this.#isCut = isCut
  }

  send(arrive: () => void): void {
    if (this.#waiting.push(arrive) === 1) this.#transmit()
  }

  close(): void {
    this.#waiting = []
  }

  #transmit(): void {
    const { clock, roundTripMs } = this.#line
    if (this.#waiting.length === 0) return
    if (this.#line.passes(this.#isCut())) {
      this.stuckAt = Math.min(this.stuckAt, clock.now)
      this.retransmissions = 0
      for (const arrive of this.#waiting.splice(0)) clock.schedule(roundTripMs / 2, arrive)
      return
    }
    if (this.retransmissions > 0) this.stuckAt = Infinity
    const timeoutMs = (RETRANSMIT_MS_MIN + roundTripMs) * 2 ** this.retransmissions
    clock.schedule(Math.min(timeoutMs, RETRANSMIT_MS_MAX), () => {
      this.retransmissions++
      this.#transmit()
    })
  }
}

export class ModelLink {
  readonly peer: ModelPeer
  readonly sample: LinkSample
  readonly #line: ModelLine
  readonly #out: Direction
  readonly #in: Direction
  readonly #arrivals = new Arrivals()
  #pings = 0

  constructor(line: ModelLine, peer: ModelPeer) {
    const { clock, address: localAddress, roundTripMs } = line
    this.peer = peer
    this.#line = line
    // Without acknowledgements neither direction advances.
    const isCut = (): boolean =>
      peer.isCut || line.address !== localAddress || clock.now < line.resolvedAt
    this.#out = new Direction(line, () => isCut() || line.takeLoss('out'))
    this.#in = new Direction(line, () => isCut() || line.takeLoss('in'))
    this.sample = {
      peer: peer.id,
      upAt: clock.now,
      address: peer.addresses[line.network],
      localAddress,
      receivedBytes: 0,
      receivedAt: clock.now,
      fedAt: -Infinity,
      roundTripMs,
      unansweredSince: undefined,
      patienceMs: 0,
    }
  }

  get retransmissions(): number {
    return this.#out.retransmissions
  }

  /** Whether TCP was in backoff so recently that no answer can have come since. */
  get isStuck(): boolean {
    const { clock, roundTripMs, address } = this.#line
    const queueMs = Math.max(this.#line.queueMs, this.sample.patienceMs)
    const stuckAt = Math.max(this.#out.stuckAt, this.#in.stuckAt)
    return address !== this.sample.localAddress || clock.now - stuckAt <= roundTripMs + queueMs
  }

  /** Calls `read` when the process of the peer has it. */
  send(read: () => void): void {
    const { clock, queueMs } = this.#line
    const whenRunning = (): void => {
      if (this.peer.process === 'stalled') clock.schedule(50, whenRunning)
      else read()
    }
    this.#out.send(() => clock.schedule(queueMs, whenRunning))
  }

  ping(): void {
    const { clock, queueMs, unconfirmedMs } = this.#line
    if (this.#pings++ === 0)
      Object.assign(this.sample, {
        unansweredSince: clock.now,
        patienceMs: queueMs + unconfirmedMs,
      })
    this.send(() =>
      this.receive(() => {
        const isWaiting = --this.#pings > 0
        this.sample.unansweredSince = isWaiting ? clock.now : undefined
        this.sample.patienceMs = isWaiting ? Math.max(queueMs, this.#line.queueMs) : 0
      }),
    )
  }

  /** The peer sends a small message. */
  receive(arrived = (): void => undefined): void {
    const { clock, downloadQueueMs } = this.#line
    const read = (): void => {
      this.sample.receivedBytes += MESSAGE_BYTES
      this.#arrivals.record(clock.now)
      Object.assign(this.sample, this.#arrivals)
      arrived()
    }
    this.#in.send(downloadQueueMs > 0 ? () => clock.schedule(downloadQueueMs, read) : read)
  }

  /** A part of a download leaves the queue. */
  receiveSegment(): void {
    this.#in.send(() => (this.sample.receivedBytes += SEGMENT_BYTES))
  }

  close(): void {
    this.#out.close()
    this.#in.close()
  }
}
