/** Where V8's count of memory differs from the system's. */

/** V8 counts these in full, although the system provides only the few pages that are used: the memory of WebAssembly. */
const buffers = new Set<WeakRef<ArrayBuffer>>()

/** Leaves a buffer out of the memory that the daemon counts against its limit. */
export function excludeFromMemoryLimit(buffer: ArrayBuffer): void {
  buffers.add(new WeakRef(buffer))
}

export function bytesExcludedFromMemoryLimit(): number {
  let bytes = 0
  for (const reference of buffers) {
    const buffer = reference.deref()
    if (buffer === undefined) buffers.delete(reference)
    else bytes += buffer.byteLength
  }
  return bytes
}

/** Sockets whose client may stop reading, of the whole process. V8 does not count what the kernel buffers for them. */
export const streamingSockets = { count: 0 }
/** A send buffer of the kernel, and the chunks that the stream has yet to allocate. */
export const STREAMING_SOCKET_BYTES = 320 * 1024
