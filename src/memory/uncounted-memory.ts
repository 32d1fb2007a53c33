/** Where V8's count of memory differs from the system's. */

/** Sockets whose client may stop reading, of the whole process. V8 does not count what the kernel buffers for them. */
export const streamingSockets = { count: 0 }
/** A send buffer of the kernel, and the chunks that the stream has yet to allocate. */
export const STREAMING_SOCKET_BYTES = 320 * 1024
