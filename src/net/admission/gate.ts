/** Who may be connected: peers that have a secret of the fleet, and that the roster and the allow list allow. */
import type { Connection } from '@libp2p/interface'
import { Admission } from './admission.ts'
import type { AdmissionSecret, HandshakeListener, RosterHandshakeHooks } from './admission.ts'
import type { Log } from '../../log.ts'
import type { RosterPort } from '../roster-port.ts'
import type { PeerId, TransportCounters } from '../transport.ts'

interface GateOptions {
  admission: AdmissionSecret[]
  allows?: (peer: PeerId) => boolean
  roster?: RosterPort
}

const NOT_ALLOWED = 'it is not on the allow list'
const NOT_LISTED = 'it is not on the roster'

export interface GateHost {
  self: PeerId
  nonce: Uint8Array
  connections(): Connection[]
  handshake: HandshakeListener
  leafEncrypter?: RosterHandshakeHooks['leafEncrypter']
  /** Awaits the exchange of rosters with a peer, and notes if it stalls. */
  detectHandshakeStall(peer: PeerId, step: Promise<void>): Promise<void>
  counters: TransportCounters
  log: Log
}

export class FleetGate {
  readonly #options: GateOptions
  readonly #host: GateHost
  readonly #admission: Admission

  constructor(options: GateOptions, host: GateHost) {
    this.#options = options
    this.#host = host
    const roster = options.roster && withHandshakeStallDetection(options.roster, host)
    this.#admission = new Admission(options.admission, host.nonce, host.handshake, roster)
  }

  get connectionEncrypters(): ReturnType<Admission['encrypters']> {
    return this.#admission.encrypters()
  }

  acceptedSecretIds(): string[] {
    return this.#admission.acceptedSecretIds()
  }

  allows(peer: PeerId): boolean {
    if (peer === this.#host.self) return true
    return this.mayDial(peer) && (this.#options.roster?.admits(peer) ?? true)
  }

  /** Weaker than `allows`: a peer that is not on the roster may be a newer member, and prove that in the handshake. */
  mayDial(peer: PeerId): boolean {
    const { allows, roster } = this.#options
    return (
      peer === this.#host.self || ((allows?.(peer) ?? true) && roster?.isRemoved(peer) !== true)
    )
  }

  /** Whether a connection that has just opened may stay: secrets and lists may have changed during the handshake. */
  admitsConnection({ encryption, remotePeer }: Connection): boolean {
    return this.#admission.acceptsProtocol(encryption) && this.allows(remotePeer.toString())
  }

  onInboundConnection(): void {
    this.#host.counters.connectionsInbound++
  }

  recordRejectedPeer(peer: PeerId): void {
    this.#host.counters.peersTurnedAway++
    this.#host.log.debug({ peer }, `refused: ${this.#rejectionReason(peer)}`)
  }

  /** Accepts exactly these secrets from now on. Returns the peers whose connections were closed. */
  replaceSecrets(secrets: AdmissionSecret[]): PeerId[] {
    this.#admission.replaceSecrets(secrets)
    return this.#endConnections(
      ({ encryption }) => !this.#admission.acceptsProtocol(encryption),
      'its admission secret is no longer accepted',
    )
  }

  /** Closes the connections of peers that are no longer allowed, and returns these peers. */
  disconnectDisallowedPeers(): PeerId[] {
    this.#admission.enableRosterExchange()
    const ending = (reason: string): PeerId[] =>
      this.#endConnections(
        ({ remotePeer }) => this.#rejectionReason(remotePeer.toString()) === reason,
        reason,
      )
    return [...ending(NOT_LISTED), ...ending(NOT_ALLOWED)]
  }

  #rejectionReason(peer: PeerId): string | undefined {
    if (this.allows(peer)) return undefined
    return this.#options.roster?.admits(peer) === false ? NOT_LISTED : NOT_ALLOWED
  }

  /** Closes every connection for which `ends` returns true, with everything on it. Returns their peers. */
  #endConnections(ends: (connection: Connection) => boolean, reason: string): PeerId[] {
    const ended = this.#host.connections().filter(ends)
    for (const connection of ended) connection.abort(new Error(reason))
    return [...new Set(ended.map(({ remotePeer }) => remotePeer.toString()))]
  }
}

function withHandshakeStallDetection(
  roster: RosterHandshakeHooks,
  host: GateHost,
): RosterHandshakeHooks {
  return {
    get hasRoster() {
      return roster.hasRoster
    },
    exchangeInHandshake: (stream, peer, signal) =>
      host.detectHandshakeStall(peer, roster.exchangeInHandshake(stream, peer, signal)),
    createJoinEncrypter: (components) => roster.createJoinEncrypter(components),
    leafEncrypter: host.leafEncrypter,
  }
}
