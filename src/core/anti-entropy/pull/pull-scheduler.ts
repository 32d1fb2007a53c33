/**
 * Fair scheduling of pulls: the least recently served peer gets the next chunk. With first come,
 * first served, a peer that pulls repeatedly could use the whole rate limit and starve the others
 * (R16 fault-containment).
 *
 * Each call sends one chunk. A pull gets its first chunk at once. The rest are sent on engine
 * ticks, not when credit arrives: the initiator grants credit for many chunks after each commit,
 * and building and encrypting them all would block local clients.
 *
 * While clients are active, there is also a pause between chunks. A response takes several turns of
 * the event loop, and would otherwise wait for a chunk in each. The pause grows with the number of
 * keys in the last chunk, as does the later work of the JIT compiler and the garbage collector.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { Now } from '../../now.ts'
import type { Responder } from '../responder.ts'
import type { TokenBucket } from './token-bucket.ts'
import type { Part } from '../../life-cycle.ts'

/**
 * The limit on concurrent pulls while the token bucket is overdrawn. One large chunk can delay the
 * next by a third of the session timeout. So with more pulls taking turns, each would time out
 * after its first chunk. An initiator that rejects that chunk's item would then never get past it
 * (R16 fault-containment).
 */
const OVERDRAWN_PULLS_MAX = 2

/** Pause between chunks while clients are active: about the time of one chunk and one response. */
const PAUSE_MS = 3
/**
 * Extra pause per key. It caps a pull at 10,000 keys/s, about a third of an idle replica's rate.
 */
const PAUSE_MS_PER_KEY = 0.1
/** Clients count as active for this long after their latest request. */
const CLIENT_ACTIVE_MS = 250

/** A daemon that has had no client request for this long may send large chunks. */
const IDLE_AFTER_MS = 2_000

export class PullScheduler implements Part {
  readonly #budget: TokenBucket
  readonly #sessionsMax: number
  readonly #responders: () => Iterable<Responder>
  readonly #readers: () => Iterable<Responder>
  #served = 0
  /** The pause after the latest chunk, if clients are active. */
  #pauseMs = 0
  /** Monotonic times of the latest chunk and of the latest client request. */
  #servedAt = -Infinity
  #clientAt = -Infinity

  /**
   * @param leafResponders the responders for read-only leaves. They are served last, and do not
   * count towards `sessionsMax` (L5 reader-is-no-peer).
   */
  constructor(
    budget: TokenBucket,
    sessionsMax: number,
    responders: () => Iterable<Responder>,
    readers: () => Iterable<Responder> = () => [],
  ) {
    this.#readers = readers
    this.#budget = budget
    this.#sessionsMax = sessionsMax
    this.#responders = responders
  }

  mayBegin(mono: number): boolean {
    const responders = [...this.#responders()]
    const pulls = responders.filter(({ pulling }) => pulling).length
    const slots = responders.filter(({ holdsSlot }) => holdsSlot).length
    return (
      slots < this.#sessionsMax && (pulls < OVERDRAWN_PULLS_MAX || this.#budget.hasTokens(mono))
    )
  }

  /** Records a client request, so that chunks are sent with pauses. */
  noteClient(mono: number): void {
    this.#clientAt = mono
  }

  /** Sends the next chunk, if a peer is waiting for one and the rate limit allows it. */
  serve(mono: number): void {
    const next = this.#budget.hasTokens(mono) ? this.#nextReadyResponder() : undefined
    if (next === undefined) return
    next.lastTurn = ++this.#served
    this.#servedAt = mono
    const { bytes, keys } = next.sendChunk(mono >= this.#clientAt + IDLE_AFTER_MS)
    this.#budget.spend(bytes)
    this.#pauseMs = PAUSE_MS + keys * PAUSE_MS_PER_KEY
  }

  /** Monotonic time when the next chunk is due; infinite if no peer is waiting. */
  nextWakeupAt(): number {
    if (this.#nextReadyResponder() === undefined) return Infinity
    const hasClients = this.#servedAt < this.#clientAt + CLIENT_ACTIVE_MS
    return Math.max(this.#budget.readyAt(), hasClients ? this.#servedAt + this.#pauseMs : -Infinity)
  }

  onTick({ mono }: Now): void {
    if (mono >= this.nextWakeupAt()) this.serve(mono)
  }

  #nextReadyResponder(): Responder | undefined {
    return pickLongestWaiting(this.#responders()) ?? pickLongestWaiting(this.#readers())
  }
}

function pickLongestWaiting(responders: Iterable<Responder>): Responder | undefined {
  let next: Responder | undefined
  for (const responder of responders) {
    if (responder.isReadyToSend && (next === undefined || responder.lastTurn < next.lastTurn))
      next = responder
  }
  return next
}
