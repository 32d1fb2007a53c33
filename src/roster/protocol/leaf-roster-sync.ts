/**
 * Synchronises the roster between a *leaf*, a daemon with a single link, and the *member* that serves it. After the
 * handshake (F4 roster-first) only the member begins an exchange, so a leaf cannot keep it busy.
 */
import type { MessageStream } from '@libp2p/interface'
import { setPauseAwareTimeout } from '../../net/deadlines.ts'
import type { LeafRosterPort, RosterLink, RosterReceiver } from '../../net/roster-port.ts'
import type { PeerId } from '../../net/transport.ts'
import type { RosterExchanger } from './adoption.ts'
import { StreamChannel } from './channel.ts'
import type { Channel } from './channel.ts'
import { MESSAGE_BYTES_MAX, MESSAGE_MS } from '../records/limits.ts'
import type { Roster } from '../records/roster.ts'
import { protocolViolationError } from '../../errors.ts'

/** A member updates at most 100 leaves a second, so that a change of the roster does not starve its clients. */
const STEP_MS = 50
const LEAVES_PER_STEP = 5
/** The two sides take turns, so a peer is at most one message ahead. */
const UNREAD_MAX = 2

export interface LeafRosterSyncHost extends Pick<
  LeafRosterPort,
  'addressesFromJoinTickets' | 'memberAddresses'
> {
  exchanger: RosterExchanger
  roster(): Roster | undefined
  wasRemovedFromFleet(): boolean
  /** Called when a member says that this daemon was removed. */
  removed(member: PeerId): void
}

/** What was last sent to a peer. The revisions refer to `roster`, and mean nothing once that roster is replaced. */
interface Sent {
  /** The fingerprint of the peer's admin key. */
  admin: string
  roster: Roster
  /** The revision that the peer was offered, or 0 if it may lack receipts, the signed states of the members. */
  revision: number
  /**
   * The roster's count of the changes that leaves need, as of the start of the exchange. A higher one starts another.
   */
  revisionForLeaves: number
}

export class LeafRosterSync implements LeafRosterPort {
  readonly #host: LeafRosterSyncHost
  /** The links to this member's leaves, the least recently updated first. */
  readonly #leaves = new Set<LinkExchanges>()
  /** The exchanges of every open link: to its leaves on a member, and to its member on a leaf. */
  readonly #links = new Map<PeerId, LinkExchanges>()
  readonly #sentInHandshake = new WeakMap<MessageStream, Sent>()
  #isScheduled = false

  constructor(host: LeafRosterSyncHost) {
    this.#host = host
  }

  get wasRemovedFromFleet(): boolean {
    return this.#host.wasRemovedFromFleet()
  }

  isMember(peer: PeerId): boolean {
    return this.#host.roster()?.membershipOf(peer) === 'member'
  }

  addressesFromJoinTickets(): readonly string[] {
    return this.#host.addressesFromJoinTickets()
  }

  memberAddresses(): ReturnType<LeafRosterPort['memberAddresses']> {
    return this.#host.memberAddresses()
  }

  /** The fingerprint of the admin key that a connected leaf uses. */
  adminOf(leaf: PeerId): string | undefined {
    return this.#links.get(leaf)?.admin
  }

  /** On a leaf, the connected member and the fingerprint of that member's admin key. Empty on a member. */
  adminOfUpstream(): [PeerId, string][] {
    if (this.#leaves.size > 0) return []
    return [...this.#links].flatMap(([peer, { admin }]) => (admin ? [[peer, admin]] : []))
  }

  async exchangeInHandshake(
    stream: MessageStream,
    peer: PeerId,
    accepts: () => boolean,
    signal: AbortSignal,
  ): Promise<boolean> {
    const roster = this.#host.roster()
    if (roster === undefined) return false
    const channel = new StreamChannel(stream, signal)
    const { revisionForLeaves } = roster
    const exchanged = await this.#host.exchanger.exchange(roster, peer, channel, 'no receipts')
    const { standing, admin, revision, wasRemoved } = exchanged
    if (wasRemoved) this.#host.removed(peer)
    if (!accepts()) {
      await channel.waitForPeerClose()
      return false
    }
    if (standing === 'removed' || standing === 'unlisted') {
      throw new Error(`its roster says ${standing}`)
    }
    this.#sentInHandshake.set(stream, { admin, roster, revision, revisionForLeaves })
    channel.detachFromStream()
    return true
  }

  serveLeafLink(leaf: PeerId, link: RosterLink): RosterReceiver {
    const exchanges = this.#openLink(leaf, link)
    this.#leaves.add(exchanges)
    this.broadcastUpdates()
    return {
      receive: (bytes) => {
        if (!exchanges.isExchanging)
          throw protocolViolationError('a roster message that was not asked for')
        exchanges.enqueueReceived(bytes)
      },
      close: () => {
        this.#leaves.delete(exchanges)
        this.#closeLink(leaf, exchanges)
      },
    }
  }

  answerUpstreamLink(member: PeerId, link: RosterLink): RosterReceiver {
    const exchanges = this.#openLink(member, link)
    const answer = async (): Promise<void> => {
      while (exchanges.hasUnreadMessages && !exchanges.isExchanging) {
        await exchanges.syncRoster(this.#host.roster()!)
      }
    }
    return {
      receive: (bytes) => {
        exchanges.enqueueReceived(bytes)
        void answer()
      },
      close: () => this.#closeLink(member, exchanges),
    }
  }

  #openLink(peer: PeerId, link: RosterLink): LinkExchanges {
    const sent = this.#sentInHandshake.get(link.stream)
    const exchanges = new LinkExchanges(this.#host.exchanger, peer, link, sent)
    this.#links.set(peer, exchanges)
    return exchanges
  }

  #closeLink(peer: PeerId, exchanges: LinkExchanges): void {
    if (this.#links.get(peer) === exchanges) this.#links.delete(peer)
    exchanges.close()
  }

  /** Sends each connected leaf what it has not been sent yet. */
  broadcastUpdates(): void {
    if (this.#leaves.size === 0 || this.#isScheduled) return
    this.#isScheduled = true
    setTimeout(() => this.#syncOutdatedLeafNodes(), STEP_MS).unref()
  }

  #syncOutdatedLeafNodes(): void {
    this.#isScheduled = false
    const roster = this.#host.roster()
    if (roster === undefined) return
    const due = [...this.#leaves].filter(
      (exchanges) => !exchanges.isExchanging && exchanges.hasUnsentUpdates(roster),
    )
    for (const exchanges of due.slice(0, LEAVES_PER_STEP)) {
      this.#leaves.delete(exchanges)
      this.#leaves.add(exchanges)
      void exchanges.syncRoster(roster).then(() => this.broadcastUpdates())
    }
    if (due.length > LEAVES_PER_STEP) this.broadcastUpdates()
  }
}

/** Runs the exchanges on one link, one at a time. A failed exchange ends the link. */
class LinkExchanges implements Channel {
  isExchanging = false
  readonly #exchanger: RosterExchanger
  readonly #peer: PeerId
  readonly #link: RosterLink
  readonly #unread: Uint8Array[] = []
  #sent: Sent | undefined
  #wake: (() => void) | undefined

  constructor(exchanger: RosterExchanger, peer: PeerId, link: RosterLink, sent: Sent | undefined) {
    this.#exchanger = exchanger
    this.#peer = peer
    this.#link = link
    this.#sent = sent
  }

  get admin(): string | undefined {
    return this.#sent?.admin
  }

  get hasUnreadMessages(): boolean {
    return this.#unread.length > 0
  }

  hasUnsentUpdates(roster: Roster): boolean {
    const sent = this.#sent
    return (
      sent?.roster !== roster ||
      sent.revision === 0 ||
      sent.revisionForLeaves !== roster.revisionForLeaves
    )
  }

  async syncRoster(roster: Roster): Promise<void> {
    const since = this.#sent?.roster === roster ? this.#sent.revision : 0
    const { revisionForLeaves } = roster
    this.isExchanging = true
    try {
      const { admin, revision } = await this.#exchanger.exchange(roster, this.#peer, this, since)
      this.#sent = { admin, roster, revision, revisionForLeaves }
    } catch (error) {
      this.#link.end(`the roster was not exchanged: ${(error as Error).message}`)
    } finally {
      this.isExchanging = false
    }
  }

  /** Throws PROTOCOL_VIOLATION. */
  enqueueReceived(bytes: Uint8Array): void {
    if (bytes.byteLength > MESSAGE_BYTES_MAX || this.#unread.length >= UNREAD_MAX) {
      throw protocolViolationError('too much of a roster')
    }
    this.#unread.push(bytes)
    this.#wake?.()
  }

  send(message: object): void {
    this.#link.send(Buffer.from(JSON.stringify(message)))
  }

  async receive(): Promise<Uint8Array> {
    if (!this.hasUnreadMessages && this.#link.stream.status === 'open') {
      const cancel = setPauseAwareTimeout(MESSAGE_MS, () => this.#wake?.())
      await new Promise<void>((resolve) => (this.#wake = resolve))
      cancel()
    }
    const bytes = this.#unread.shift()
    if (bytes === undefined) throw new Error('no answer in time')
    return bytes
  }

  close(): void {
    this.#unread.length = 0
    this.#wake?.()
  }
}
