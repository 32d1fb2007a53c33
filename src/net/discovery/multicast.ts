/**
 * Sends mDNS packets on every network of this machine.
 *
 * A socket sends multicast on one interface only: the one with the default route, unless another is chosen. The fleet may
 * be on another network, and without a default route nothing is sent at all.
 */
import { createSocket } from 'node:dgram'
import type { Socket } from 'node:dgram'
import { networkInterfaces } from 'node:os'
import { encode } from 'dns-packet'
import type { Packet } from 'dns-packet'

const GROUP = '224.0.0.251'
const PORT = 5353
/** With this value a receiver can tell that a packet came from its own network. */
const TTL = 255
const LOOPBACK = '127.0.0.1'
/** A machine with many containers has as many networks. */
const NETWORKS_MAX = 64

export class Multicast {
  /** One socket for each network, by the address of this machine there. */
  readonly #sockets = new Map<string, Socket>()

  /** Rejects with an AggregateError if the packet cannot be sent on any network. */
  async send(packet: Packet): Promise<void> {
    const bytes = encode(packet)
    const addresses = ownAddresses()
    for (const address of this.#sockets.keys())
      if (!addresses.includes(address)) this.#closeSocket(address)
    await Promise.any(addresses.map((address) => this.#sendFrom(address, bytes)))
  }

  close(): void {
    for (const address of this.#sockets.keys()) this.#closeSocket(address)
  }

  #closeSocket(address: string): void {
    this.#sockets.get(address)?.close()
    this.#sockets.delete(address)
  }

  async #sendFrom(address: string, bytes: Uint8Array): Promise<void> {
    const socket = this.#sockets.get(address) ?? (await this.#open(address))
    await new Promise<void>((resolve, reject) => {
      socket.send(bytes, PORT, GROUP, (error) => (error === null ? resolve() : reject(error)))
    })
  }

  async #open(address: string): Promise<Socket> {
    const socket = createSocket('udp4')
    try {
      await new Promise<void>((resolve, reject) => {
        // This listener stays: a later error must not crash the process, and `send` reports it as well.
        socket.on('error', reject)
        socket.bind(0, address, resolve)
      })
      socket.setMulticastInterface(address)
      socket.setMulticastTTL(TTL)
    } catch (error) {
      socket.close()
      throw error
    }
    socket.unref()
    this.#sockets.get(address)?.close()
    this.#sockets.set(address, socket)
    return socket
  }
}

/** One IPv4 address of each network. Loopback only if there is no other. */
function ownAddresses(): string[] {
  const found = Object.values(networkInterfaces()).flatMap(
    (all = []) => all.find(({ family, internal }) => family === 'IPv4' && !internal)?.address ?? [],
  )
  return found.length === 0 ? [LOOPBACK] : found.slice(0, NETWORKS_MAX)
}
