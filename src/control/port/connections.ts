/**
 * The connections of the TCP port, from the accept on, with their limits and deadlines.
 *
 * A connection is anonymous until it has shown a valid token. When the port is full, an anonymous connection makes room: the
 * oldest of the address that has the most. So a flood displaces itself, and never a connection with a token.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { PortLimits } from './limits.ts'
import type { Grant } from './tokens.ts'

/** A client on another machine may vanish silently. TCP probes a connection after this time without data. */
const KEEP_ALIVE_MS = 60_000

export class Connection {
  readonly acceptedAt = performance.now()
  readonly address: string
  /** The TCP socket, until a request arrives. Then the socket of the requests, which is the TLS socket if there is one. */
  socket: Socket
  /** The tokens of the requests in progress, or that of the last request. Empty while the connection is anonymous. */
  readonly grants = new Set<Grant>()
  /** Requests whose responses are not complete. */
  requests = 0
  wrongTokens = 0
  /** The latest request, and the time by which its body must have arrived. */
  incoming: { request: IncomingMessage; deadline: number } | undefined
  /** How many bytes were sent, and when that number last grew or nothing was waiting. */
  sent = { bytes: 0, at: this.acceptedAt }

  constructor(socket: Socket) {
    this.socket = socket
    this.address = socket.remoteAddress ?? ''
  }
}

export class Connections {
  readonly counts = { connections: 0, rejectedConnections: 0, timeouts: 0, requests: 0 }
  readonly #limits: PortLimits
  /** By `connectionKey`, which is the same for a TLS socket and the TCP socket below it. */
  readonly #all = new Map<string, Connection>()
  /** The anonymous connections of each address, the oldest first. */
  readonly #anonymous = new Map<string, Set<Connection>>()
  /** The connections that have requests in progress. */
  readonly #busy = new Set<Connection>()
  readonly #ends = new WeakMap<Connection, string>()
  #isClosing = false

  constructor(limits: PortLimits) {
    this.#limits = limits
  }

  get size(): number {
    return this.#all.size
  }

  get unsentBytes(): number {
    let bytes = 0
    for (const { socket } of this.#busy) bytes += socket.writableLength
    return bytes
  }

  /** Undefined if the connection has been closed. */
  findBySocket(socket: Socket): Connection | undefined {
    return this.#all.get(connectionKey(socket))
  }

  accept(socket: Socket): void {
    if (this.#isClosing || socket.remoteAddress === undefined) return void socket.destroy()
    this.counts.connections++
    const connection = new Connection(socket.setKeepAlive(true, KEEP_ALIVE_MS))
    const { address } = connection
    const ends = connectionKey(socket)
    this.#all.set(ends, connection)
    this.#ends.set(connection, ends)
    this.#anonymous.set(address, (this.#anonymous.get(address) ?? new Set()).add(connection))
    socket.once('close', () => this.#close(connection))
    if (this.#all.size > this.#limits.connectionsMax) this.#evictUnauthenticated()
  }

  /** Notes a request whose headers have arrived. */
  trackRequest(request: IncomingMessage, response: ServerResponse): void {
    const connection = this.findBySocket(request.socket)
    if (connection === undefined) return
    this.counts.requests++
    connection.socket = request.socket
    connection.incoming = { request, deadline: performance.now() + this.#limits.bodyMs }
    if (++connection.requests > this.#limits.pipelinedMax) return this.#reject(connection)
    this.#busy.add(connection)
    response.once('finish', () => {
      if (--connection.requests === 0) this.#busy.delete(connection)
    })
  }

  /** Notes the valid token of the latest request. */
  authenticate(connection: Connection, grant: Grant): void {
    // A client that has changed to a new token must not lose its connection when the old one is removed.
    if (connection.requests === 1) connection.grants.clear()
    connection.grants.add(grant)
    this.#untrackUnauthenticatedConnection(connection)
  }

  closeRevoked(isValid: (grant: Grant) => boolean): void {
    for (const connection of this.#all.values()) {
      if (![...connection.grants].every(isValid)) this.#close(connection)
    }
  }

  closeOverdue(): void {
    const now = performance.now()
    for (const connection of this.#all.values()) {
      if (!this.#isRequestTimedOut(connection, now) && !this.#isResponseStalled(connection, now))
        continue
      this.counts.timeouts++
      this.#close(connection)
    }
  }

  /** Closes the anonymous connections, and every later one. The HTTP server does not know those in their TLS handshake. */
  stopAccepting(): void {
    this.#isClosing = true
    for (const connection of this.#all.values()) {
      if (connection.grants.size === 0) this.#close(connection)
    }
  }

  #isRequestTimedOut({ grants, acceptedAt, incoming }: Connection, now: number): boolean {
    if (grants.size === 0) return now - acceptedAt > this.#limits.headersMs
    return incoming !== undefined && !incoming.request.complete && now > incoming.deadline
  }

  /** A socket reports a write only when all of it is sent, so a large one gets more time. */
  #isResponseStalled(connection: Connection, now: number): boolean {
    const { bytesWritten, writableLength: unsent } = connection.socket
    const bytes = bytesWritten - unsent
    if (unsent === 0 || bytes !== connection.sent.bytes) connection.sent = { bytes, at: now }
    const { readStallMs, readBytesPerSecondMin } = this.#limits
    return now - connection.sent.at > readStallMs + (1000 * unsent) / readBytesPerSecondMin
  }

  #evictUnauthenticated(): void {
    let most = new Set<Connection>()
    for (const ofAddress of this.#anonymous.values()) {
      if (ofAddress.size > most.size) most = ofAddress
    }
    const [oldest] = most
    if (oldest !== undefined) this.#reject(oldest)
  }

  #reject(connection: Connection): void {
    this.counts.rejectedConnections++
    this.#close(connection)
  }

  #close(connection: Connection): void {
    const ends = this.#ends.get(connection) ?? ''
    if (this.#all.get(ends) === connection) this.#all.delete(ends)
    this.#busy.delete(connection)
    this.#untrackUnauthenticatedConnection(connection)
    connection.socket.destroy()
  }

  #untrackUnauthenticatedConnection(connection: Connection): void {
    const ofAddress = this.#anonymous.get(connection.address)
    ofAddress?.delete(connection)
    if (ofAddress?.size === 0) this.#anonymous.delete(connection.address)
  }
}

function connectionKey({ remoteAddress, remotePort, localAddress }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress}`
}
