/**
 * Decides which requests the server of the web UI answers. Any web site that is open in the browser can send requests to loopback,
 * and so can every user of this machine. So a request needs three things:
 *
 * - `Host` names loopback. Otherwise a site could give its own name the address 127.0.0.1 and read the answers. The port may
 *   be another one, as with `ssh -L`.
 * - `Origin` is the page itself. Whatever changes something must have one; browsers always send it then.
 * - `Authorization` has the token, which only the link from the terminal gives. It is no cookie, because browsers send a
 *   cookie to every port of a host. The files of the page hold no data, and need no token.
 */
import { randomBytes, timingSafeEqual } from 'node:crypto'
import type { IncomingMessage } from 'node:http'

const LOOPBACK = /^(?:127\.0\.0\.1|localhost|\[::1\])(?::\d+)?$/i
const TOKEN_BYTES = 24

export class Guard {
  readonly token = newToken()
  readonly #single = new Set<string>()

  /** Why a request comes from elsewhere; undefined if it does not. */
  crossOriginReason({
    method,
    headers,
  }: Pick<IncomingMessage, 'method' | 'headers'>): string | undefined {
    const { host = '', origin } = headers
    if (!LOOPBACK.test(host)) return 'the web UI is served only at 127.0.0.1 and localhost'
    if (origin === undefined) {
      const reads = method === 'GET' || method === 'HEAD'
      return reads ? undefined : 'a change must come from the page itself: Origin is missing'
    }
    return origin === `http://${host}` ? undefined : 'another page may not use this server'
  }

  hasToken(request: Pick<IncomingMessage, 'headers'>): boolean {
    const [given, own] = [Buffer.from(bearerToken(request)), Buffer.from(this.token)]
    return given.length === own.length && timingSafeEqual(given, own)
  }

  /** A token that works only once, for the arguments of a browser: other users of this machine can read those. */
  createOneTimeToken(): string {
    const token = newToken()
    this.#single.add(token)
    return token
  }

  /** Whether a request has the token of a link. A single one is used up. */
  authenticate(request: Pick<IncomingMessage, 'headers'>): boolean {
    return this.#single.delete(bearerToken(request)) || this.hasToken(request)
  }
}

function bearerToken({ headers }: Pick<IncomingMessage, 'headers'>): string {
  return /^Bearer (\S+)$/i.exec(headers.authorization ?? '')?.[1] ?? ''
}

function newToken(): string {
  return randomBytes(TOKEN_BYTES).toString('base64url')
}
