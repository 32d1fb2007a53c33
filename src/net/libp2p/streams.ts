/**
 * Reads and writes libp2p streams with back-pressure and deadlines.
 *
 * The adapters of libp2p buffer without a limit (`onDrain` settles only once per stream, and iterating never pauses the
 * sender). And they can wait forever for a stream that had ended before they were attached.
 */
import type { MessageStream, Stream, StreamCloseEvent, StreamMessageEvent } from '@libp2p/interface'
import type { Uint8ArrayList } from 'uint8arraylist'
import { HearsayError } from '../../errors.ts'
import { setPauseAwareTimeout } from '../deadlines.ts'

/** A stream of a muxer, or an encrypted connection. That has the two states too, although its type does not say so. */
export type Duplex = MessageStream &
  Partial<Pick<Stream, 'readStatus' | 'writeStatus' | 'protocol'>>

/** Above the first number a reader asks the peer to pause, and below the second to continue, bytes: a quarter of the window. */
const READ_HIGH_BYTES = 256 * 1024
const READ_LOW_BYTES = 64 * 1024

/**
 * Sends a chunk, and waits until the stream can take more. The stream itself buffers at most one chunk. Rejects with
 * TIMEOUT if the peer reads nothing for `stallMs`, and also when the stream closes.
 */
export async function send(stream: Duplex, chunk: Uint8ArrayList, stallMs: number): Promise<void> {
  let more = stream.send(chunk)
  while (!more && stream.writableNeedsDrain) {
    await waitForDrain(stream, stallMs)
    // After `drain`, the stream sends what it had buffered in a microtask, and may be full again then.
    await Promise.resolve()
    more = !stream.writableNeedsDrain
  }
  if (stream.writeStatus !== 'writable') throw new Error('the stream is closed for writing')
}

function waitForDrain(stream: Duplex, stallMs: number): Promise<void> {
  return new Promise((resolve, reject) => {
    const finish = (error?: Error): void => {
      cancel()
      stream.removeEventListener('drain', onDrain)
      stream.removeEventListener('close', onClose)
      if (error === undefined) resolve()
      else reject(error)
    }
    const onDrain = (): void => finish()
    const onClose = (event: StreamCloseEvent): void =>
      finish(event.error ?? new Error('the stream closed'))
    const cancel = setPauseAwareTimeout(stallMs, () =>
      finish(new HearsayError('TIMEOUT', `the peer took nothing for ${stallMs / 1000} seconds`)),
    )
    stream.addEventListener('drain', onDrain)
    stream.addEventListener('close', onClose)
  })
}

/**
 * The bytes of a stream from this call on. The peer is paused while they are not read. It ends when the peer has closed its
 * side, and throws when the stream is reset. Call it in the handler of a stream, before its first `await`. Each waiting chunk
 * counts as `overheadBytes` more, which bounds the number of tiny ones.
 */
export function read(
  stream: Duplex,
  overheadBytesPerChunk = 0,
): AsyncGenerator<Uint8Array | Uint8ArrayList, void> {
  const waiting: (Uint8Array | Uint8ArrayList)[] = []
  let waitingBytes = 0
  let ended = stream.readableEnded
  let failure: Error | undefined
  let wake: (() => void) | undefined

  const onMessage = (event: StreamMessageEvent): void => {
    waiting.push(event.data)
    waitingBytes += event.data.byteLength + overheadBytesPerChunk
    if (waitingBytes >= READ_HIGH_BYTES && stream.readStatus === 'readable') stream.pause()
    wake?.()
  }
  const onEnd = (): void => {
    ended = true
    wake?.()
  }
  const onClose = (event: StreamCloseEvent): void => {
    if (event.error !== undefined) failure = event.error
    // What a paused stream still has is delivered when it is resumed, and `end` follows.
    else if (stream.readBufferLength === 0) ended = true
    wake?.()
  }
  stream.addEventListener('message', onMessage)
  stream.addEventListener('end', onEnd)
  stream.addEventListener('close', onClose)

  return (async function* () {
    try {
      for (;;) {
        const chunk = waiting.shift()
        if (chunk !== undefined) {
          waitingBytes -= chunk.byteLength + overheadBytesPerChunk
          if (waitingBytes <= READ_LOW_BYTES && stream.readStatus === 'paused') stream.resume()
          yield chunk
        } else if (failure !== undefined) {
          throw failure
        } else if (ended) {
          return
        } else {
          await new Promise<void>((resolve) => {
            wake = resolve
          })
          wake = undefined
        }
      }
    } finally {
      stream.removeEventListener('message', onMessage)
      stream.removeEventListener('end', onEnd)
      stream.removeEventListener('close', onClose)
    }
  })()
}
