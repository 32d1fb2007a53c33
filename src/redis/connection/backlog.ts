/** Bytes of one client that wait for their turn: replies that it has not read, or commands that have not run. */
import type { ByteQuota } from '../../core/memory/request-memory.ts'

const BLOCK_BYTES = 64 * 1024
const NOTHING = Buffer.alloc(0)

interface Piece {
  bytes: Uint8Array
  next: Piece | undefined
}

export class Backlog {
  readonly #budget: ByteQuota
  #first: Piece | undefined
  #last: Piece | undefined
  #bytes = 0
  /** The block in which copies gather. The bytes from `#start` to `#end` are no piece yet. */
  #block = NOTHING
  #start = 0
  #end = 0

  /** All clients share the budget. */
  constructor(budget: ByteQuota) {
    this.#budget = budget
  }

  get bytes(): number {
    return this.#bytes
  }

  /** One client gets half of the budget, so that it leaves room for the others. */
  get hasRoom(): boolean {
    const { taken, max } = this.#budget
    return this.#bytes < max / 2 && taken < max
  }

  /** Adds the bytes without a copy. */
  pushWithoutCopy(bytes: Uint8Array): void {
    this.#enqueueBufferedBytes()
    this.#append(bytes)
    this.#adjustBytes(bytes.length)
  }

  /** Adds a copy of the bytes. Kept as they are, small pieces would each cost more memory than is counted for them. */
  pushCopy(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length;) {
      if (this.#end === this.#block.length) {
        this.#enqueueBufferedBytes()
        this.#switchToBuffer(Buffer.allocUnsafeSlow(BLOCK_BYTES))
      }
      const part = bytes.subarray(at, at + this.#block.length - this.#end)
      this.#block.set(part, this.#end)
      this.#end += part.length
      at += part.length
    }
    this.#adjustBytes(bytes.length)
  }

  /** Removes the oldest piece. */
  shift(): Uint8Array | undefined {
    if (this.#first === undefined) this.#enqueueBufferedBytes()
    const piece = this.#first
    if (piece === undefined) return undefined
    this.#first = piece.next
    this.#adjustBytes(-piece.bytes.length)
    if (this.#first === undefined) this.#last = undefined
    // An idle client keeps nothing.
    if (this.#bytes === 0) this.#switchToBuffer(NOTHING)
    return piece.bytes
  }

  clear(): void {
    this.#adjustBytes(-this.#bytes)
    this.#first = undefined
    this.#last = undefined
    this.#switchToBuffer(NOTHING)
  }

  #switchToBuffer(block: Buffer<ArrayBuffer>): void {
    this.#block = block
    this.#start = 0
    this.#end = 0
  }

  #enqueueBufferedBytes(): void {
    if (this.#end > this.#start) this.#append(this.#block.subarray(this.#start, this.#end))
    this.#start = this.#end
  }

  #append(bytes: Uint8Array): void {
    const piece = { bytes, next: undefined }
    if (this.#last === undefined) this.#first = piece
    else this.#last.next = piece
    this.#last = piece
  }

  #adjustBytes(bytes: number): void {
    this.#bytes += bytes
    this.#budget.taken += bytes
  }
}
