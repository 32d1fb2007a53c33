/**
 * A packet of Noise without text must be decrypted like any other, but its reader never sees it. So a flood of them would pass any
 * limit on reading (`link/pacer.ts`). No honest peer sends one, and it ends the connection.
 */
import type { MessageStream } from '@libp2p/interface'
import type { AbstractMessageStream } from '@libp2p/utils'
import { assertHasProperties } from './private-members.ts'

/** Throws INCOMPATIBLE_DEPENDENCY. */
export function refuseEmptyPackets(encrypted: MessageStream): void {
  assertHasProperties('@chainsafe/libp2p-noise', encrypted, { onData: 'function' })
  const stream = encrypted as AbstractMessageStream
  const onData = stream.onData.bind(stream)
  stream.onData = (data) => {
    // Noise aborts the stream if this throws.
    if (data.byteLength === 0) throw new Error('the peer sent an empty packet')
    onData(data)
  }
}
