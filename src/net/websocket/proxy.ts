/** The HTTP proxy of the environment, and a tunnel through it. No message here shows its credentials. */
import { once } from 'node:events'
import { request, STATUS_CODES } from 'node:http'
import type { IncomingMessage } from 'node:http'
import type { Socket } from 'node:net'
import { unescape } from 'node:querystring'
import { getProxyForUrl } from 'proxy-from-env'
import { WebSocketError } from '../dial/connect-errors.ts'
import { isLoopbackHost } from '../../text/addresses.ts'

const PROXY_AUTHENTICATION_REQUIRED = 407

/** The proxy for a `ws` or `wss` URL, by HTTPS_PROXY and NO_PROXY. Throws WebSocketError. */
export function proxyFor(target: URL): URL | undefined {
  if (isLoopbackHost(target.hostname)) return undefined
  const found = getProxyForUrl(`https://${authorityOf(target)}`)
  if (found === '') return undefined
  // The library puts https:// before a value without a scheme. For curl and most other programs, it means http://.
  const hasScheme = Object.values(process.env).includes(found)
  const proxy = URL.parse(hasScheme ? found : found.replace('https:', 'http:'))
  if (proxy !== null && /^https?:\/\/[^/]+\/$/.test(proxy.href)) return proxy
  throw new WebSocketError(
    'HTTPS_PROXY or ALL_PROXY is not the URL of an HTTP proxy. Write http://HOST:PORT or http://USER:PASSWORD@HOST:PORT, with special characters percent-encoded.',
  )
}

export function isSecure({ protocol }: URL): boolean {
  return protocol === 'wss:' || protocol === 'https:'
}

export function portOf(url: URL): number {
  return url.port !== '' ? Number(url.port) : isSecure(url) ? 443 : 80
}

export function authorityOf(url: URL): string {
  return `${url.hostname}:${portOf(url)}`
}

/** `404 Not Found`. The server's own words are not repeated, because they could be anything. */
export function statusOf({ statusCode = 0 }: IncomingMessage): string {
  return `${statusCode} ${STATUS_CODES[statusCode] ?? ''}`.trim()
}

/** Asks the proxy at the other end of `socket` to connect it to the target. The proxy resolves the name. */
export async function tunnel(
  socket: Socket,
  proxy: URL,
  target: URL,
  signal: AbortSignal,
): Promise<void> {
  const path = authorityOf(target)
  const credentials = unescape(`${proxy.username}:${proxy.password}`)
  const headers = {
    host: path,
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
  const advice = [401, PROXY_AUTHENTICATION_REQUIRED].includes(statusCode)
    ? 'Check the user and the password in HTTPS_PROXY.'
    : statusCode >= 500
      ? 'It cannot reach that host.'
      : 'It must allow CONNECT to that host and port.'
  throw new WebSocketError(
    `the proxy ${authorityOf(proxy)} answered ${statusOf(response)} for ${path}. ${advice}`,
  )
}
