/**
 * Connects to a peer at any of its addresses. A name stands for all addresses that it has.
 *
 * The names are resolved here, not by the sockets of Node. Those give each address except the last a quarter of a second,
 * which is too short for a machine on the other side of the world, and then report a failure without a reason.
 */
import { lookup } from 'node:dns/promises'
import type { LookupAddress } from 'node:dns'
import type { Connection } from '@libp2p/interface'
import { multiaddr } from '@multiformats/multiaddr'
import { happyEyeballs } from './happy-eyeballs.ts'
import type { Attempt } from './happy-eyeballs.ts'
import type { Wires } from '../libp2p/wires.ts'

export interface Reached {
  connection: Connection
  /** The requested address that worked. */
  address: string
}

/** What the upgrader of libp2p needs when a socket is connected. */
const CONNECTED = 'upgrader:encrypt-outbound-connection'

export type Resolve = (name: string) => Promise<LookupAddress[]>

export const resolveName: Resolve = (name) => lookup(name, { all: true })

/** All addresses must belong to one peer. Rejects with an AggregateError of all reasons. */
export function reach(
  dial: Wires['dial'],
  addresses: readonly string[],
  signal: AbortSignal,
  resolve = resolveName,
): Promise<Reached> {
  const toAddress: Attempt<Reached> = async (address, until, answered) => {
    const to: Attempt<Connection> = (host, own, connected) => {
      const onProgress = ({ type }: { type: string }): void => {
        if (type === CONNECTED) connected()
      }
      return dial(multiaddr(address), { signal: own, onProgress, host })
    }
    const hosts = await hostsOf(address, resolve)
    return { address, connection: await happyEyeballs(hosts, to, until, answered) }
  }
  return happyEyeballs(addresses, toAddress, signal)
}

/** IP addresses. IPv4 first for `/dns4`, and IPv6 first for `/dns6`. But the others, too, because some names have only those. */
export async function hostsOf(address: string, resolve: Resolve): Promise<string[]> {
  const [, protocol = '', name = ''] = address.split('/')
  if (!protocol.startsWith('dns')) return [name]
  const found = await resolve(name)
  const isFirst = ({ family }: LookupAddress): boolean => protocol === `dns${family}`
  return [...found.filter(isFirst), ...found.filter((one) => !isFirst(one))].map(
    (one) => one.address,
  )
}
