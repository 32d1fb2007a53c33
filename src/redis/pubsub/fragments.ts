/**
 * Fragmentation and reassembly of a Pub/Sub payload that is too large for gossip. Each fragment is a
 * payload of its own, so it passes the flow control of a link by itself, and a relay buffers nothing.
 */
import { randomInt } from 'node:crypto'
import type { Fragment } from '../../core/wire/messages.ts'

/** The size of each fragment but the last. It is part of the format. */
const FRAGMENT_BYTES = 60 * 1024
/** The range of `randomInt`. */
const IDS = 2 ** 48 - 1
/** All incomplete payloads together. */
const BUFFER_BYTES_MAX = 16 * 1024 * 1024
/** An author sends one payload after the other. The second is for a fragment that arrives late. */
const PAYLOADS_PER_AUTHOR = 2
/** Since the latest fragment. A slow link drops what has waited for this long. */
const TIMEOUT_MS = 30_000

export function splitIntoFragments(payload: Uint8Array<ArrayBuffer>): Fragment[] {
  const id = randomInt(IDS)
  return Array.from({ length: Math.ceil(payload.length / FRAGMENT_BYTES) }, (_, index) => {
    const data = payload.subarray(index * FRAGMENT_BYTES, (index + 1) * FRAGMENT_BYTES)
    return { id, payloadBytes: payload.length, index, data }
  })
}

/** Whether the fragment has the size that its place in the payload requires. */
export function isWellFormed({ payloadBytes, index, data }: Fragment): boolean {
  const expectedBytes = Math.min(FRAGMENT_BYTES, payloadBytes - index * FRAGMENT_BYTES)
  return data.length > 0 && data.length === expectedBytes
}

interface Incomplete {
  /** Absent if there was no room. The entry stays, so that later fragments reserve nothing. */
  buffer: Buffer | undefined
  received: Set<number>
  timer: NodeJS.Timeout
}

/** Reserves a whole payload at its first fragment, so that an overload leaves some complete. */
export class Reassembly {
  readonly #onDrop: () => void
  readonly #byAuthor = new Map<string, Map<number, Incomplete>>()
  #bytes = 0

  /** `onDrop` is called once for each payload that is given up. */
  constructor(onDrop: () => void) {
    this.#onDrop = onDrop
  }

  /** Takes fragments in any order, and duplicates. Returns the payload that one completes. */
  add(author: string, { id, payloadBytes, index, data }: Fragment): Uint8Array | undefined {
    const { buffer, received, timer } =
      this.#byAuthor.get(author)?.get(id) ?? this.#beginPayload(author, id, payloadBytes)
    timer.refresh()
    if (buffer?.length !== payloadBytes) return undefined
    buffer.set(data, index * FRAGMENT_BYTES)
    if (received.add(index).size * FRAGMENT_BYTES < payloadBytes) return undefined
    this.#remove(author, id)
    return buffer
  }

  stop(): void {
    for (const [author, ids] of this.#byAuthor)
      for (const id of ids.keys()) this.#remove(author, id)
  }

  #beginPayload(author: string, id: number, payloadBytes: number): Incomplete {
    const payloads = this.#byAuthor.get(author) ?? new Map<number, Incomplete>()
    if (payloads.size === PAYLOADS_PER_AUTHOR) this.#drop(author, payloads.keys().next().value!)
    const hasRoom = this.#bytes + payloadBytes <= BUFFER_BYTES_MAX
    if (hasRoom) this.#bytes += payloadBytes
    const incomplete = {
      buffer: hasRoom ? Buffer.alloc(payloadBytes) : undefined,
      received: new Set<number>(),
      timer: setTimeout(() => this.#drop(author, id), TIMEOUT_MS).unref(),
    }
    this.#byAuthor.set(author, payloads.set(id, incomplete))
    return incomplete
  }

  #drop(author: string, id: number): void {
    this.#remove(author, id)
    this.#onDrop()
  }

  #remove(author: string, id: number): void {
    const payloads = this.#byAuthor.get(author)!
    const { buffer, timer } = payloads.get(id)!
    clearTimeout(timer)
    this.#bytes -= buffer?.length ?? 0
    payloads.delete(id)
    if (payloads.size === 0) this.#byAuthor.delete(author)
  }
}
