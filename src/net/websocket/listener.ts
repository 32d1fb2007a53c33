/** Listens on one `ws` or `wss` address. It accepts a WebSocket at any path, so a reverse proxy need not rewrite it. */
import { once } from 'node:events'
import { createServer as createHttpServer } from 'node:http'
import type { IncomingMessage } from 'node:http'
import { createServer } from 'node:net'
import type { AddressInfo, Server, Socket } from 'node:net'
import { setMaxListeners, TypedEventEmitter } from '@libp2p/interface'
import type { Listener, ListenerEvents, Logger, Upgrader } from '@libp2p/interface'
import { getNetConfig, getThinWaistAddresses, ipPortToMultiaddr } from '@libp2p/utils'
import { multiaddr } from '@multiformats/multiaddr'
import type { Multiaddr } from '@multiformats/multiaddr'
import { WebSocketServer } from 'ws'
import { parseAddress } from '../address/addresses.ts'
import { setPauseAwareTimeout } from '../deadlines.ts'
import { ACCEPT_BACKLOG } from '../libp2p/probes.ts'
import { WEBSOCKET_OPTIONS, WebSocketConnection } from './connection.ts'
import type { ListenSettings } from './settings.ts'

const UPGRADE_REQUIRED = 426

export class WebSocketListener extends TypedEventEmitter<ListenerEvents> implements Listener {
  readonly #upgrader: Upgrader
  readonly #settings: ListenSettings
  readonly #log: Logger
  /** Parses requests, and never listens itself: it gets its sockets with or without TLS. */
  readonly #http = createHttpServer()
  readonly #webSockets = new WebSocketServer({ ...WEBSOCKET_OPTIONS, noServer: true })
  /** The TCP sockets, below TLS. */
  readonly #sockets = new Set<Socket>()
  readonly #cancelDeadline = new WeakMap<Socket, () => void>()
  readonly #closing = new AbortController()
  #listening: { server: Server; address: Multiaddr } | undefined

  constructor(upgrader: Upgrader, settings: ListenSettings, log: Logger) {
    super()
    this.#upgrader = upgrader
    this.#settings = settings
    this.#log = log
    setMaxListeners(Infinity, this.#closing.signal)
    this.#http.on('upgrade', (request, _socket, head) => this.#upgrade(request, head))
    this.#http.on('request', (_request, response) => {
      response.writeHead(UPGRADE_REQUIRED, { connection: 'close', upgrade: 'websocket' }).end()
    })
  }

  async listen(address: Multiaddr): Promise<void> {
    const isSecure = parseAddress(String(address)).url?.protocol === 'wss:'
    const create = isSecure ? this.#settings.createServer : createServer
    if (create === undefined) throw new TypeError('wss needs a certificate')
    const server = create((socket: Socket) => this.#accept(socket))
    server.maxConnections = this.#settings.socketsMax
    server.on('connection', (socket) => {
      this.#sockets.add(socket)
      socket.once('close', () => this.#sockets.delete(socket))
    })
    const { host, port, type } = getNetConfig(address)
    await once(
      server.listen({ host, port, ipv6Only: type === 'ip6', backlog: ACCEPT_BACKLOG }),
      'listening',
    )
    // An accept fails when the process has too many open files. The server continues.
    server.on('error', (error) => this.#log.error('accept failed - %e', error))
    this.#listening = { server, address }
    this.safeDispatchEvent('listening')
  }

  #accept(socket: Socket): void {
    const cancel = setPauseAwareTimeout(this.#settings.requestTimeoutMs, () => socket.destroy())
    this.#cancelDeadline.set(socket, cancel)
    socket.once('close', cancel)
    this.#http.emit('connection', socket)
  }

  #upgrade(request: IncomingMessage, head: Buffer): void {
    const { socket } = request
    const { remoteAddress, remotePort } = socket
    if (remoteAddress === undefined || remotePort === undefined) return void socket.destroy()
    const [host = ''] = remoteAddress.split('%')
    const protocols = 'encrypted' in socket ? '/tls/ws' : '/ws'
    const remoteAddr = ipPortToMultiaddr(host, remotePort).encapsulate(protocols)
    this.#webSockets.handleUpgrade(request, socket, head, (webSocket) => {
      // From here on, the limits of libp2p apply, as to a TCP connection.
      this.#cancelDeadline.get(socket)?.()
      const init = { remoteAddr, direction: 'inbound', log: this.#log } as const
      const connection = new WebSocketConnection(webSocket, socket, init)
      this.#upgrader
        .upgradeInbound(connection, { signal: this.#closing.signal })
        .catch((error: Error) => connection.abort(error))
    })
  }

  getAddrs(): Multiaddr[] {
    if (this.#listening === undefined) return []
    const { server, address } = this.#listening
    const { port } = server.address() as AddressInfo
    const protocols = parseAddress(String(address)).endpoint.getComponents().slice(2)
    return getThinWaistAddresses(address, port).map((tcp) =>
      multiaddr([...tcp.getComponents(), ...protocols]),
    )
  }

  updateAnnounceAddrs(): void {}

  async close(): Promise<void> {
    const server = this.#listening?.server
    if (server === undefined) return
    this.#listening = undefined
    const closed = new Promise((resolve) => server.close(resolve))
    this.#closing.abort()
    for (const socket of this.#sockets) socket.destroy()
    await closed
    this.safeDispatchEvent('close')
  }
}
