/** The parts of libp2p below its address manager and dial queue, as a service of the node. */
import type { Connection, Libp2p } from '@libp2p/interface'
import type { Multiaddr } from '@multiformats/multiaddr'
import { isLoopback, isPrivate } from '../address/addresses.ts'

export interface DialOptions {
  signal: AbortSignal
  onProgress: (event: { type: string }) => void
  /** The address for the socket: one IP address of the name in the multiaddr. It reaches `net.connect` unchanged. */
  host: string
}

export interface RawTransport {
  /** Connects to one address. If the address names a peer, only that peer is accepted. */
  dial: (address: Multiaddr, options: DialOptions) => Promise<Connection>
  /** For each listen address, in their order, the addresses at which others can reach it now. */
  listening(): Multiaddr[][]
}

interface Components {
  transportManager: {
    dial: RawTransport['dial']
    getListeners(): { getAddrs(): Multiaddr[] }[]
  }
}

export function rawTransport({ transportManager }: Components): RawTransport {
  return {
    dial: (address, options) => transportManager.dial(address, options),
    listening: () => transportManager.getListeners().map((listener) => listener.getAddrs()),
  }
}

/** All listen addresses with the peer id. Those that can be reached from farthest away come first. */
export function advertisedAddresses({
  peerId,
  services,
}: Libp2p<{ rawTransport: RawTransport }>): Multiaddr[] {
  const nearness = (address: Multiaddr): number =>
    isLoopback(String(address)) ? 2 : isPrivate(String(address)) ? 1 : 0
  return services.rawTransport
    .listening()
    .flat()
    .sort((a, b) => nearness(a) - nearness(b))
    .map((address) => address.encapsulate(`/p2p/${peerId.toString()}`))
}
