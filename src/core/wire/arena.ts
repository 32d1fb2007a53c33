/**
 * An arena allocator for the many small arrays of one message. Each array is a view of a shared
 * buffer, which takes half the memory of an array with its own buffer. One live view keeps its
 * whole buffer alive.
 */
const BUFFER_BYTES = 2048

export class Arena {
  #buffer = new ArrayBuffer(0)
  #used = 0

  /** Allocates `length` zeroed bytes. */
  allocate(length: number): Uint8Array<ArrayBuffer> {
    if (this.#used + length > this.#buffer.byteLength) {
      this.#buffer = new ArrayBuffer(Math.max(length, BUFFER_BYTES))
      this.#used = 0
    }
    const bytes = new Uint8Array(this.#buffer, this.#used, length)
    this.#used += length
    return bytes
  }
}
