/**
 * yamux, which carries all streams to a peer over one connection, with two changes.
 *
 * It announces a new stream in its own microtask. If the connection has ended in the same turn, this throws, nothing can
 * catch it, and the process would end. So what is sent over an ended connection is dropped instead.
 *
 * And it answers each message with a packet that says how much more may be sent. In a fleet that exchanges small messages
 * this would be half of all packets, each one encrypted, sent and read for nothing. So these answers are held back until
 * they are worth a packet. This is the only part that uses what is not in the published interface of yamux.
 */
import type { StreamMuxerFactory } from '@libp2p/interface'
import { yamux } from '@libp2p/yamux'

/** Streams that a peer may have open on one connection. A few are in use. */
const STREAMS_PER_CONNECTION_MAX = 64
/**
 * How many bytes may be on their way on one stream: 10 MiB a second at 200 ms. With more, small messages would wait longer
 * behind a pull that fills a slow line. The buffer of the reader must have room for all of them, or a paused reader resets
 * the stream.
 */
const STREAM_WINDOW_BYTES = 2 * 1024 * 1024
const STREAM_READ_BUFFER_BYTES = 4 * STREAM_WINDOW_BYTES
/** A stream begins with a window of 256 KiB. Its sender must not run out of it before it is told of more. */
const WINDOW_UPDATE_BYTES_MIN = 32 * 1024
/** The round trip of a connection is measured when it opens, and then this often, with one small packet in each direction. */
const ROUND_TRIP_INTERVAL_MS = 10 * 60_000

/** The header of a frame, as the specification of yamux has it. */
interface Header {
  type: number
  flag: number
  length: number
}

const WINDOW_UPDATE = 1

/** What yamux has at run time. */
interface StreamInternals {
  sendFrame: (header: Header, data?: unknown) => boolean
}
interface MuxerInternals {
  _newStream(...args: unknown[]): StreamInternals
}

function updateRarely(stream: StreamInternals): void {
  const send = stream.sendFrame
  let heldBack = 0
  stream.sendFrame = (header, data) => {
    // A flag opens, accepts or ends the stream.
    if (header.type !== WINDOW_UPDATE || header.flag !== 0) return send(header, data)
    heldBack += header.length
    if (heldBack < WINDOW_UPDATE_BYTES_MIN) return true
    const length = heldBack
    heldBack = 0
    return send({ ...header, length })
  }
}

function updateAllRarely(streams: MuxerInternals): void {
  const make = streams._newStream.bind(streams)
  streams._newStream = (...args) => {
    const stream = make(...args)
    updateRarely(stream)
    return stream
  }
}

export function muxer(): (...args: Parameters<ReturnType<typeof yamux>>) => StreamMuxerFactory {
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
      connection.send = (data) => connection.status !== 'open' || send(data)
      const streams = create(connection)
      updateAllRarely(streams as unknown as MuxerInternals)
      return streams
    }
    return factory
  }
}
