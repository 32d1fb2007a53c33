/**
 * Fair scheduling of pulls: the least recently served peer gets the next chunk. With first come,
 * first served, a peer that pulls repeatedly could use the whole rate limit and starve the others
 * (R16 fault-containment).
 *
 * A pull gets its first chunk at once. After that, each engine tick sends at most one chunk. The
 * pulling peer grants flow-control credit for many chunks at a time, but building and encrypting
 * them all at once would block local clients.
 *
 * While clients are active, there is also a pause between chunks. A client request takes several
 * turns of the event loop, and sending a chunk in every turn would delay the reply. Chunks with
 * more keys get a longer pause, because they cause more JIT and GC work afterwards.
 *
 * Rules: docs/internals/protocol.md#the-rules
 */
import type { Now } from '../../base/now.ts'
import type { Responder } from '../responder.ts'
import type { TokenBucket } from './token-bucket.ts'

/**
 * While the rate limit is exhausted, no new pull starts if this many are running.
 *
 * A large chunk can delay the next by a third of the session timeout (`token-bucket.ts`). Three
 * pulls taking turns could thus each time out before their second chunk. If the first chunk holds a
 * malformed item, every retry would fetch it again and get no further (R16 fault-containment).
 */
const OVERDRAWN_PULLS_MAX = 2

/**
 * The pause between chunks while clients are active. It is about as long as it takes to send one
 * chunk and to answer one client request.
 */
const PAUSE_MS = 3
/**
 * Extra pause for each key in a chunk, while clients are active. It caps pulls at 10,000 keys/s,
 * about a third of their speed without clients.
 */
const PAUSE_MS_PER_KEY = 0.1
/** Clients count as active for this long after their latest request. */
const CLIENT_ACTIVE_MS = 250

/**
 * The daemon counts as idle after this long without a client request. Only an idle daemon sends
 * large chunks, because building them blocks the event loop and would delay clients.
 */
const IDLE_AFTER_MS = 2_000

export class PullScheduler {
  readonly #rateLimit: TokenBucket
  readonly #sessionsMax: number
  readonly #responders: () => Iterable<Responder>
  readonly #leafResponders: () => Iterable<Responder>
  #turnCount = 0
  /** The pause after the latest chunk, if clients are active. */
  #pauseMs = 0
  /** Monotonic times of the latest chunk and of the latest client request. */
  #lastChunkAt = -Infinity
  #lastClientRequestAt = -Infinity

  /**
   * @param leafResponders the responders for read-only leaves. They are served last, and do not
   * count towards `sessionsMax` (L5 reader-is-no-peer).
   */
  constructor(
    rateLimit: TokenBucket,
    sessionsMax: number,
    responders: () => Iterable<Responder>,
    leafResponders: () => Iterable<Responder> = () => [],
  ) {
    this.#leafResponders = leafResponders
    this.#rateLimit = rateLimit
    this.#sessionsMax = sessionsMax
    this.#responders = responders
  }

  mayStartPull(mono: number): boolean {
    const responders = [...this.#responders()]
    const pulls = responders.filter(({ isServingPull }) => isServingPull).length
    const slots = responders.filter(({ countsTowardsPullLimit }) => countsTowardsPullLimit).length
    return (
      slots < this.#sessionsMax && (pulls < OVERDRAWN_PULLS_MAX || this.#rateLimit.hasTokens(mono))
    )
  }

  /** Records client activity. While clients are active, pulls slow down to keep latency low. */
  recordClientRequest(mono: number): void {
    this.#lastClientRequestAt = mono
  }

  /**
   * Under the rate limit, a new pull waits behind those that are running. Otherwise peers with short
   * pulls, taking turns, would overtake a long one until it times out.
   */
  onPullOpened(responder: Responder, mono: number): void {
    if (this.#rateLimit.hasTokens(mono)) this.sendNextChunk(mono)
    else responder.lastTurn = ++this.#turnCount
  }

  /** Sends the next chunk, if a peer is waiting for one and the rate limit allows it. */
  sendNextChunk(mono: number): void {
    const next = this.#rateLimit.hasTokens(mono) ? this.#nextReadyResponder() : undefined
    if (next === undefined) return
    next.lastTurn = ++this.#turnCount
    this.#lastChunkAt = mono
    const { bytes, keys } = next.sendChunk(mono >= this.#lastClientRequestAt + IDLE_AFTER_MS)
    this.#rateLimit.spend(bytes)
    this.#pauseMs = PAUSE_MS + keys * PAUSE_MS_PER_KEY
  }

  /** Monotonic time when the next chunk is due; infinite if no peer is waiting. */
  nextWakeupAt(): number {
    if (this.#nextReadyResponder() === undefined) return Infinity
    const hasClients = this.#lastChunkAt < this.#lastClientRequestAt + CLIENT_ACTIVE_MS
    return Math.max(
      this.#rateLimit.readyAt(),
      hasClients ? this.#lastChunkAt + this.#pauseMs : -Infinity,
    )
  }

  onTick({ mono }: Now): void {
    if (mono >= this.nextWakeupAt()) this.sendNextChunk(mono)
  }

  #nextReadyResponder(): Responder | undefined {
    return pickLongestWaiting(this.#responders()) ?? pickLongestWaiting(this.#leafResponders())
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
