/**
 * Two processes with the same peer id: a machine was cloned with its data directory
 * (R14 dot-conflict).
 *
 * Each process generates a nonce at its start, which begins with the time, and sends it in the handshake. A restarted peer has
 * a new nonce, and so has a copy. To tell them apart, the process that is linked already is asked: if it still answers,
 * there are two.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { Connection, Stream } from '@libp2p/interface'
import { duplicateIdentityRejection } from '../../core/links/handshake.ts'
import { encodeLinkMessage } from '../../core/wire/link.ts'
import { addressWithoutPeerId } from '../address/addresses.ts'
import { ping } from '../failure-detection/keep-alive.ts'
import type { Link, LinkEvents } from './link.ts'
import type { Log } from '../../log.ts'
import type { PeerId } from '../transport.ts'

/** A process that still runs answers within this time. If a slow one does not, it connects again. */
const ANSWER_MS = 2_000
/** Above this number, handshakes whose connections never opened are forgotten. */
const HANDSHAKES_MAX = 1_024
/** If a copy continues to run, it is not dialled for this long. */
const RETRY_MS = 60_000

/** How long a copy may take to read that it must exit. */
const LEAVE_MS = 5_000

export interface DuplicateIdentityHost {
  /** The open connections to a peer. */
  open(peer: PeerId): Connection[]
  /** A connection may carry the link. */
  take(peer: PeerId, connection: Connection): void
  streamOpened(stream: Stream, connection: Connection): void
  send(peer: PeerId, bytes: Uint8Array): void
  leave(peer: PeerId, connections: readonly Connection[], reason: string): void
  isClosed(): boolean
  linkOn(connection: Connection, events: LinkEvents): Link
  log: Log
}

/**
 * Decides which of two processes is linked. The connection of the new one is *quarantined* until it is known whether the linked
 * process still runs.
 */
export class DuplicateIdentity {
  readonly #host: DuplicateIdentityHost
  readonly #processes = new PeerProcessTracker()
  /** Connections that are quarantined, with the function that takes the stream of the peer. */
  readonly #quarantined = new WeakMap<Connection, (stream: Stream) => void>()

  constructor(host: DuplicateIdentityHost) {
    this.#host = host
  }

  /** A handshake succeeded. `nonce` is the start nonce of the process at the other end. */
  onHandshakeDone(peer: PeerId, address: string, nonce: string): void {
    this.#processes.onHandshakeDone(peer, address, nonce)
  }

  onConnectionOpened(connection: Connection): void {
    const peer = connection.remotePeer.toString()
    this.#processes.recordProcessOfConnection(connection)
    if (this.#connectionsToOtherProcesses(peer, connection).length === 0)
      this.#host.take(peer, connection)
    else void this.#resolveDuplicate(peer, connection)
  }

  isQuarantined(connection: Connection): boolean {
    return this.#quarantined.has(connection)
  }

  /** Keeps a stream until its connection is taken or dismissed. False if the connection is not quarantined. */
  holdStreamIfQuarantined(stream: Stream, connection: Connection): boolean {
    const hold = this.#quarantined.get(connection)
    hold?.(stream)
    return hold !== undefined
  }

  /** Open connections of other processes with this peer id. */
  #connectionsToOtherProcesses(peer: PeerId, connection: Connection): Connection[] {
    return this.#processes.connectionsToOtherProcesses(connection, this.#host.open(peer))
  }

  /** The linked process and a new one have the same peer id: a restarted peer, or a copy. */
  async #resolveDuplicate(peer: PeerId, connection: Connection): Promise<void> {
    let hold!: (stream: Stream) => void
    const stream = new Promise<Stream>((resolve) => (hold = resolve))
    for (;;) {
      const linked = this.#connectionsToOtherProcesses(peer, connection)
      if (linked.length === 0) break
      this.#quarantined.set(connection, hold)
      const isCopy = await answersPing(linked)
      if (this.#host.isClosed()) return
      if (isCopy) {
        const address = String(connection.remoteAddr)
        this.#host.log.warn({ peer, address }, 'two processes run with the identity of this peer')
        if (this.#processes.isFromNewerProcessThan(connection, linked[0]!)) {
          return this.#rejectDuplicate(peer, connection, stream)
        }
        this.#host.send(peer, duplicateRejectionMessage(peer))
      }
      this.#quarantined.delete(connection)
      this.#host.leave(peer, linked, isCopy ? 'it is a copy of the peer' : 'the peer was restarted')
    }
    if (connection.status !== 'open') return
    this.#host.take(peer, connection)
    void stream.then((opened) => this.#host.streamOpened(opened, connection))
  }

  /** Tells a copy that it must not run. The link to the first process stays. */
  #rejectDuplicate(peer: PeerId, connection: Connection, stream: Promise<Stream>): void {
    const reason = 'it is a copy of the peer'
    const end = (): void => connection.abort(new Error(reason))
    const link: Link = this.#host.linkOn(connection, {
      up: () => {
        link.send('control', duplicateRejectionMessage(peer))
        link.closeGracefully(reason, LEAVE_MS, end)
      },
      message: () => undefined,
      down: () => {
        if (link.state === 'down') end()
      },
    })
    link.open()
    void stream.then((opened) => link.accept(opened))
  }
}

/** Which process is at the other end of each connection. */
class PeerProcessTracker {
  /** Nonces by peer and address, until the connection is announced. */
  readonly #handshakes = new Map<string, string>()
  readonly #nonces = new WeakMap<Connection, string>()

  onHandshakeDone(peer: PeerId, address: string, nonce: string): void {
    const name = handshakeKey(peer, address)
    this.#handshakes.delete(name)
    this.#handshakes.set(name, nonce)
    const oldest = this.#handshakes.keys().next()
    if (this.#handshakes.size > HANDSHAKES_MAX) this.#handshakes.delete(oldest.value ?? '')
  }

  recordProcessOfConnection(connection: Connection): void {
    const name = handshakeKey(connection.remotePeer.toString(), String(connection.remoteAddr))
    const nonce = this.#handshakes.get(name)
    this.#handshakes.delete(name)
    if (nonce !== undefined) this.#nonces.set(connection, nonce)
  }

  /** Of the given connections, those that lead to another process than this one. */
  connectionsToOtherProcesses(connection: Connection, all: readonly Connection[]): Connection[] {
    const nonce = this.#nonces.get(connection)
    if (nonce === undefined) return []
    return all.filter((one) => (this.#nonces.get(one) ?? nonce) !== nonce)
  }

  /** Whether the process behind `connection` was started later than the one behind `other`. */
  isFromNewerProcessThan(connection: Connection, other: Connection): boolean {
    return (this.#nonces.get(connection) ?? '') > (this.#nonces.get(other) ?? '')
  }
}

function handshakeKey(peer: PeerId, address: string): string {
  return `${peer} ${addressWithoutPeerId(address)}`
}

/** Whether the process at the other end of these connections still runs. */
function answersPing(connections: readonly Connection[]): Promise<boolean> {
  return Promise.any(connections.map((connection) => ping(connection, ANSWER_MS))).then(
    () => true,
    () => false,
  )
}

/** The message that makes the later process exit, in every release. */
function duplicateRejectionMessage(peer: PeerId): Uint8Array {
  return encodeLinkMessage('refused', { ...duplicateIdentityRejection(peer), retryMs: RETRY_MS })
}
