/**
 * yamux, which carries all streams to a peer over one connection, with two changes.
 *
 * It announces a new stream in its own microtask. If the connection has ended in the same turn, this throws, nothing can
 * catch it, and the process would crash. So what is sent over an ended connection is dropped instead.
 *
 * And it answers each message with a packet that says how much more may be sent. In a fleet that exchanges small messages
 * this would be half of all packets, each one encrypted, sent and read for nothing. So these answers are held back until
 * they are worth a packet. Both changes see only the frames that yamux sends, as its specification describes them.
 */
import type { StreamMuxer, StreamMuxerFactory } from '@libp2p/interface'
import { yamux } from '@libp2p/yamux'
import type { Uint8ArrayList } from 'uint8arraylist'

/** Streams that a peer may have open on one connection. A few are in use. */
const STREAMS_PER_CONNECTION_MAX = 64
/**
 * How many bytes may be in flight on one stream: 10 MiB a second at 200 ms. With more, small messages would wait longer
 * behind a pull that fills a slow link. The buffer of the reader must have room for all of them, or a paused reader resets
 * the stream.
 */
const STREAM_WINDOW_BYTES = 2 * 1024 * 1024
const STREAM_READ_BUFFER_BYTES = 4 * STREAM_WINDOW_BYTES
/** A stream begins with a window of 256 KiB. Its sender must not run out of it before it gets a window update. */
const WINDOW_UPDATE_BYTES_MIN = 32 * 1024
/** The round trip of a connection is measured when it opens, and then this often, with one small packet in each direction. */
const ROUND_TRIP_INTERVAL_MS = 10 * 60_000

/** A frame begins with version (1 byte), type (1), flags (2), stream id (4) and length (4). A window update has no more. */
const HEADER_BYTES = 12
const [TYPE_AT, FLAGS_AT, STREAM_AT, LENGTH_AT] = [1, 2, 4, 8]
const WINDOW_UPDATE = 1

type Frame = Uint8Array | Uint8ArrayList

/** By stream, the bytes of window that its sender has not been granted yet. */
const heldBack = new WeakMap<object, number>()

/** The frame to send in its place, if any. */
function coalesceFrame(frame: Frame, { streams }: StreamMuxer): Frame | undefined {
  if (frame.byteLength !== HEADER_BYTES) return frame
  const header = Buffer.from(frame.subarray())
  // A flag opens, accepts or ends the stream.
  if (header[TYPE_AT] !== WINDOW_UPDATE || header.readUInt16BE(FLAGS_AT) !== 0) return frame
  const id = String(header.readUInt32BE(STREAM_AT))
  const stream = streams.find((one) => one.id === id)
  if (stream === undefined) return frame
  const bytes = (heldBack.get(stream) ?? 0) + header.readUInt32BE(LENGTH_AT)
  const isDue = bytes >= WINDOW_UPDATE_BYTES_MIN
  heldBack.set(stream, isDue ? 0 : bytes)
  if (!isDue) return undefined
  header.writeUInt32BE(bytes, LENGTH_AT)
  return header
}

export function createMuxer(): (
  ...args: Parameters<ReturnType<typeof yamux>>
) => StreamMuxerFactory {
  const make = yamux({
    maxInboundStreams: STREAMS_PER_CONNECTION_MAX,
    // Its pings only measure; if one is not answered, nothing changes. Without a measured round trip a window never grows,
    // and a window of 256 KiB allows only 1.2 MiB a second at 200 ms.
    enableKeepAlive: true,
    keepAliveInterval: ROUND_TRIP_INTERVAL_MS,
    streamOptions: {
      maxStreamWindowSize: STREAM_WINDOW_BYTES,
      maxReadBufferLength: STREAM_READ_BUFFER_BYTES,
    },
  })
  return (...args) => {
    const factory = make(...args)
    const create = factory.createStreamMuxer.bind(factory)
    factory.createStreamMuxer = (connection) => {
      const send = connection.send.bind(connection)
      let created: ReturnType<typeof create> | undefined
      connection.send = (data) => {
        if (connection.status !== 'open') return true
        const frame = created === undefined ? data : coalesceFrame(data, created)
        return frame === undefined || send(frame)
      }
      created = create(connection)
      return created
    }
    return factory
  }
}
