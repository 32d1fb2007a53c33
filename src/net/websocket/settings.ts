/** The settings of the WebSocket transport. */
import type { Server, Socket } from 'node:net'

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
