/** Dials a `ws` or `wss` address in steps: TCP, the tunnel of a proxy, TLS, and the HTTP upgrade. A failure names its step. */
import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import type { Socket } from 'node:net'
import type { Connection, DialTransportOptions, Logger } from '@libp2p/interface'
import type { Multiaddr } from '@multiformats/multiaddr'
import { WebSocket } from 'ws'
import { USER_AGENT } from '../../util/outbound.ts'
import { parseAddress } from '../address/addresses.ts'
import { timeoutSignal } from '../deadlines.ts'
import { WebSocketError } from '../connect/connect-errors.ts'
import type { SocketHooks } from '../connect/happy-eyeballs.ts'
import { WEBSOCKET_OPTIONS, WebSocketConnection } from './connection.ts'
import { openSocket, wrapConnectError } from './open-socket.ts'
import { RATE_LIMITED, formatHttpStatus, TOO_MANY_REQUESTS } from './proxy.ts'
import type { DialSettings } from './settings.ts'

/** For all steps together. It is shorter than the deadline of a whole dial, whose error would not name the step. */
const OPEN_MS = 20_000

export async function dial(
  remoteAddr: Multiaddr,
  options: DialTransportOptions & SocketHooks,
  settings: DialSettings,
  log: Logger,
): Promise<Connection> {
  options.signal.throwIfAborted()
  const url = parseAddress(String(remoteAddr)).url!
  const { signal, clear } = timeoutSignal(OPEN_MS, options.signal)
  const hooked = { ...settings, resolve: options.resolve, onStep: options.onStep }
  const { webSocket, socket } = await openWebSocket(url, hooked, signal).finally(clear)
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

async function openWebSocket(
  url: URL,
  settings: DialSettings & SocketHooks,
  signal: AbortSignal,
): Promise<{ webSocket: WebSocket; socket: Socket }> {
  const socket = await openSocket(url, { ...settings, caSetting: 'websocket.tlsCaFile' }, signal)
  try {
    return {
      socket,
      webSocket: await wrapConnectError('no WebSocket opened', upgrade(socket, url, signal)),
    }
  } catch (error) {
    socket.destroy()
    throw error
  }
}

async function upgrade(socket: Socket, url: URL, signal: AbortSignal): Promise<WebSocket> {
  const webSocket = new WebSocket(url, {
    ...WEBSOCKET_OPTIONS,
    headers: USER_AGENT,
    createConnection: () => socket,
  })
  webSocket.on('error', () => undefined)
  webSocket.on('unexpected-response', (_request, response) => {
    webSocket.emit('error', new WebSocketError(describeUpgradeFailure(response)))
  })
  await once(webSocket, 'open', { signal })
  return webSocket
}

const STRIPPED_UPGRADE =
  'The header Upgrade was stripped on the way. That server, and any proxy that inspects TLS, must pass on the headers Upgrade and Connection.'

const ADVICE: Record<number, string> = {
  // A 101 is refused only if it lacks the header. A daemon answers 426 to a request that lacks it.
  101: STRIPPED_UPGRADE,
  426: STRIPPED_UPGRADE,
  [TOO_MANY_REQUESTS]: RATE_LIMITED,
}

function describeUpgradeFailure(response: IncomingMessage): string {
  const { statusCode = 0 } = response
  const advice =
    ADVICE[statusCode] ??
    (statusCode >= 500
      ? 'Is the daemon behind it running?'
      : 'Check the scheme and the path of the address, and the settings of that server.')
  return `the web server answered ${formatHttpStatus(response)} instead of opening a WebSocket. ${advice}`
}
