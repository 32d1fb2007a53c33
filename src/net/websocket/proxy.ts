/** The HTTP proxy of the environment, and a tunnel through it. No message here shows its credentials. */
import { once } from 'node:events'
import { request, STATUS_CODES } from 'node:http'
import type { IncomingMessage } from 'node:http'
import type { Socket } from 'node:net'
import { unescape } from 'node:querystring'
import { USER_AGENT } from '../../util/outbound.ts'
import { WebSocketError } from '../connect/connect-errors.ts'
import { isLoopbackHost } from '../../text/addresses.ts'
import { matchesNoProxy } from './no-proxy.ts'

const PROXY_AUTHENTICATION_REQUIRED = 407
export const TOO_MANY_REQUESTS = 429
export const RATE_LIMITED =
  'It limits the rate of requests, which all devices at one address share.'
/** Only these are named in a message, because the proxy's own words could be anything. */
const OTHER_SCHEMES = ['Negotiate', 'NTLM', 'Kerberos', 'Digest', 'Bearer']

function readEnvVariable(name: string): string | undefined {
  return process.env[name.toLowerCase()] || process.env[name] || undefined
}

/** The proxy for a `ws` or `wss` URL, by HTTPS_PROXY and NO_PROXY. Throws WebSocketError. */
export function proxyFor(target: URL): URL | undefined {
  const found = readEnvVariable('HTTPS_PROXY') ?? readEnvVariable('ALL_PROXY')
  if (found === undefined || isLoopbackHost(target.hostname)) return undefined
  if (matchesNoProxy(readEnvVariable('NO_PROXY') ?? '', hostOf(target), portOf(target)))
    return undefined
  const proxy = URL.parse(found.includes('://') ? found : `http://${found}`)
  if (proxy !== null && /^https?:\/\/[^/]+\/$/.test(proxy.href)) return proxy
  throw new WebSocketError(
    'HTTPS_PROXY or ALL_PROXY is not the URL of an HTTP proxy. Write http://HOST:PORT or http://USER:PASSWORD@HOST:PORT, with special characters percent-encoded.',
  )
}

export function isSecure({ protocol }: URL): boolean {
  return protocol === 'wss:' || protocol === 'https:'
}

/** Without the brackets of IPv6. */
export function hostOf({ hostname }: URL): string {
  return hostname.replace(/^\[(.*)\]$/, '$1')
}

export function portOf(url: URL): number {
  return url.port !== '' ? Number(url.port) : isSecure(url) ? 443 : 80
}

export function authorityOf(url: URL): string {
  return `${url.hostname}:${portOf(url)}`
}

/** `404 Not Found`. The server's own words are not repeated, because they could be anything. */
export function formatHttpStatus({ statusCode = 0 }: IncomingMessage): string {
  return `${statusCode} ${STATUS_CODES[statusCode] ?? ''}`.trim()
}

/** Asks the proxy at the other end of `socket` to connect it to the target. The proxy resolves the name. */
export async function openTunnel(
  socket: Socket,
  proxy: URL,
  target: URL,
  signal: AbortSignal,
): Promise<void> {
  const path = authorityOf(target)
  const credentials = unescape(`${proxy.username}:${proxy.password}`)
  const headers = {
    host: path,
    ...USER_AGENT,
    connection: 'keep-alive',
    ...(credentials !== ':' && {
      'proxy-authorization': `Basic ${Buffer.from(credentials).toString('base64')}`,
    }),
  }
  const asking = request({ method: 'CONNECT', path, headers, createConnection: () => socket })
  asking.on('error', () => undefined).end()
  const [response] = (await once(asking, 'connect', { signal })) as [IncomingMessage]
  const { statusCode = 0 } = response
  if (statusCode >= 200 && statusCode < 300) return
  throw new WebSocketError(
    `the proxy ${authorityOf(proxy)} answered ${formatHttpStatus(response)} for ${path}. ${adviceForProxyStatus(response)}`,
  )
}

function adviceForProxyStatus({ statusCode = 0, headers }: IncomingMessage): string {
  if (statusCode === TOO_MANY_REQUESTS) return RATE_LIMITED
  if (statusCode >= 500) return 'It cannot reach that host.'
  if (statusCode !== 401 && statusCode !== PROXY_AUTHENTICATION_REQUIRED)
    return 'It must allow CONNECT to that host and port.'
  const challenges = headers['proxy-authenticate']?.replaceAll(/"[^"]*"/g, '')
  const offers = (scheme: string): boolean =>
    new RegExp(`(?:^|,) *${scheme}(?:[ ,]|$)`, 'i').test(challenges ?? '')
  if (challenges === undefined || offers('Basic'))
    return 'Check the user and the password in HTTPS_PROXY.'
  const schemes = OTHER_SCHEMES.filter(offers).join(' or ') || 'another kind of'
  return `It asks for ${schemes} authentication, and hearsay supports only Basic. Use a local proxy that logs in for it, such as Px or Cntlm.`
}
