/** Dials a `ws` or `wss` address in steps: TCP, the tunnel of a proxy, TLS, and the HTTP upgrade. A failure names its step. */
import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { connect, isIP } from 'node:net'
import type { Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import type { Connection, DialTransportOptions, Logger } from '@libp2p/interface'
import type { Multiaddr } from '@multiformats/multiaddr'
import { WebSocket } from 'ws'
import { trusting, USER_AGENT } from '../../outbound.ts'
import { codeOf } from '../../store/durable-files.ts'
import { parseAddress } from '../address/addresses.ts'
import { timeoutSignal } from '../deadlines.ts'
import { WebSocketError } from '../dial/connect-errors.ts'
import { happyEyeballs, hostsOf } from '../dial/happy-eyeballs.ts'
import { resolveName } from '../dial/lookup.ts'
import { WEBSOCKET_OPTIONS, WebSocketConnection } from './connection.ts'
import {
  authorityOf,
  hostOf,
  isSecure,
  portOf,
  proxyFor,
  RATE_LIMITED,
  statusOf,
  TOO_MANY_REQUESTS,
  tunnel,
} from './proxy.ts'
import type { DialSettings } from './transport.ts'

/** For all steps together. It is shorter than the deadline of a whole dial, whose error would not name the step. */
const OPEN_MS = 20_000

export async function dial(
  remoteAddr: Multiaddr,
  options: DialTransportOptions,
  settings: DialSettings,
  log: Logger,
): Promise<Connection> {
  options.signal.throwIfAborted()
  const url = parseAddress(String(remoteAddr)).url!
  const { signal, clear } = timeoutSignal(OPEN_MS, options.signal)
  const { webSocket, socket } = await new Opening(settings, signal).open(url).finally(clear)
  const init = { remoteAddr, direction: 'outbound', log } as const
  const connection = new WebSocketConnection(webSocket, socket, init)
  socket.setTimeout(settings.silenceMs ?? 0, () => connection.abort(new Error('timed out')))
  try {
    return await options.upgrader.upgradeOutbound(connection, options)
  } catch (error) {
    connection.abort(error as Error)
    throw error
  }
}

class Opening {
  readonly #settings: DialSettings
  readonly #signal: AbortSignal
  readonly #sockets: Socket[] = []

  constructor(settings: DialSettings, signal: AbortSignal) {
    this.#settings = settings
    this.#signal = signal
  }

  async open(url: URL): Promise<{ webSocket: WebSocket; socket: Socket }> {
    try {
      const proxy = proxyFor(url)
      const plain = await (proxy === undefined ? this.#connect(url) : this.#through(proxy, url))
      const socket = await step('TLS failed', this.#secure(plain, url), tlsAdvice)
      return { socket, webSocket: await step('no WebSocket opened', this.#upgrade(socket, url)) }
    } catch (error) {
      for (const socket of this.#sockets.toReversed()) socket.destroy()
      throw error
    }
  }

  /** Between two steps nothing else listens for the errors of a socket. The next step then fails. */
  #own<T extends Socket>(socket: T): T {
    this.#sockets.push(socket)
    return socket.on('error', () => undefined)
  }

  async #connect(url: URL): Promise<Socket> {
    const attempt = async (host: string, until: AbortSignal): Promise<Socket> => {
      const socket = this.#own(connect({ host, port: portOf(url), noDelay: true }))
      const { signal, clear } = timeoutSignal(this.#settings.connectTimeoutMs, until)
      try {
        await once(socket, 'connect', { signal })
        return socket
      } catch (error) {
        socket.destroy()
        throw error
      } finally {
        clear()
      }
    }
    const host = hostOf(url)
    const hosts = isIP(host) === 0 ? await hostsOf(`/dns/${host}`, resolveName) : [host]
    return happyEyeballs(hosts, attempt, this.#signal)
  }

  async #through(proxy: URL, url: URL): Promise<Socket> {
    const name = `the proxy ${authorityOf(proxy)}`
    const plain = await step(`${name} cannot be reached`, this.#connect(proxy))
    const socket = await step(`TLS with ${name} failed`, this.#secure(plain, proxy), tlsAdvice)
    await step(`${name} opened no tunnel`, tunnel(socket, proxy, url, this.#signal))
    return socket
  }

  /** The socket itself if the URL has no TLS. */
  async #secure(socket: Socket, url: URL): Promise<Socket> {
    if (!isSecure(url)) return socket
    const host = hostOf(url)
    const trust = trusting(this.#settings.readCa?.())
    // SNI has names only.
    const secure = this.#own(
      connectTls({ socket, host, servername: isIP(host) ? '' : host, ...trust }),
    )
    await once(secure, 'secureConnect', { signal: this.#signal })
    return secure
  }

  async #upgrade(socket: Socket, url: URL): Promise<WebSocket> {
    const webSocket = new WebSocket(url, {
      ...WEBSOCKET_OPTIONS,
      headers: USER_AGENT,
      createConnection: () => socket,
    })
    webSocket.on('error', () => undefined)
    webSocket.on('unexpected-response', (_request, response) => {
      webSocket.emit('error', new WebSocketError(refusalOf(response)))
    })
    await once(webSocket, 'open', { signal: this.#signal })
    return webSocket
  }
}

async function step<T>(
  failure: string,
  work: Promise<T>,
  advice: (code: string) => string = () => '',
): Promise<T> {
  try {
    return await work
  } catch (error) {
    if (error instanceof WebSocketError) throw error
    throw new WebSocketError(`${failure}: ${causeOf(error)}.${advice(codeOf(error) ?? '')}`)
  }
}

function causeOf(error: unknown): string {
  if (error instanceof AggregateError) return causeOf(error.errors[0])
  // The message of OpenSSL has its source file and line. `reason` is the part for people.
  const { name, message, reason = message } = error as Error & { reason?: string }
  return name === 'AbortError' || name === 'TimeoutError' ? 'no answer in time' : reason.trim()
}

function tlsAdvice(code: string): string {
  if (/SELF_SIGNED|UNABLE_TO_(?:GET_ISSUER|VERIFY)/.test(code)) {
    return ' The certificate is not trusted. For a private CA, set websocket.tlsCaFile.'
  }
  if (/CERT_HAS_EXPIRED|CERT_NOT_YET_VALID/.test(code))
    return ' Is the clock of this machine right?'
  return code === 'ERR_SSL_WRONG_VERSION_NUMBER' ? ' That port does not speak TLS.' : ''
}

const STRIPPED_UPGRADE =
  'The header Upgrade was stripped on the way. That server, and any proxy that inspects TLS, must pass on the headers Upgrade and Connection.'

const ADVICE: Record<number, string> = {
  // A 101 is refused only if it lacks the header. A daemon answers 426 to a request that lacks it.
  101: STRIPPED_UPGRADE,
  426: STRIPPED_UPGRADE,
  [TOO_MANY_REQUESTS]: RATE_LIMITED,
}

function refusalOf(response: IncomingMessage): string {
  const { statusCode = 0 } = response
  const advice =
    ADVICE[statusCode] ??
    (statusCode >= 500
      ? 'Is the daemon behind it running?'
      : 'Check the scheme and the path of the address, and the settings of that server.')
  return `the web server answered ${statusOf(response)} instead of opening a WebSocket. ${advice}`
}
