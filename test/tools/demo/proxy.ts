/**
 * A TCP proxy in front of one daemon. Others know only its address, so closing it cuts the daemon off.
 *
 * A partition resets connections and refuses new ones, like a firewall rule that rejects. It needs no privileges, and works on
 * every system.
 */
import { once } from 'node:events'
import { createServer, connect } from 'node:net'
import type { AddressInfo, Server, Socket } from 'node:net'

const HOST = '127.0.0.1'

interface Pair {
  /** From the peer that dialled. */
  client: Socket
  /** To the daemon, which sees the local port of this socket as that of the peer. */
  daemon: Socket
}

export class Proxy {
  readonly #daemonPort: number
  readonly #server: Server
  readonly #pairs = new Set<Pair>()
  #port = 0

  private constructor(daemonPort: number) {
    this.#daemonPort = daemonPort
    this.#server = createServer((client) => this.#accept(client))
  }

  static async start(daemonPort: number): Promise<Proxy> {
    const proxy = new Proxy(daemonPort)
    await proxy.#listen()
    return proxy
  }

  get address(): string {
    return `/ip4/${HOST}/tcp/${this.#port}`
  }

  /** Closes every connection, except those that the daemon sees coming from one of `keep`, and refuses new ones. */
  partition(keep: ReadonlySet<number>): void {
    this.#server.close()
    for (const pair of this.#pairs) {
      if (!keep.has(pair.daemon.localPort ?? 0)) end(pair)
    }
  }

  async heal(): Promise<void> {
    if (!this.#server.listening) await this.#listen()
  }

  close(): void {
    this.partition(new Set())
  }

  /** On the same port each time. */
  async #listen(): Promise<void> {
    this.#server.listen(this.#port, HOST)
    await once(this.#server, 'listening')
    this.#port = (this.#server.address() as AddressInfo).port
  }

  #accept(client: Socket): void {
    const pair = { client, daemon: connect(this.#daemonPort, HOST) }
    this.#pairs.add(pair)
    for (const socket of [pair.client, pair.daemon]) {
      socket.setNoDelay(true)
      // If one side closes, the other one must notice at once.
      socket.on('error', () => undefined)
      socket.on('close', () => {
        this.#pairs.delete(pair)
        end(pair)
      })
    }
    pair.client.pipe(pair.daemon)
    pair.daemon.pipe(pair.client)
  }
}

function end({ client, daemon }: Pair): void {
  client.destroy()
  daemon.destroy()
}
