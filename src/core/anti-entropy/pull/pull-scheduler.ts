/**
 * Fair scheduling of pulls: the least recently served peer gets the next chunk. If it was the first that asks,
 * one peer that asks repeatedly would get the whole budget, and those behind it would starve (R16).
 *
 * A call sends one chunk. A pull gets its first one at once. The others are sent in ticks of the engine, not when the asker
 * grants room. The asker grants room for many chunks together, whenever it has committed a batch, and programs that read or
 * write here would wait until all of them are built and encrypted. While there are such programs, the next chunk also waits
 * for a moment: an answer takes several turns of the event loop, and would otherwise wait for a chunk at each of them. It
 * waits longer, the more keys the last chunk had: the compiler and the garbage collector work on these later, which also
 * delays programs, and depends on the number of keys.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { Answerer } from '../answerer.ts'
import type { TokenBucket } from './token-bucket.ts'

/**
 * Pulls that may begin while the budget is overdrawn. A chunk delays the next one for at most a third of the silence that
 * ends a session (`token-bucket.ts`). If there were more pulls, each would time out before its second chunk. Then everything
 * behind an item that cannot be accepted would never arrive (R16).
 */
const OVERDRAWN_PULLS_MAX = 2

/** Time between two chunks while programs read or write, milliseconds: about as long as a chunk and an answer take. */
const PAUSE_MS = 3
/** Added for each key of the chunk: at most 10,000 keys a second, about a third of what a replica without clients sends. */
const PAUSE_MS_PER_KEY = 0.1
/** If a client was here this recently, it will probably come again, milliseconds. */
const CLIENT_ACTIVE_MS = 250

/** A daemon that has had no client request for this long may send large chunks. */
const IDLE_AFTER_MS = 2_000

export class PullScheduler {
  readonly #budget: TokenBucket
  readonly #sessionsMax: number
  readonly #answerers: () => Iterable<Answerer>
  readonly #readers: () => Iterable<Answerer>
  #served = 0
  /** The wait after the latest chunk while there are clients. */
  #pauseMs = 0
  /** Monotonic times of the latest chunk and of the latest client. */
  #servedAt = -Infinity
  #clientAt = -Infinity

  /** @param readers answerers that are served only while no other waits, and that take no slot (L5) */
  constructor(
    budget: TokenBucket,
    sessionsMax: number,
    answerers: () => Iterable<Answerer>,
    readers: () => Iterable<Answerer> = () => [],
  ) {
    this.#readers = readers
    this.#budget = budget
    this.#sessionsMax = sessionsMax
    this.#answerers = answerers
  }

  /** Whether there is room for another pull. */
  mayBegin(mono: number): boolean {
    const answerers = [...this.#answerers()]
    const pulls = answerers.filter(({ pulling }) => pulling).length
    const slots = answerers.filter(({ holdsSlot }) => holdsSlot).length
    return slots < this.#sessionsMax && (pulls < OVERDRAWN_PULLS_MAX || this.#budget.has(mono))
  }

  /** Notes that a client of this daemon reads or writes. Chunks are then sent with pauses. */
  noteClient(mono: number): void {
    this.#clientAt = mono
  }

  /** Sends the next chunk, if a peer waits for one and the budget has something left. */
  serve(mono: number): void {
    const next = this.#budget.has(mono) ? this.#next() : undefined
    if (next === undefined) return
    next.lastTurn = ++this.#served
    this.#servedAt = mono
    const { bytes, keys } = next.sendChunk(mono >= this.#clientAt + IDLE_AFTER_MS)
    this.#budget.spend(bytes)
    this.#pauseMs = PAUSE_MS + keys * PAUSE_MS_PER_KEY
  }

  /** Monotonic time when a peer can be served; infinite if none waits. */
  dueAt(): number {
    if (this.#next() === undefined) return Infinity
    const hasClients = this.#servedAt < this.#clientAt + CLIENT_ACTIVE_MS
    return Math.max(this.#budget.readyAt(), hasClients ? this.#servedAt + this.#pauseMs : -Infinity)
  }

  #next(): Answerer | undefined {
    return nextOf(this.#answerers()) ?? nextOf(this.#readers())
  }
}

function nextOf(answerers: Iterable<Answerer>): Answerer | undefined {
  let next: Answerer | undefined
  for (const answerer of answerers) {
    if (answerer.isReadyToSend && (next === undefined || answerer.lastTurn < next.lastTurn))
      next = answerer
  }
  return next
}
