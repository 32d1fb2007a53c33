/** What the sockets of one dial have met, and what they have cost. A name has a socket for each of its IP addresses. */
import { isWebSocket } from '../../text/addresses.ts'
import { synsWithin } from './paths.ts'
import { pathOf } from './targets.ts'
import type { DialStep } from './targets.ts'

/** A connect and its failed handshake. That of a WebSocket has TLS and HTTP. */
const HANDSHAKE_BYTES = { tcp: 2_000, webSocket: 6_000 }
/** A socket is closed after 5 s without an answer. */
const SYNS_PER_SOCKET_MAX = 6

export class DialRecord {
  readonly paths: readonly string[]
  readonly beganAt: number
  /** It began on news of the network. Until then it is not replaced when another of its addresses answers. */
  freshUntil = -Infinity
  /** The path whose answer to a probe has caused the dial. */
  cause: string | undefined
  /** The latest step on each path that has answered. */
  readonly answers = new Map<string, Exclude<DialStep, 'socket'>>()
  handshakeBytes = 0
  /** When each socket that has no answer yet was opened, by path and IP address. */
  readonly #waiting = new Map<string, number>()
  readonly #answeredSyns = { ipv4: 0, ipv6: 0 }
  #refusals = 0

  constructor(addresses: readonly string[], now: number) {
    this.paths = addresses.map(pathOf)
    this.beganAt = now
  }

  onStep(address: string, step: DialStep, host: string, now: number): void {
    const path = pathOf(address)
    const socket = `${path} ${host}`
    if (step === 'socket') return void this.#waiting.set(socket, now)
    if (step === 'refused' || step === 'accepted') {
      const syns = synsWithin(now - (this.#waiting.get(socket) ?? now))
      this.#waiting.delete(socket)
      this.#answeredSyns[host.includes(':') ? 'ipv6' : 'ipv4'] += syns
      if (step === 'refused') this.#refusals += syns
      else this.handshakeBytes += HANDSHAKE_BYTES[isWebSocket(address) ? 'webSocket' : 'tcp']
    }
    // Of the IP addresses of a name, one that accepts counts for more than one that refuses.
    const isAccepted = (this.answers.get(path) ?? 'refused') !== 'refused'
    if (step === 'refused' ? !isAccepted : step !== 'failed' || isAccepted)
      this.answers.set(path, step)
  }

  /** Answers on the old network no longer count: their sockets are dead, and they may have come from a captive portal. */
  onNetworkChanged(): void {
    this.freshUntil = -Infinity
    this.cause = undefined
    this.answers.clear()
  }

  /** The most SYNs that one firewall can have counted. It counts IPv4 and IPv6 apart. */
  get countedSyns(): number {
    return Math.max(this.#answeredSyns.ipv4, this.#answeredSyns.ipv6)
  }

  /** The SYNs that nothing has accepted, and the resets for them. A path whose lookup has failed counts as a socket. */
  wastedPackets(now: number): number {
    const silent = Math.max(this.#waiting.size, this.paths.length - this.answers.size)
    const synsEach = Math.min(synsWithin(now - this.beganAt), SYNS_PER_SOCKET_MAX)
    return silent * synsEach + 2 * this.#refusals
  }
}
