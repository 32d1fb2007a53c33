/**
 * libp2p over WebSockets, for networks that allow only HTTPS. The other files of this folder are loaded when they are used.
 *
 * The addresses and the bytes on the wire are those of @libp2p/websockets. docs/internals/dependencies.md says why the package
 * itself is not used.
 */
import type { Server, Socket } from 'node:net'
import { transportSymbol } from '@libp2p/interface'
import type { ComponentLogger, Transport } from '@libp2p/interface'
import type { Multiaddr } from '@multiformats/multiaddr'
import { isWebSocket } from '../../text/addresses.ts'

/** The TLS of `wss`. It only gets connections through firewalls: Noise inside it authenticates and encrypts them. */
export interface WebSocketTls {
  /** Makes the server for a listen address. Absent without a certificate. */
  createServer?: ((accept: (socket: Socket) => void) => Server) | undefined
  /** When the certificate of these servers expires. Absent without one. */
  certificateExpiresAt?: (() => number) | undefined
  /** Reads the certificates that a dial trusts instead of those of Node. */
  readCa?: (() => Buffer) | undefined
}

export interface DialSettings extends Pick<WebSocketTls, 'readCa'> {
  /** How long a host may take to answer at all. */
  connectTimeoutMs: number
  /** How long an open connection may be silent; for ever if absent. */
  silenceMs?: number
}

export interface ListenSettings extends Pick<WebSocketTls, 'createServer'> {
  /** How long a client may take to ask for a WebSocket. */
  requestTimeoutMs: number
  /** Sockets in any state. libp2p counts a connection only when its WebSocket is open. */
  socketsMax: number
}

export type TransportFactory = (components: { logger: ComponentLogger }) => Transport

const onlyWebSockets = (addresses: Multiaddr[]): Multiaddr[] =>
  addresses.filter((address) => isWebSocket(String(address)))

export async function webSockets(
  settings: DialSettings,
  listen?: ListenSettings & { addresses: readonly string[] },
): Promise<TransportFactory> {
  const listener = listen?.addresses.some(isWebSocket) ? await import('./listener.ts') : undefined
  return ({ logger }) => {
    const log = logger.forComponent('hearsay:websocket')
    return {
      [transportSymbol]: true,
      [Symbol.toStringTag]: 'hearsay/websocket',
      dialFilter: onlyWebSockets,
      listenFilter: onlyWebSockets,
      dial: async (address, options) =>
        (await import('./dial.ts')).dial(address, options, settings, log),
      createListener: ({ upgrader }) => new listener!.WebSocketListener(upgrader, listen!, log),
    }
  }
}
