/**
 * The roster on the link between a leaf and its member. Both exchange it in the handshake (F4). Later, only the member begins an
 * exchange, so a leaf cannot keep it busy with that.
 */
import type { MessageStream } from '@libp2p/interface'
import { setPauseAwareTimeout } from '../net/deadlines.ts'
import type { LeafRosterPort, RosterLine, RosterSession } from '../net/roster-port.ts'
import type { PeerId } from '../net/transport.ts'
import { StreamChannel } from './channel.ts'
import type { Channel } from './channel.ts'
import { exchangeRoster } from './exchange.ts'
import { MESSAGE_BYTES_MAX, MESSAGE_MS } from './limits.ts'
import type { Roster } from './roster.ts'
import { protocolViolationError } from './signed.ts'

/** A member updates 100 leaves a second, so a change of the roster does not keep it from its clients. */
const STEP_MS = 50
const LEAVES_PER_STEP = 5
/** The two sides take turns, so a peer is at most one message ahead. */
const UNREAD_MAX = 2

export interface LeafLinksHost extends Pick<LeafRosterPort, 'ticketAddresses' | 'memberAddresses'> {
  self: PeerId
  roster(): Roster | undefined
  wasRemoved(): boolean
  /** A member says that this daemon was removed. */
  removed(member: PeerId): void
}

/** What a peer has of a roster. Revisions of a roster that was replaced mean nothing. */
interface Sent {
  roster: Roster
  revision: number
  /** `Roster.revisionForLeaves` when the exchange began. */
  revisionForLeaves: number
}

export class LeafLinks implements LeafRosterPort {
  readonly #host: LeafLinksHost
  /** The leaves of this member. The one that was updated last comes last. */
  readonly #leaves = new Set<Session>()
  readonly #sentInHandshake = new WeakMap<MessageStream, Sent>()
  #isScheduled = false

  constructor(host: LeafLinksHost) {
    this.#host = host
  }

  get wasRemoved(): boolean {
    return this.#host.wasRemoved()
  }

  isMember(peer: PeerId): boolean {
    return this.#host.roster()?.membershipOf(peer) === 'member'
  }

  ticketAddresses(): readonly string[] {
    return this.#host.ticketAddresses()
  }

  memberAddresses(): ReturnType<LeafRosterPort['memberAddresses']> {
    return this.#host.memberAddresses()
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
    const proof = roster.membershipRecordOf(this.#host.self)
    const { standing, revision } = await exchangeRoster(roster, peer, channel, 'no receipts', proof)
    if (!accepts()) {
      await channel.waitForPeerClose()
      return false
    }
    if (standing === 'removed' && this.isMember(peer)) this.#host.removed(peer)
    if (standing === 'removed' || standing === 'unlisted') {
      throw new Error(`its roster says ${standing}`)
    }
    // The revision is 0 if the peer lacks receipts.
    if (revision > 0) this.#sentInHandshake.set(stream, { roster, revision, revisionForLeaves })
    channel.release()
    return true
  }

  openSessionWithLeaf(leaf: PeerId, line: RosterLine): RosterSession {
    const session = new Session(leaf, line, this.#sentInHandshake.get(line.stream))
    this.#leaves.add(session)
    this.broadcastUpdates()
    return {
      receive: (bytes) => {
        if (!session.isExchanging)
          throw protocolViolationError('a roster message that was not asked for')
        session.enqueueReceived(bytes)
      },
      close: () => {
        this.#leaves.delete(session)
        session.close()
      },
    }
  }

  openSessionWithMember(member: PeerId, line: RosterLine): RosterSession {
    const session = new Session(member, line, undefined)
    const answer = async (): Promise<void> => {
      while (session.hasUnreadMessages && !session.isExchanging) {
        await session.exchange(this.#host.roster()!)
      }
    }
    return {
      receive: (bytes) => {
        session.enqueueReceived(bytes)
        void answer()
      },
      close: () => session.close(),
    }
  }

  /** Sends each connected leaf what it has not been sent yet. */
  broadcastUpdates(): void {
    if (this.#leaves.size === 0 || this.#isScheduled) return
    this.#isScheduled = true
    setTimeout(() => this.#sendDueUpdates(), STEP_MS).unref()
  }

  #sendDueUpdates(): void {
    this.#isScheduled = false
    const roster = this.#host.roster()
    if (roster === undefined) return
    const due = [...this.#leaves].filter(
      (session) => !session.isExchanging && session.hasUnsentUpdates(roster),
    )
    for (const session of due.slice(0, LEAVES_PER_STEP)) {
      this.#leaves.delete(session)
      this.#leaves.add(session)
      void session.exchange(roster).then(() => this.broadcastUpdates())
    }
    if (due.length > LEAVES_PER_STEP) this.broadcastUpdates()
  }
}

/** The exchanges on one link, one at a time. One that fails ends the link. */
class Session implements Channel {
  isExchanging = false
  readonly #peer: PeerId
  readonly #line: RosterLine
  readonly #unread: Uint8Array[] = []
  #sent: Sent | undefined
  #wake: (() => void) | undefined

  constructor(peer: PeerId, line: RosterLine, sent: Sent | undefined) {
    this.#peer = peer
    this.#line = line
    this.#sent = sent
  }

  get hasUnreadMessages(): boolean {
    return this.#unread.length > 0
  }

  hasUnsentUpdates(roster: Roster): boolean {
    return (
      this.#sent?.roster !== roster || this.#sent.revisionForLeaves !== roster.revisionForLeaves
    )
  }

  async exchange(roster: Roster): Promise<void> {
    const since = this.#sent?.roster === roster ? this.#sent.revision : 0
    const { revisionForLeaves } = roster
    this.isExchanging = true
    try {
      const { revision } = await exchangeRoster(roster, this.#peer, this, since)
      this.#sent = { roster, revision, revisionForLeaves }
    } catch (error) {
      this.#line.end(`the roster was not exchanged: ${(error as Error).message}`)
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
    this.#line.send(Buffer.from(JSON.stringify(message)))
  }

  async receive(): Promise<Uint8Array> {
    if (!this.hasUnreadMessages && this.#line.stream.status === 'open') {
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
