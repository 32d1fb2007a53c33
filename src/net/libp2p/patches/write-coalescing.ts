/**
 * Noise gives each frame as two pieces, its length and its text, and the TCP transport writes each piece separately. That
 * doubles the system calls, the packets, and the work of the receiver. So pieces that are sent together are joined here
 * first.
 */
import type { MessageStream } from '@libp2p/interface'

export function coalesceWrites(connection: MessageStream): MessageStream {
  const send = connection.send.bind(connection)
  connection.send = (data) => send(data.subarray())
  return connection
}
