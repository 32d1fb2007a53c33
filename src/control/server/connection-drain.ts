/**
 * Closes the connections of a stopping server so that no request is left in doubt. A connection that
 * is simply closed may cross a request, whose client then cannot know whether it was applied.
 *
 * 1. The listener closes only when its backlog is empty, because the kernel resets what is in there.
 * 2. Each further response has `Connection: close`, which retires the connections of busy clients.
 * 3. A connection that stays idle gets STOPPING unasked. That answers a request which crosses it.
 */
import { unlink } from 'node:fs/promises'
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import { Server as NetServer } from 'node:net'
import type { Socket } from 'node:net'
import { setImmediate } from 'node:timers/promises'
import { Server as TlsServer } from 'node:tls'
import { CLOSE_GRACE_MS } from '../../api/limits.ts'
import { stoppingError } from './context.ts'
import { endWithError } from './no-route.ts'

/** A busy client reuses its connection within this time, and then gets a regular response. */
const IDLE_MS = 100
/** A new connection is about to carry a request, whose client would not repeat it if its write failed. */
const UNUSED_MS = CLOSE_GRACE_MS / 2
/** After a longer turn of the event loop, new connections may be in the backlog. */
const SHORT_TURN_MS = 1
/** Under a flood of connections the backlog never empties. */
const ACCEPT_TURNS_MAX = 1_000

interface Connection {
  responses: Set<ServerResponse>
  /** From when it counts as idle, unless it has a response in progress. */
  idleAt: number
  farewell?: NodeJS.Timeout
}

export class ConnectionDrain {
  readonly #server: Server
  readonly #version: string
  readonly #connections = new Map<Socket, Connection>()
  #accepted = 0
  #isDraining = false
  #onEmpty: (() => void) | undefined

  constructor(server: Server, version: string) {
    this.#server = server
    this.#version = version
    server.on('connection', () => this.#accepted++)
    const ready = server instanceof TlsServer ? 'secureConnection' : 'connection'
    server.on(ready, (socket: Socket) => this.#track(socket))
    server.on('request', (request, response) => this.#trackRequest(request, response))
  }

  /** Resolves when the listener and all connections that carry HTTP are closed. */
  async drain(): Promise<void> {
    this.#isDraining = true
    for (const [socket, connection] of this.#connections) {
      for (const response of connection.responses)
        if (!response.headersSent) response.setHeader('connection', 'close')
      this.#closeWhenIdle(socket, connection)
    }
    const address = this.#server.address()
    // Without its file, a unix socket gets no further connection. A TCP port has no such step.
    if (typeof address === 'string') await unlink(address).catch(() => undefined)
    await this.#acceptBacklog()
    // The method of the HTTP server would also destroy the idle connections.
    NetServer.prototype.close.call(this.#server)
    if (this.#connections.size > 0) await new Promise<void>((done) => (this.#onEmpty = done))
  }

  /** Node may accept only one connection in each turn of the event loop. */
  async #acceptBacklog(): Promise<void> {
    await setImmediate()
    for (let turn = 0; turn < ACCEPT_TURNS_MAX; turn++) {
      const [accepted, began] = [this.#accepted, performance.now()]
      await setImmediate()
      if (this.#accepted === accepted && performance.now() - began < SHORT_TURN_MS) return
    }
  }

  #track(socket: Socket): void {
    const connection: Connection = { responses: new Set(), idleAt: performance.now() + UNUSED_MS }
    this.#connections.set(socket, connection)
    socket.once('close', () => {
      clearTimeout(connection.farewell)
      this.#connections.delete(socket)
      if (this.#connections.size === 0) this.#onEmpty?.()
    })
    this.#closeWhenIdle(socket, connection)
  }

  #trackRequest({ socket }: IncomingMessage, response: ServerResponse): void {
    const connection = this.#connections.get(socket)
    if (connection === undefined) return
    clearTimeout(connection.farewell)
    connection.responses.add(response)
    response.once('close', () => {
      connection.responses.delete(response)
      connection.idleAt = performance.now() + IDLE_MS
      this.#closeWhenIdle(socket, connection)
    })
  }

  #closeWhenIdle(socket: Socket, connection: Connection): void {
    if (!this.#isDraining || connection.responses.size > 0 || socket.destroyed) return
    const sayFarewell = (): void => {
      if (!socket.writable) return void socket.destroy()
      endWithError(socket, this.#version, '503 Service Unavailable', stoppingError())
    }
    const restMs = connection.idleAt - performance.now()
    if (restMs > 0) connection.farewell = setTimeout(sayFarewell, restMs)
    else sayFarewell()
  }
}
