/**
 * The answers of a write request that its client has not read yet.
 *
 * Most HTTP clients are half duplex: they read nothing before they have sent the whole body. So
 * answers queue here, and the body is read on, up to WRITE_BACKLOG_BYTES_MAX or as far as memory
 * allows. Only then does backpressure reach the client.
 */
import type { ServerResponse } from 'node:http'
import type { ByteQuota, MemoryReservation } from '../../core/memory/request-memory.ts'
import { CHUNK_BYTES, WRITE_BACKLOG_BYTES_MAX } from '../format/limits.ts'

interface Parts {
  response: ServerResponse
  input: ByteQuota
  memory: MemoryReservation
  /** Nothing is sent before `uncork`, not even the headers. */
  isCorked: boolean
  /** The client has read some answers. */
  onDrain: () => void
  beforeEnd?: (() => string) | undefined
}

export class WriteResponseBacklog {
  readonly #parts: Parts
  /** Buffers, which keep the backlog out of the heap. */
  readonly #chunks: Buffer[] = []
  /** The newest answers, less than a chunk. They are part of the cost of a connection. */
  #tail = ''
  /** Bytes of all chunks since the backlog was last empty. They are released together. */
  #reserved = 0
  #isCorked: boolean
  #isFull = false
  #isEnded = false
  #isAbandoned = false

  constructor(parts: Parts) {
    this.#parts = parts
    this.#isCorked = parts.isCorked
    parts.response.on('drain', () => {
      this.#flushToClient()
      parts.onDrain()
    })
  }

  /** From the first chunk without a reservation until the client has read the whole backlog. */
  get isFull(): boolean {
    return this.#isFull
  }

  add(lines: string): void {
    this.#tail += lines
    this.#flushToClient()
    if (this.#tail.length < CHUNK_BYTES) return
    const chunk = Buffer.from(this.#tail)
    this.#tail = ''
    this.#chunks.push(chunk)
    this.#isFull ||= !this.#reserve(chunk.length)
    if (this.#isFull) this.uncork()
  }

  uncork(): void {
    if (!this.#isCorked) return
    this.#isCorked = false
    this.#parts.response.flushHeaders()
    this.#flushToClient()
  }

  /** Ends the response after these answers. */
  endResponse(lastLines: string): void {
    this.#isCorked = false
    this.#isEnded = true
    this.add(lastLines)
  }

  /** Releases the reservations when the request is aborted. The socket takes what is left. */
  abandon(): void {
    this.#isAbandoned = true
    this.#isCorked = false
    this.#flushToClient()
  }

  #reserve(bytes: number): boolean {
    const { input, memory } = this.#parts
    if (this.#reserved + bytes > WRITE_BACKLOG_BYTES_MAX || !input.tryTake(bytes)) return false
    const before = this.#reserved
    this.#reserved += bytes
    if (memory.grow({ heap: 0, external: bytes })) return true
    // A reservation that cannot grow is released, but the earlier chunks still take their memory.
    memory.grow({ heap: 0, external: before })
    return false
  }

  #flushToClient(): void {
    const { response, input, memory } = this.#parts
    const hasRoom = (): boolean =>
      this.#isAbandoned || !(this.#isCorked || response.writableNeedDrain)
    while (this.#chunks.length > 0 && hasRoom()) response.write(this.#chunks.shift()!)
    if (!hasRoom() || response.writableEnded) return
    input.tryTake(-this.#reserved)
    memory.release()
    this.#reserved = 0
    this.#isFull = false
    const tail = this.#tail
    this.#tail = ''
    if (this.#isEnded) {
      response.end(tail + (this.#parts.beforeEnd?.() ?? ''))
    } else if (tail !== '') response.write(tail)
  }
}
