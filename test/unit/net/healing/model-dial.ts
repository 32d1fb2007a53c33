/** The sockets of a dial and of a probe on the model network, as `dialAny` and `Prober` open them. */
import type { Probe, ProbeResult } from '../../../../src/net/policy/paths.ts'
import { pathOf } from '../../../../src/net/policy/targets.ts'
import type { DialStep } from '../../../../src/net/policy/targets.ts'
import type { Libp2pTransportTuning } from '../../../../src/net/tuning.ts'
import { HANDSHAKE_BYTES } from './model-network.ts'
import type { ModelLine, ModelPeer } from './model-network.ts'

/** After the connect, until both ends have accepted the connection. */
export const ACCEPT_ROUND_TRIPS = 4
/** After the connect, until the writes of the outage have crossed. */
export const HANDSHAKE_ROUND_TRIPS = 6
/** As `happyEyeballs` does. */
const [NEXT_ADDRESS_MS, NEXT_AFTER_ANSWER_MS] = [250, 2_000]
/** As `KnownNames` does. */
export const LOOKUP_WAIT_MS = 1_000
const LOOKUP_TIMEOUT_MS = 10_000

export interface DialEvents {
  step(address: string, step: DialStep, tookMs?: number): void
  /** The peer has accepted the connection. Returns whether the daemon keeps it. */
  accept(): boolean
  end(failure?: string): void
}

export class ModelSockets {
  /** The times of the handshakes that each peer, or something in its place, has paid for. */
  readonly handshakes = new Map<ModelPeer, number[]>()
  /** For each address that has led to a link, which of its IP addresses did. */
  readonly worked = new Map<string, number>()
  /** The policy learns this much later that the handshake of a dial has begun, as of a WebSocket. */
  upgradeMs = 0
  readonly #line: ModelLine
  readonly #tuning: Libp2pTransportTuning
  readonly #turns = new Map<string, number>()

  constructor(line: ModelLine, tuning: Libp2pTransportTuning) {
    this.#line = line
    this.#tuning = tuning
  }

  probe(peer: ModelPeer, { address, timeoutMs }: Probe, done: (result: ProbeResult) => void): void {
    const line = this.#line
    const worked = this.worked.get(address)
    if (worked === undefined && peer.hasName && line.dns !== 'works')
      return line.clock.schedule(0, () => done('silent'))
    const turn = this.#turns.get(address) ?? 0
    this.#turns.set(address, turn + 1)
    line.connect(peer, address, worked ?? turn % peer.hosts.length, timeoutMs, (result) => {
      if (result !== 'silent') this.#turns.set(address, turn)
      done(result)
    })
  }

  /** Returns the function that closes the sockets of the dial. */
  dial(peer: ModelPeer, addresses: readonly string[], events: DialEvents): () => void {
    const { clock } = this.#line
    const left = addresses.flatMap((address) => peer.hosts.map((_, host) => ({ address, host })))
    const pending = new Map(addresses.map((address) => [address, peer.hosts.length]))
    const sockets: (() => void)[] = []
    let [nextAt, isOpen] = [Infinity, true]
    const tryNextAfter = (ms: number): void => {
      const at = (nextAt = clock.now + ms)
      clock.schedule(ms, () => nextAt === at && tryNext())
    }
    const onFailure = (address: string, reason: string): void => {
      pending.set(address, pending.get(address)! - 1)
      if (pending.get(address) === 0) events.step(address, 'failed')
      if ([...pending.values()].every((count) => count === 0)) events.end(reason)
      else tryNext()
    }
    const onAccepted = (address: string, host: number): void => {
      tryNextAfter(NEXT_AFTER_ANSWER_MS)
      events.step(address, 'accepted')
      // A web server that refuses the WebSocket leaves no handshake to begin.
      if (peer.impostor !== 'accepts' || !peer.isWebSocket)
        clock.schedule(this.upgradeMs, () => isOpen && events.step(address, 'handshake'))
      this.#handshake(peer, (isAccepted) => {
        if (!isOpen) return
        if (!isAccepted) return onFailure(address, 'refused')
        if (!events.accept()) return events.end('it is linked already')
        left.length = 0
        this.#afterRoundTrips(peer, HANDSHAKE_ROUND_TRIPS - ACCEPT_ROUND_TRIPS, () => {
          if (!isOpen) return
          if (peer.process !== 'running' || peer.impostor !== 'none') return events.end('closed')
          this.worked.set(pathOf(address), host)
          events.end()
        })
      })
    }
    const tryNext = (): void => {
      const next = isOpen ? left.shift() : undefined
      if (next === undefined) return
      const { address, host } = next
      tryNextAfter(NEXT_ADDRESS_MS)
      this.#resolve(peer, pathOf(address), (isResolved) => {
        if (!isOpen) return
        if (!isResolved) return onFailure(address, 'no address')
        const beganAt = clock.now
        const { connectTimeoutMs } = this.#tuning
        const close = this.#line.connect(
          peer,
          pathOf(address),
          host,
          connectTimeoutMs,
          (result) => {
            if (result === 'answered') return onAccepted(address, host)
            events.step(address, result, clock.now - beganAt)
            onFailure(address, result)
          },
        )
        sockets.push(close)
      })
    }
    clock.schedule(0, tryNext)
    clock.schedule(this.#tuning.dialTimeoutMs, () => isOpen && events.end('timed out'))
    return () => {
      isOpen = false
      for (const close of sockets) close()
    }
  }

  #resolve(peer: ModelPeer, address: string, done: (isResolved: boolean) => void): void {
    const { clock, dns } = this.#line
    if (!peer.hasName || dns === 'works') return done(true)
    const isKnown = this.worked.has(address)
    const hangsMs = isKnown ? LOOKUP_WAIT_MS : LOOKUP_TIMEOUT_MS
    clock.schedule(dns === 'hangs' ? hangsMs : 0, () => done(isKnown))
  }

  #handshake(peer: ModelPeer, done: (isAccepted: boolean) => void): void {
    const { clock } = this.#line
    const isPeer = peer.impostor === 'none'
    this.handshakes.set(peer, [...(this.handshakes.get(peer) ?? []), clock.now])
    this.#line.bytes += HANDSHAKE_BYTES[peer.isWebSocket ? 'webSocket' : 'tcp']
    peer.busyUntil = Math.max(peer.busyUntil, clock.now) + peer.handshakeMs
    const finish = (): void => done(isPeer && peer.process === 'running')
    this.#afterRoundTrips(peer, ACCEPT_ROUND_TRIPS, finish, peer.busyUntil - clock.now)
  }

  /** If the path fails meanwhile, `done` is never called. */
  #afterRoundTrips(peer: ModelPeer, count: number, done: () => void, waitMs = 0): void {
    const { clock, address, roundTripMs } = this.#line
    clock.schedule(waitMs + count * roundTripMs, () => {
      if (!peer.isCut && this.#line.address === address && peer.process !== 'stalled') done()
    })
  }
}
