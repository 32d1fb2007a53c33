/** The TCP ports for applications and monitors. */
import type { AddressInfo, Server } from 'node:net'
import { multiaddr } from '@multiformats/multiaddr'
import { HearsayError } from '../errors.ts'
import { parseToMultiaddr } from '../net/address/address-text.ts'
import { isWebSocket } from '../text/addresses.ts'

export interface TcpAddress {
  /** The setting that names it, for messages. */
  setting: string
  host: string
  port: number
  isLoopback: boolean
}

/** Throws BAD_CONFIG. */
export function parseTcpAddress(setting: string, address: string): TcpAddress {
  const parts = multiaddr(
    address.startsWith('/') ? address : parseToMultiaddr(address),
  ).getComponents()
  const [{ name, value: host = '' } = { name: '' }, tcp] = parts
  if (
    (name !== 'ip4' && name !== 'ip6') ||
    tcp?.name !== 'tcp' ||
    isWebSocket(String(multiaddr(parts)))
  ) {
    const message = `${setting}: ${address} is a name, or is not a TCP address. Use an IP address and a port, such as 127.0.0.1:${tcp?.value ?? 'PORT'}`
    throw new HearsayError('BAD_CONFIG', message)
  }
  const isLoopback = name === 'ip4' ? host.startsWith('127.') : host === '::1'
  return { setting, host, port: Number(tcp.value), isLoopback }
}

/** Resolves with the port. Throws LISTEN_FAILED. */
export async function listenOnPort(
  server: Server,
  { setting, host, port }: TcpAddress,
): Promise<number> {
  await new Promise<void>((resolve, reject) => {
    server.once('error', (cause: Error) => {
      const message = `${setting} ${host}:${port}: ${cause.message}`
      reject(new HearsayError('LISTEN_FAILED', message, { cause }))
    })
    server.listen(port, host, resolve)
  })
  return (server.address() as AddressInfo).port
}
