/**
 * Records how the addresses of one dial have answered, and the traffic that this has cost. A DNS name has a socket for
 * each of its IP addresses. A *path* is an address without its peer id, and a *probe* is a bare TCP connect to it.
 */
import { isWebSocket } from '../../text/addresses.ts'
import { synsWithin } from './paths.ts'
import { pathOf } from './targets.ts'
import type { DialStep } from './targets.ts'

/** The estimated bytes of a connect and a failed handshake. A WebSocket adds TLS and HTTP. */
const HANDSHAKE_BYTES = { tcp: 2_000, webSocket: 6_000 }

export class DialRecord {
  readonly paths: readonly string[]
  readonly beganAt: number
  /**
   * A dial that began because the network returned is not replaced before this time, even if another of its addresses
   * answers a probe.
   */
  freshUntil = -Infinity
  /** The path whose answer to a probe has caused the dial. */
  triggerPath: string | undefined
  /** The latest step on each path that has answered. */
  readonly answers = new Map<string, Exclude<DialStep, 'silent'>>()
  handshakeBytes = 0
  /** Counts the SYNs that were not accepted, and the resets that answered them. */
  wastedPackets = 0

  constructor(addresses: readonly string[], now: number) {
    this.paths = addresses.map(pathOf)
    this.beganAt = now
  }

  onStep(address: string, step: DialStep, tookMs: number): void {
    if (step === 'silent') return void (this.wastedPackets += synsWithin(tookMs))
    if (step === 'refused') this.wastedPackets += 2 * synsWithin(tookMs)
    if (step === 'accepted')
      this.handshakeBytes += HANDSHAKE_BYTES[isWebSocket(address) ? 'webSocket' : 'tcp']
    const path = pathOf(address)
    // If one IP address of a DNS name has accepted, a refusal by another does not overwrite that.
    const isAccepted = (this.answers.get(path) ?? 'refused') !== 'refused'
    if (step === 'refused' ? !isAccepted : step !== 'failed' || isAccepted)
      this.answers.set(path, step)
  }

  /** Answers on the old network no longer count: their sockets are dead, and they may have come from a captive portal. */
  onNetworkChanged(): void {
    this.freshUntil = -Infinity
    this.triggerPath = undefined
    this.answers.clear()
  }
}
