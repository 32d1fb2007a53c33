const BUFFER_BYTES = 2048

/**
 * Allocates the many small arrays of one message as views of a shared buffer. This halves their
 * memory use, compared with one buffer per array. One live view keeps its whole buffer alive.
 */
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
