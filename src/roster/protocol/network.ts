/**
 * The roster, the fleet's signed membership list, on the network. Two daemons exchange their rosters right after the
 * Noise handshake, before a muxer exists, so no stream can open earlier (F4 roster-first). Later changes travel on
 * streams of their own. An idle fleet sends nothing.
 */
import type { NoiseComponents } from '@chainsafe/libp2p-noise'
import type { Connection, ConnectionEncrypter, MessageStream } from '@libp2p/interface'
import type { Log } from '../../log.ts'
import type { RosterNode, RosterPort } from '../../net/roster-port.ts'
import type { PeerId } from '../../net/transport.ts'
import { RosterExchanger } from './adoption.ts'
import type { AdoptionHost } from './adoption.ts'
import { StreamChannel } from './channel.ts'
import type { Exchanged } from './exchange.ts'
import { createJoinEncrypter } from './join-protocol.ts'
import type { Inviter } from './join-protocol.ts'
import { LeafRosterSync } from './leaf-roster-sync.ts'
import { MESSAGE_MS } from '../records/limits.ts'
import type { Roster } from '../records/roster.ts'

export const ROSTER_PROTOCOL = '/hearsay/roster/1'

/**
 * Changes are batched for this long before they are sent. The delay grows with the number of links, which bounds the
 * rate to 100 exchanges a second.
 */
const SPREAD_DELAY_MS = { least: 50, perLink: 10 }
/** An unresponsive peer delays `fleet init` by at most this time. */
const PROTOCOL_QUERY_MS = 5000

export interface NetworkHost extends AdoptionHost {
  addressesFromJoinTickets(): readonly string[]
  /** Called when a member says that this daemon was removed. */
  onRemoved(member: PeerId): void
  inviter: Inviter
  log: Log
}

export class RosterNetwork implements RosterPort {
  readonly leaves: LeafRosterSync
  readonly #host: NetworkHost
  readonly exchanger: RosterExchanger
  /** For each connected member, the revision of the local roster that it was last sent. */
  readonly #sentRevision = new Map<PeerId, number>()
  /** The fingerprint (`label`) of the admin key of each connected member that has a roster. */
  readonly #adminOf = new Map<PeerId, string>()
  /** The connected peers that list the roster protocol in identify. */
  readonly #advertising = new Set<PeerId>()
  readonly #sending = new Set<PeerId>()
  /** The roster to which the revisions in `#sentRevision` belong. */
  #sentRoster: Roster | undefined
  #node: RosterNode | undefined
  #isRegistered = false
  #timer: NodeJS.Timeout | undefined

  constructor(host: NetworkHost) {
    this.#host = host
    this.exchanger = new RosterExchanger(host)
    this.leaves = new LeafRosterSync({
      exchanger: this.exchanger,
      roster: () => host.roster(),
      addressesFromJoinTickets: () => this.addressesFromJoinTickets(),
      memberAddresses: () => this.memberAddresses(),
      wasRemovedFromFleet: () => host.wasRemoved(),
      removed: (member) => host.onRemoved(member),
    })
  }

  get hasRoster(): boolean {
    return this.#host.roster() !== undefined
  }

  admits(peer: PeerId): boolean {
    return (this.#host.roster()?.membershipOf(peer) ?? 'member') === 'member'
  }

  isRemoved(peer: PeerId): boolean {
    return this.#host.roster()?.membershipOf(peer) === 'removed'
  }

  addressesFromJoinTickets(): readonly string[] {
    return this.#host.addressesFromJoinTickets()
  }

  memberAddresses(): ReturnType<RosterPort['memberAddresses']> {
    const roster = this.#host.roster()
    if (roster === undefined) return []
    return roster.members().map(({ peer }) => ({ peer, addresses: roster.addressesOf(peer) }))
  }

  createJoinEncrypter(components: NoiseComponents): ConnectionEncrypter {
    return createJoinEncrypter(this.#host.inviter, components)
  }

  async exchangeInHandshake(
    stream: MessageStream,
    peer: PeerId,
    signal?: AbortSignal,
  ): Promise<void> {
    const roster = this.#host.roster()
    if (roster === undefined || peer === this.#host.self) return
    const channel = new StreamChannel(stream, signal)
    const exchanged = await this.exchanger.exchange(roster, peer, channel, 'no receipts')
    const { standing, wasRemoved } = exchanged
    if (wasRemoved) this.#host.onRemoved(peer)
    if (!this.admits(peer)) await channel.waitForPeerClose()
    else if (standing !== 'member') throw new Error(`its roster says ${standing}`)
    else this.#recordExchange(peer, exchanged)
    channel.detachFromStream()
  }

  /** The connected members whose roster has another admin key. They merge no records of this daemon's roster. */
  peersWithOtherRoster(): Set<PeerId> {
    const own = this.#host.roster()?.label
    const all = [...this.#adminOf, ...this.leaves.adminOfUpstream()]
    return new Set(all.filter(([, admin]) => admin !== own).map(([peer]) => peer))
  }

  /**
   * A connected peer that has a roster, according to libp2p's identify. The call sends nothing, so it is cheap enough
   * for a status request.
   */
  peerAdvertisingRoster(): PeerId | undefined {
    return this.#advertising.values().next().value
  }

  /**
   * Finds a connected peer with a roster by opening a stream to each peer. Identify is not enough, because its push after
   * `fleet init` may not have arrived yet. Only a daemon without a roster calls this.
   */
  async findPeerWithRoster(): Promise<PeerId | undefined> {
    const queries = (this.#node?.getConnections() ?? []).map(async (connection) => {
      const signal = AbortSignal.timeout(PROTOCOL_QUERY_MS)
      const stream = await connection.newStream(ROSTER_PROTOCOL, { signal })
      stream.abort(new Error('this daemon has no roster'))
      return connection.remotePeer.toString()
    })
    return Promise.any(queries).catch(() => undefined)
  }

  async attach(node: RosterNode): Promise<void> {
    this.#node = node
    // A new connection needs another exchange: the handshake omits the members' receipts (their addresses and confirmed
    // removals), and the roster may have changed since.
    node.addEventListener('connection:open', () => this.broadcastUpdates())
    node.addEventListener('peer:identify', ({ detail: { peerId, protocols, connection } }) => {
      if (protocols.includes(ROSTER_PROTOCOL) && connection.status === 'open')
        this.#advertising.add(peerId.toString())
    })
    node.addEventListener('peer:disconnect', ({ detail }) => {
      this.#advertising.delete(detail.toString())
      this.#sentRevision.delete(detail.toString())
      this.#adminOf.delete(detail.toString())
    })
    await this.registerProtocol()
  }

  /** Registers the stream protocol once a roster is in force. A daemon without one does not advertise it. */
  async registerProtocol(): Promise<void> {
    if (this.#node === undefined || this.#isRegistered || !this.hasRoster) return
    this.#isRegistered = true
    const node = this.#node
    await node.handle(
      ROSTER_PROTOCOL,
      (stream, { remotePeer }) => this.#exchangeRosterOn(stream, remotePeer.toString()),
      { maxInboundStreams: 2 },
    )
    // Peers ask for the list of protocols only when they connect, so the new list is pushed to them.
    if (node.status === 'started') await node.services.identifyPush.push()
  }

  /**
   * Compares rosters on every link that has not had the latest change (F10 compare-every-link). A failed comparison is
   * repeated at the next call.
   */
  broadcastUpdates(): void {
    this.leaves.broadcastUpdates()
    if (this.#node === undefined || !this.hasRoster || this.#timer !== undefined) return
    const { least, perLink } = SPREAD_DELAY_MS
    const delayMs = Math.max(least, perLink * this.#node.getConnections().length)
    this.#timer = setTimeout(() => {
      this.#timer = undefined
      for (const connection of this.#node?.getConnections() ?? [])
        void this.#sendRosterTo(connection)
    }, delayMs)
  }

  stop(): void {
    clearTimeout(this.#timer)
    this.#node = undefined
  }

  async #sendRosterTo(connection: Connection): Promise<void> {
    const roster = this.#host.roster()
    const peer = connection.remotePeer.toString()
    if (roster === undefined || connection.status !== 'open' || this.#sending.has(peer)) return
    const { revision } = roster
    if (this.#lastSentRevision(roster, peer) === revision) return
    this.#sending.add(peer)
    try {
      await this.#exchangeRosterOn(await connection.newStream(ROSTER_PROTOCOL), peer)
      this.broadcastUpdates()
    } catch (err) {
      // The peer has no roster yet, and will reconnect when it joins, so the exchange is not retried.
      if ((err as Error).name === 'UnsupportedProtocolError')
        this.#recordSentRevision(roster, peer, revision)
      else this.#host.log.debug({ peer, err }, 'roster not exchanged')
    } finally {
      this.#sending.delete(peer)
    }
  }

  async #exchangeRosterOn(stream: MessageStream, peer: PeerId): Promise<void> {
    const roster = this.#host.roster()!
    try {
      const channel = new StreamChannel(stream)
      const since = this.#lastSentRevision(roster, peer)
      this.#recordExchange(peer, await this.exchanger.exchange(roster, peer, channel, since))
      await stream.close({ signal: AbortSignal.timeout(MESSAGE_MS) })
    } catch (error) {
      stream.abort(error as Error)
      throw error
    }
  }

  #lastSentRevision(roster: Roster, peer: PeerId): number {
    return roster === this.#sentRoster ? (this.#sentRevision.get(peer) ?? 0) : 0
  }

  #recordExchange(peer: PeerId, { roster, admin, revision }: Exchanged & { roster: Roster }): void {
    this.#adminOf.set(peer, admin)
    this.#recordSentRevision(roster, peer, revision)
  }

  #recordSentRevision(roster: Roster, peer: PeerId, revision: number): void {
    // Revisions of a roster that was replaced mean nothing.
    if (roster !== this.#host.roster()) return
    if (roster !== this.#sentRoster) this.#sentRevision.clear()
    this.#sentRoster = roster
    this.#sentRevision.set(peer, revision)
  }
}
