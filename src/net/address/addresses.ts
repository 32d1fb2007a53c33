/** Multiaddrs in the form that this project uses: an IP address or a DNS name, a TCP port, and optionally a WebSocket and a peer id. */
import { BlockList, isIP } from 'node:net'
import { CODE_P2P, multiaddr } from '@multiformats/multiaddr'
import type { Multiaddr } from '@multiformats/multiaddr'
import { peerIdFromString } from '@libp2p/peer-id'
import { HearsayError } from '../../errors.ts'
import { isWebSocket } from '../../text/addresses.ts'
import type { PeerId } from '../transport.ts'

export interface Address {
  multiaddr: Multiaddr
  /** The multiaddr without its peer id. */
  endpoint: Multiaddr
  peer: PeerId | undefined
  /** Only for a WebSocket. */
  url?: URL
}

const HOSTS = new Set(['ip4', 'ip6', 'dns', 'dns4', 'dns6'])
/** The protocols after the TCP port. `wss` is the older spelling of `tls/ws`. */
const ABOVE_TCP = /^(?:\/(?<webSocket>ws|wss|tls\/ws)(?:\/http-path)?)?(?:\/p2p)?$/

/** Throws BAD_ADDRESS, with the reason. */
export function parseAddress(text: string): Address {
  let address: Multiaddr
  try {
    address = multiaddr(text)
  } catch (cause) {
    throw badAddressError(text, 'it is not a multiaddr', undefined, cause)
  }
  const [host, port, ...rest] = address.getComponents()
  if (host === undefined || !HOSTS.has(host.name) || port?.name !== 'tcp') {
    throw badAddressError(text, 'it does not name a TCP port')
  }
  const above = ABOVE_TCP.exec(rest.map(({ name }) => `/${name}`).join(''))
  if (above === null) {
    throw badAddressError(text, 'only /ws or /tls/ws, and a peer id, may follow the TCP port')
  }
  const valueOf = (wanted: string) => rest.find(({ name }) => name === wanted)?.value
  const parsed: Address = { multiaddr: address, endpoint: address, peer: undefined }
  const webSocket = above.groups?.['webSocket']
  if (webSocket !== undefined) {
    const name = host.name === 'ip6' ? `[${host.value}]` : host.value
    const url = URL.parse(`${webSocket === 'ws' ? 'ws' : 'wss'}://${name}:${port.value}`)
    if (url === null || url.href !== `${url.origin}/`)
      throw badAddressError(text, 'its host is wrong')
    url.pathname = valueOf('http-path') ?? '/'
    parsed.url = url
  }
  const id = valueOf('p2p')
  if (id === undefined) return parsed
  try {
    const peer = peerIdFromString(id).toString()
    return { ...parsed, endpoint: address.decapsulateCode(CODE_P2P), peer }
  } catch (cause) {
    throw badAddressError(text, 'the peer id in it is wrong', undefined, cause)
  }
}

export function badAddressError(
  text: string,
  what: string,
  meant = '10.0.0.5:4001 or /ip4/10.0.0.5/tcp/4001, with /p2p/PEERID at the end if the peer id is known',
  cause?: unknown,
): HearsayError {
  return new HearsayError(
    'BAD_ADDRESS',
    `cannot use the address ${JSON.stringify(text)}: ${what}. Write ${meant}.`,
    { cause },
  )
}

/** An address without its peer id. An address of another form is returned unchanged. */
export function addressWithoutPeerId(address: string): string {
  try {
    return String(parseAddress(address).endpoint)
  } catch {
    return address
  }
}

/** Whether this daemon can dial the address. */
export function isDialable(address: string): boolean {
  try {
    parseAddress(address)
    return true
  } catch {
    return false
  }
}

export function isPeerId(text: string): boolean {
  try {
    return peerIdFromString(text).toString() === text
  } catch {
    return false
  }
}

export function isLoopback(address: string): boolean {
  return /^\/(?:ip4\/127\.|ip6\/::1\/)/.test(address)
}

/** Whether the other end of a connection is on this machine. A WebSocket from loopback may come through a reverse proxy. */
export function isSameMachine(remoteAddress: string): boolean {
  return isLoopback(remoteAddress) && !isWebSocket(remoteAddress)
}

export const LINK_LOCAL =
  'a link-local address needs a zone such as %eth0, which hearsay does not support. Use another address of that machine.'

export function isLinkLocal(address: string): boolean {
  return /^\/ip6\/fe[89ab][0-9a-f]:/i.test(address)
}

const PRIVATE = new BlockList()
for (const [network, bits] of [
  ['10.0.0.0', 8],
  ['100.64.0.0', 10],
  ['169.254.0.0', 16],
  ['172.16.0.0', 12],
  ['192.168.0.0', 16],
] as const) {
  PRIVATE.addSubnet(network, bits, 'ipv4')
}
PRIVATE.addSubnet('fc00::', 7, 'ipv6')
PRIVATE.addSubnet('fe80::', 10, 'ipv6')

/** The host of an address: an IP address or a name. */
export function hostOf(address: string): string {
  return address.split('/')[2] ?? ''
}

/** Whether the address belongs to a network that exists in many places, such as a private network. */
export function isPrivate(address: string): boolean {
  const host = hostOf(address)
  return isIP(host) !== 0 && PRIVATE.check(host, isIP(host) === 6 ? 'ipv6' : 'ipv4')
}
