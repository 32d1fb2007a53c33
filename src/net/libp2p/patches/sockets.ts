/** libp2p hides the socket of a connection. Only the socket knows its local address, and the bytes of a frame that is still arriving. */
import { Socket } from 'node:net'
import type { Connection, MessageStream } from '@libp2p/interface'

/** Takes a connection before or after its upgrade. Undefined for a transport without sockets. */
export function socketOf(connection: Connection | MessageStream): Socket | undefined {
  const { maConn = connection } = connection as { maConn?: object }
  const { socket } = maConn as { socket?: unknown }
  return socket instanceof Socket ? socket : undefined
}
