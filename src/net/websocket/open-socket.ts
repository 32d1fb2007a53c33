/** Connects to the server of a URL in steps: TCP, the tunnel of a proxy, and TLS. A failure names its step. */
import { once } from 'node:events'
import { connect, isIP } from 'node:net'
import type { Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import { trustAnchorOptions } from '../../util/outbound.ts'
import { errorCodeOf } from '../../store/durable-files.ts'
import { timeoutSignal } from '../deadlines.ts'
import { isRefusal, WebSocketError } from '../connect/connect-errors.ts'
import { happyEyeballs, resolveHosts } from '../connect/happy-eyeballs.ts'
import type { SocketHooks } from '../connect/happy-eyeballs.ts'
import { resolveName } from '../connect/lookup.ts'
import { authorityOf, hostOf, isSecure, portOf, proxyFor, openTunnel } from './proxy.ts'

export interface SocketSettings extends SocketHooks {
  /** How long a host may take to answer at all. */
  connectTimeoutMs: number
  readCa?: (() => string | Buffer | undefined) | undefined
  /** The setting or flag for a private CA, for messages. */
  caSetting: string
}

/** Destroying or resetting the socket does the same to those below it. */
export function openSocket(
  url: URL,
  settings: SocketSettings,
  signal: AbortSignal,
): Promise<Socket> {
  return new SocketOpener(settings, signal).open(url)
}

class SocketOpener {
  readonly #settings: SocketSettings
  readonly #signal: AbortSignal
  readonly #sockets: Socket[] = []
  readonly #tlsAdvice = (code: string): string => tlsAdvice(code, this.#settings.caSetting)

  constructor(settings: SocketSettings, signal: AbortSignal) {
    this.#settings = settings
    this.#signal = signal
  }

  async open(url: URL): Promise<Socket> {
    try {
      const proxy = proxyFor(url)
      const plain = await (proxy === undefined
        ? this.#connect(url)
        : this.#connectThroughProxy(proxy, url))
      return await wrapConnectError('TLS failed', this.#startTls(plain, url), this.#tlsAdvice)
    } catch (error) {
      for (const socket of this.#sockets.toReversed()) socket.destroy()
      throw error
    }
  }

  /** Between two steps nothing else listens for the errors of a socket. The next step then fails. */
  #trackSocketForCleanup<T extends Socket>(socket: T): T {
    this.#sockets.push(socket)
    return socket.on('error', () => undefined)
  }

  async #connect(url: URL): Promise<Socket> {
    const { resolve = resolveName, onStep } = this.#settings
    const attempt = async (host: string, until: AbortSignal): Promise<Socket> => {
      const socket = this.#trackSocketForCleanup(
        connect({ host, port: portOf(url), noDelay: true }),
      )
      const { signal, clear } = timeoutSignal(this.#settings.connectTimeoutMs, until)
      const beganAt = performance.now()
      try {
        await once(socket, 'connect', { signal })
        onStep?.('accepted')
        return socket
      } catch (error) {
        onStep?.(isRefusal(error) ? 'refused' : 'silent', performance.now() - beganAt)
        socket.destroy()
        throw error
      } finally {
        clear()
      }
    }
    const host = hostOf(url)
    const hosts = isIP(host) === 0 ? await resolveHosts(`/dns/${host}`, resolve) : [host]
    return happyEyeballs(hosts, attempt, this.#signal)
  }

  async #connectThroughProxy(proxy: URL, url: URL): Promise<Socket> {
    const name = `the proxy ${authorityOf(proxy)}`
    const plain = await wrapConnectError(`${name} cannot be reached`, this.#connect(proxy))
    const socket = await wrapConnectError(
      `TLS with ${name} failed`,
      this.#startTls(plain, proxy),
      this.#tlsAdvice,
    )
    await wrapConnectError(`${name} opened no tunnel`, openTunnel(socket, proxy, url, this.#signal))
    return socket
  }

  /** The socket itself if the URL has no TLS. */
  async #startTls(socket: Socket, url: URL): Promise<Socket> {
    if (!isSecure(url)) return socket
    const host = hostOf(url)
    const trust = trustAnchorOptions(this.#settings.readCa?.())
    // SNI has names only.
    const secure = this.#trackSocketForCleanup(
      connectTls({ socket, host, servername: isIP(host) ? '' : host, ...trust }),
    )
    // Node resets only plain sockets.
    secure.resetAndDestroy = () => {
      socket.resetAndDestroy()
      return secure.destroy()
    }
    await once(secure, 'secureConnect', { signal: this.#signal })
    return secure
  }
}

export async function wrapConnectError<T>(
  failure: string,
  work: Promise<T>,
  advice: (code: string) => string = () => '',
): Promise<T> {
  try {
    return await work
  } catch (error) {
    if (error instanceof WebSocketError) throw error
    throw new WebSocketError(
      `${failure}: ${describeConnectError(error)}.${advice(errorCodeOf(error) ?? '')}`,
    )
  }
}

export function describeConnectError(error: unknown): string {
  if (error instanceof AggregateError) return describeConnectError(error.errors[0])
  // The message of OpenSSL has its source file and line. `reason` is the part for people.
  const { name, message, reason = message } = error as Error & { reason?: string }
  return name === 'AbortError' || name === 'TimeoutError' ? 'no answer in time' : reason.trim()
}

function tlsAdvice(code: string, caSetting: string): string {
  if (/SELF_SIGNED|UNABLE_TO_(?:GET_ISSUER|VERIFY)/.test(code)) {
    return ` The certificate is not trusted. For a private CA, set ${caSetting}.`
  }
  if (/CERT_HAS_EXPIRED|CERT_NOT_YET_VALID/.test(code))
    return ' Is the clock of this machine right?'
  return code === 'ERR_SSL_WRONG_VERSION_NUMBER' ? ' That port does not speak TLS.' : ''
}
