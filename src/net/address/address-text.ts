/**
 * Addresses as people write them: `10.0.0.5:4001`, `db1.example:4001`, `[2001:db8::5]:4001`, `wss://hub.example/path`,
 * or a multiaddr. Each may end with /p2p/PEERID. Every address from outside goes through here, and is a multiaddr after that.
 */
import { isIP, isIPv6 } from 'node:net'
import { badAddressError, parseAddress } from './addresses.ts'

/** The port of an address that names none. All examples use it. */
const PORT = 4001

const HOST_AND_PORT = /^(?:\[([^\]]+)\]|([^\s:/[\]]+))(?::(\d+))?(\/p2p\/\w+)?$/
const WEBSOCKET_URL = /^(wss?):\/\/([^/]+)(?:\/([\w.~/-]*?))??(\/p2p\/\w+)?$/
const NAME = /^(?!-)[\w-]{1,63}(?:\.[\w-]{1,63})*\.?$/
/** Digits and dots are an IP address, or a mistake in one. */
const DIGITS = /^[\d.]+$/

export const ZONE = /:[\da-f]*%\w|^\/ip6zone\//i

/** The multiaddr for `text`. Throws BAD_ADDRESS, with a proposal if the mistake can be guessed. */
export function parseToMultiaddr(text: string): string {
  const trimmed = text.trim()
  if (ZONE.test(trimmed)) {
    throw badAddressError(
      text,
      'zones are not supported',
      'an address of that machine that is not link-local',
    )
  }
  const address = trimmed.startsWith('/')
    ? trimmed
    : (multiaddrFromUrl(trimmed) ?? multiaddrFromHostPort(trimmed))
  if (address === undefined)
    throw badAddressError(text, 'it is not a host with a port', suggestedAddress(text))
  try {
    parseAddress(address)
  } catch (error) {
    const meant = suggestedAddress(text)
    if (meant === undefined) throw error
    throw badAddressError(text, 'it is not a multiaddr', meant)
  }
  return address
}

function multiaddrFromUrl(text: string): string | undefined {
  const [, scheme, authority = '', path = '', peer = ''] = WEBSOCKET_URL.exec(text) ?? []
  const tcp = multiaddrFromHostPort(authority, scheme === 'wss' ? 443 : 80)
  if (tcp === undefined) return undefined
  const httpPath = path === '' ? '' : `/http-path/${encodeURIComponent(path)}`
  return `${tcp}${scheme === 'wss' ? '/tls' : ''}/ws${httpPath}${peer}`
}

function multiaddrFromHostPort(text: string, usualPort = PORT): string | undefined {
  const [, v6, other = '', port = String(usualPort), peer = ''] = HOST_AND_PORT.exec(text) ?? []
  if (Number(port) > 65_535) return undefined
  const end = `/tcp/${Number(port)}${peer}`
  if (v6 !== undefined) return isIPv6(v6) ? `/ip6/${v6}${end}` : undefined
  if (isIP(other) === 4) return `/ip4/${other}${end}`
  if (other === 'localhost') return `/ip4/127.0.0.1${end}`
  return NAME.test(other) && !DIGITS.test(other) ? `/dns/${other}${end}` : undefined
}

/** Guesses the address that was meant by a URL, another notation, or half a multiaddr. */
export function suggestedAddress(text: string): string | undefined {
  const webSocket = text
    .trim()
    .replace(/^https:/, 'wss:')
    .replace(/[?#].*/, '')
  if (multiaddrFromUrl(webSocket) !== undefined && webSocket !== text.trim()) return webSocket
  const bare = text
    .trim()
    .replace(/^\w+:\/\//, '')
    .replace(/^\/?(?:ip[46]|dns[46]?)\//, '')
    .replace(/\/$/, '')
  if (isIPv6(bare)) {
    // If the end looks like a port, it was probably meant as one.
    const [, host = '', port] = /^(.+):(\d{4,5})$/.exec(bare) ?? []
    return isIPv6(host) ? `[${host}]:${port}` : `[${bare}]:${PORT}`
  }
  const [, host, port] = /^(.+?)(?:[\s:/]+|\/tcp[:/])(\d+)$/.exec(bare) ?? []
  const guesses = [`${host}:${port}`, `${bare}:${PORT}`]
  return guesses.find((guess) => multiaddrFromHostPort(guess) !== undefined)
}
