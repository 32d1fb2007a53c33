/**
 * yamux, which carries all streams to a peer over one connection, with one change.
 *
 * It announces a new stream in its own microtask. If the connection has ended in the same turn, this throws, nothing can
 * catch it, and the process would crash. So what is sent over an ended connection is dropped instead.
 */
import type { StreamMuxerFactory } from '@libp2p/interface'
import { yamux } from '@libp2p/yamux'

/** Streams that a peer may have open on one connection. A few are in use. */
const STREAMS_PER_CONNECTION_MAX = 64
/**
 * How many bytes may be in flight on one stream. yamux renews a window when half of it is used, so this gives 10 MiB a second
 * at 200 ms. With more, small messages would wait longer behind a pull that fills a slow link. The buffer of the reader must
 * have room for all of them, or a paused reader resets the stream.
 */
const STREAM_WINDOW_BYTES = 4 * 1024 * 1024
const STREAM_READ_BUFFER_BYTES = 2 * STREAM_WINDOW_BYTES
/** The round trip of a connection is measured when it opens, and then this often, with one small packet in each direction. */
const ROUND_TRIP_INTERVAL_MS = 10 * 60_000

export function createMuxer(): (
  ...args: Parameters<ReturnType<typeof yamux>>
) => StreamMuxerFactory {
  const make = yamux({
    maxInboundStreams: STREAMS_PER_CONNECTION_MAX,
    // Its pings only measure; if one is not answered, nothing changes. Without a measured round trip a window never grows,
    // and a window of 256 KiB allows under 1 MiB a second at 200 ms.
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
      return create(connection)
    }
    return factory
  }
}
