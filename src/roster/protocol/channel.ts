/** Length-prefixed JSON messages on a connection or a stream, bounded in size and time. */
import { deflateRawSync, inflateRawSync } from 'node:zlib'
import type { MessageStream } from '@libp2p/interface'
import { lpStream } from '@libp2p/utils'
import { encode } from 'it-length-prefixed'
import { timeoutSignal } from '../../net/deadlines.ts'
import { MESSAGE_BYTES_MAX, MESSAGE_MS } from '../records/limits.ts'

export interface Channel {
  /** Sending needs no backpressure: the two sides take turns, so at most one message is buffered. */
  send(message: object): void
  receive(): Promise<Uint8Array>
}

/**
 * The buffer holds several messages, because a peer may be one message ahead, and may begin its next protocol before
 * this side has read the last message.
 */
const BUFFER_BYTES_MAX = 4 * MESSAGE_BYTES_MAX
/** How long a peer may take to read the last message and hang up. */
const LINGER_MS = 2_000

export class StreamChannel implements Channel {
  readonly #stream: MessageStream
  readonly #messages: ReturnType<typeof lpStream>
  /** A deadline for all messages together. Each message also has a timeout of its own. */
  deadline: AbortSignal | undefined
  /** Whether each further message is a raw deflate stream. Both ends must switch at the same message. */
  isCompressed = false

  constructor(stream: MessageStream, deadline?: AbortSignal, bytesMax = MESSAGE_BYTES_MAX) {
    this.#stream = stream
    this.#messages = lpStream(stream, { maxDataLength: bytesMax, maxBufferSize: BUFFER_BYTES_MAX })
    this.deadline = deadline
  }

  send(message: object): void {
    const json = Buffer.from(JSON.stringify(message))
    this.#stream.send(encode.single(this.isCompressed ? deflateRawSync(json) : json))
  }

  async receive(): Promise<Uint8Array> {
    this.deadline?.throwIfAborted()
    const { signal, clear } = timeoutSignal(MESSAGE_MS, this.deadline)
    const bytes = (await this.#messages.read({ signal }).finally(clear)).subarray()
    return this.isCompressed ? inflateRawSync(bytes, { maxOutputLength: MESSAGE_BYTES_MAX }) : bytes
  }

  /**
   * Waits until the peer hangs up. A reset from this side could destroy the last message before the peer has read it.
   */
  async waitForPeerClose(): Promise<void> {
    await this.#messages.read({ signal: AbortSignal.timeout(LINGER_MS) }).catch(() => undefined)
  }

  /** Hands the stream, including its unread bytes, to the next protocol. */
  detachFromStream(): void {
    this.#messages.unwrap()
  }
}
