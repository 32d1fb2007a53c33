/** Replaces the UDP sockets and the interfaces of this machine, so that no packet leaves the process. */
import dgram from 'node:dgram'
import { EventEmitter } from 'node:events'
import { syncBuiltinESMExports } from 'node:module'
import os from 'node:os'
import { decode, encode } from 'dns-packet'
import type { Packet } from 'dns-packet'

class MemorySocket extends EventEmitter {
  readonly #lan: MemoryLan
  port: number | undefined
  network: string | undefined
  ttl = 1
  isOpen = true
  holdsProcess = true

  constructor(lan: MemoryLan) {
    super()
    this.#lan = lan
    if (lan.fails === 'create') throw new Error('no sockets')
    lan.sockets.push(this)
  }

  bind(port: number, _address: string, bound: () => void): void {
    process.nextTick(() => {
      if (this.#lan.fails === 'bind') {
        this.emit('error', new Error('cannot bind'))
        return
      }
      this.port = port
      bound()
    })
  }

  send(bytes: Buffer, port: number, group: string, sent: (error: Error | null) => void): void {
    // The library asks once on its own socket, which no test looks at.
    if (this.port === 5353) return
    const isSent = this.isOpen && this.#lan.fails !== 'send'
    const way = `${this.network} to ${group}:${port}, TTL ${this.ttl}`
    if (isSent) this.#lan.sent.push({ way, packet: decode(bytes) })
    process.nextTick(() => sent(isSent ? null : new Error('cannot send')))
  }

  setMulticastInterface(address: string): void {
    if (this.port === undefined) throw new Error('not bound')
    this.network = address
  }

  setMulticastTTL(ttl: number): void {
    this.ttl = ttl
  }

  unref(): void {
    this.holdsProcess = false
  }

  close(closed?: () => void): void {
    this.isOpen = false
    if (closed !== undefined) process.nextTick(closed)
  }
}

class MemoryLan {
  /** The addresses of each interface besides loopback. */
  networks: string[][] = [['10.0.0.1']]
  fails: 'create' | 'bind' | 'send' | undefined = undefined
  sockets: MemorySocket[] = []
  sent: { way: string; packet: Packet }[] = []

  /** The network of each open socket. */
  open(): (string | undefined)[] {
    return this.sockets.filter(({ isOpen }) => isOpen).map(({ network }) => network)
  }

  receive(packet: Packet): void {
    for (const socket of this.sockets) socket.emit('message', encode(packet))
  }

  /** Another daemon answers the question for a service. */
  announce(service: string, peer: string, addresses: string[]): void {
    const name = `_${service}._udp.local`
    const data = addresses.map((address) => `dnsaddr=${address}/p2p/${peer}`)
    this.receive({
      type: 'response',
      answers: [
        { type: 'PTR', name, data: `other.${name}` },
        { type: 'TXT', name, data },
      ],
    })
  }
}

function interfaceAt(address: string): object {
  return {
    address,
    family: address.includes(':') ? 'IPv6' : 'IPv4',
    internal: address === '127.0.0.1',
  }
}

/** For the beginning of a `describe`. */
export function useMemoryLan(): MemoryLan {
  const lan = new MemoryLan()
  const { createSocket } = dgram
  const { networkInterfaces } = os
  const interfaces = (): object =>
    Object.fromEntries(
      [['127.0.0.1'], ...lan.networks].map((all, i) => [`net${i}`, all.map(interfaceAt)]),
    )
  beforeEach(() => {
    Object.assign(lan, new MemoryLan())
    Object.assign(dgram, { createSocket: () => new MemorySocket(lan) })
    Object.assign(os, { networkInterfaces: interfaces })
    syncBuiltinESMExports()
  })
  afterEach(() => {
    Object.assign(dgram, { createSocket })
    Object.assign(os, { networkInterfaces })
    syncBuiltinESMExports()
  })
  return lan
}
