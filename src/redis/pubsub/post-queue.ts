/**
 * Pub/Sub payloads that wait for the writes before them, in the order of each author
 * (O10 confirm-when-applied). A subscriber that gets a message then finds what its publisher wrote
 * first.
 *
 * Rules: docs/internals/order.md#the-rules
 */
import type { Dot } from '../../core/dots/dot.ts'

/** The size of all waiting payloads: what one daemon may send in a second. */
const BYTES_MAX = 8 * 1024 * 1024
/** What a payload takes besides its bytes. */
const OVERHEAD_BYTES = 512

export interface WriteOrder {
  /** The latest dot of this daemon. */
  lastDot(): Dot | undefined
  /** Whether readers see a write and all before it. */
  isApplied(dot: Dot): boolean
  /** Resolves with true when readers see the write, or when order is given up; with false if the author has fallen silent. */
  follow(author: string, dot: Dot): Promise<boolean>
}

export interface WaitingPost {
  /** The author's latest dot; absent if it has none, or runs an older release. */
  dot: Dot | undefined
  bytes: number
  deliver(): void
  drop(): void
}

export class PostQueue {
  readonly #order: WriteOrder
  readonly #byAuthor = new Map<string, WaitingPost[]>()
  #bytes = 0

  constructor(order: WriteOrder) {
    this.#order = order
  }

  add(author: string, post: WaitingPost): void {
    const waiting = this.#byAuthor.get(author)
    if (waiting === undefined && this.#isDeliverable(post)) return post.deliver()
    if (this.#bytes + estimatePostBytes(post) > BYTES_MAX) return post.drop()
    this.#bytes += estimatePostBytes(post)
    if (waiting === undefined) void this.#drain(author, [post])
    else waiting.push(post)
  }

  #isDeliverable({ dot }: WaitingPost): boolean {
    return dot === undefined || this.#order.isApplied(dot)
  }

  async #drain(author: string, waiting: WaitingPost[]): Promise<void> {
    this.#byAuthor.set(author, waiting)
    let isAlive = true
    for (let post = waiting.shift(); post !== undefined; post = waiting.shift()) {
      // The query fails if the daemon stops, or its store has failed.
      if (isAlive && !this.#isDeliverable(post))
        isAlive = await this.#order.follow(author, post.dot!).catch(() => false)
      this.#bytes -= estimatePostBytes(post)
      if (isAlive) post.deliver()
      else post.drop()
    }
    this.#byAuthor.delete(author)
  }
}

function estimatePostBytes({ bytes }: WaitingPost): number {
  return bytes + OVERHEAD_BYTES
}
