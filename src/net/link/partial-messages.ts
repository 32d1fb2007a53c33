/**
 * The parts of large messages that had arrived when their links ended, until a later link resumes them
 * (`resumption.ts`). They count as memory of requests, and a restart loses them.
 */
import { createHash } from 'node:crypto'
import { RequestMemoryBudget } from '../../core/memory/request-memory.ts'

/** The start of a message is never kept, because it has the numbers of its channel and its session. */
export const HEAD_BYTES = 1024
/** A smaller part is sent again within a second at 64 kbit/s. */
const PART_BYTES_MIN = 8 * 1024
/** The maps of a link take turns, so several of their messages can be interrupted in a row. */
export const PARTS_PER_PEER = 4
export const HASH_BYTES = 16
/** A device may be online only once a day. */
const KEPT_MS = 25 * 60 * 60_000
/** After this time a part yields its memory to a new one. If all yielded at once, none of a crowd would be resumed. */
const PROTECTED_MS = 10 * 60_000

export interface MessagePart {
  /** The peer, and the kind of its link. */
  readonly source: string
  /** What followed the head of the message. */
  readonly bytes: Uint8Array
  readonly hash: Buffer
}

export function hashOfPart(bytes: Uint8Array): Buffer {
  return createHash('sha256').update(bytes).digest().subarray(0, HASH_BYTES)
}

export class PartialMessages {
  readonly #memory: RequestMemoryBudget
  /** Both have the oldest first. `keptAt` is monotonic. */
  readonly #all = new Map<MessagePart, { keptAt: number; timer: NodeJS.Timeout }>()
  readonly #bySource = new Map<string, MessagePart[]>()
  #isClosed = false

  constructor(memory = new RequestMemoryBudget()) {
    this.#memory = memory
  }

  from(source: string): readonly MessagePart[] {
    return this.#bySource.get(source) ?? []
  }

  /** Keeps the pieces of an unfinished message, if they are worth it and memory allows. */
  keep(source: string, pieces: readonly Uint8Array[]): void {
    const size = pieces.reduce((sum, piece) => sum + piece.byteLength, 0) - HEAD_BYTES
    if (size < PART_BYTES_MIN || this.#isClosed) return
    const footprint = { heap: 0, external: size }
    // A single part may slow clients down, because it can be the only way for its value to arrive.
    const hasRoom = (): boolean =>
      this.#memory.fits(footprint) && (this.#all.size === 0 || !this.#memory.isTight)
    const now = performance.now()
    for (const [part, { keptAt }] of this.#all) {
      if (hasRoom() || now - keptAt < PROTECTED_MS) break
      this.drop(part)
    }
    if (!hasRoom()) return
    const bytes = Buffer.concat(pieces).subarray(HEAD_BYTES)
    const part = { source, bytes, hash: hashOfPart(bytes) }
    this.#memory.hold(footprint)
    this.#all.set(part, { keptAt: now, timer: setTimeout(() => this.drop(part), KEPT_MS).unref() })
    const parts = [...this.from(source), part]
    this.#bySource.set(source, parts)
    if (parts.length > PARTS_PER_PEER) this.drop(parts[0]!)
  }

  drop(part: MessagePart): void {
    clearTimeout(this.#all.get(part)!.timer)
    this.#all.delete(part)
    this.#memory.release({ heap: 0, external: part.bytes.byteLength })
    const rest = this.from(part.source).filter((other) => other !== part)
    if (rest.length > 0) this.#bySource.set(part.source, rest)
    else this.#bySource.delete(part.source)
  }

  close(): void {
    this.#isClosed = true
    for (const part of this.#all.keys()) this.drop(part)
  }
}
