/** Buffers that V8 counts in full, although the system provides only the few pages that are used: the memory of WebAssembly. */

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
