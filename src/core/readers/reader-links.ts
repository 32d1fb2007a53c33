/**
 * The links from this daemon to the read-only leaves ("readers") that mirror it. A read-only leaf
 * is not a peer: it gets only a hello, and responses to its anti-entropy requests and to
 * `sessionAsk`. Nothing that it sends changes the replica (L5 reader-is-no-peer).
 *
 * Each leaf is rate-limited to one request at a time. Every request is followed by a cooldown that
 * grows with the request's cost, and the next request waits until the cooldown ends. Pulls of
 * leaves are served after pulls of peers. An idle leaf is in none of the sets that are iterated on
 * each event.
 *
 * Rules: docs/internals/maps.md#readers
 */
import { decodeDigest, encodeDigest } from '../anti-entropy/digest.ts'
import type { Digest } from '../anti-entropy/digest.ts'
import { Responder } from '../anti-entropy/responder.ts'
import type { ResponderHost } from '../anti-entropy/responder.ts'
import type { EngineContext } from '../context/engine-context.ts'
import type { CoreEvent } from '../contract/events.ts'
import type { ReaderState } from '../contract/query-results.ts'
import type { SessionWaits } from '../convergence/session-waits.ts'
import { sameBytes } from '../dots/bytes.ts'
import type { Change } from '../map/change.ts'
import { HELLO_TIMEOUT_MS, REFUSED_RETRY_MS, sanitizeHello } from '../peers/peer.ts'
import type { Hello } from '../peers/peer.ts'
import { checkVersion } from '../peers/version-check.ts'
import { decodeLinkMessage } from '../wire/link.ts'
import type { LinkBodies, LinkMessage, LinkType } from '../wire/link.ts'
import { ReaderConvergenceCheck } from './reader-converge.ts'

/**
 * The size limit for a message from a read-only leaf. It leaves room for the largest valid request:
 * a causal context with a few million gaps.
 */
const MESSAGE_BYTES_MAX = 8 * 1024 * 1024
/**
 * Rate limit: after a request of each type, a read-only leaf's next request waits this long. Large
 * requests and responses lengthen the wait, by 1 ms per 4 KiB (`BYTES_PER_COOLDOWN_MS`).
 */
const REQUEST_COOLDOWN_MS: Partial<Record<LinkType, number>> = {
  digestAsk: 2,
  pullRequest: 50,
  rangesAsk: 5,
  resolve: 5,
}
const BYTES_PER_COOLDOWN_MS = 4096
/**
 * How many read-only leaves may pull from this daemon at once, not counting leaves that are blocked
 * on a slow link. At the limit, a new pull may preempt a pull that is older than
 * `PULL_TIME_SLICE_MS`.
 */
const PULLS_MAX = 64
const PULL_TIME_SLICE_MS = 10_000
/**
 * The limit of removals that all open sessions together may track. Each session must remember every
 * item that is removed while it runs.
 */
const TRACKED_REMOVALS_MAX = 2 ** 20
/** A session may always track this many removals, however many sessions are open. */
const REMOVALS_PER_SESSION_MIN = 4096
/** How often the hello and session timeouts are checked, while any timeout is running. */
const TIMEOUT_CHECK_MS = 1_000

interface Dependencies {
  buildHello(): LinkBodies['hello']
  /**
   * Builds this replica's digest. Items count as expired according to `clock`, the wall-clock time
   * of the side that requests the comparison.
   */
  buildDigest(clock: number): Digest
  responderDependencies: ResponderDependencies
  sessionWaits: Pick<SessionWaits, 'onAsk'>
}

/** The arguments of `new Responder` that are the same for every leaf. */
export type ResponderDependencies = Omit<
  ResponderHost,
  'send' | 'mayPull' | 'isBeingSentToNeighbour' | 'violation'
>

/** The link to one read-only leaf. Times are monotonic, except `lastDigest.at`. */
interface ReaderLink {
  readonly id: string
  readonly responder: Responder
  hello: Hello | undefined
  helloDeadlineAt: number
  /** Rate limit: the earliest time at which the leaf's next request is served. */
  cooldownEndsAt: number
  /** Monotonic time when the leaf last asked to pull from this daemon. */
  pullStartedAt: number
  /**
   * How many items were removed here during the leaf's current session. The session keeps their
   * dots in memory, so it is aborted if there are too many.
   */
  trackedRemovalCount: number
  lastDigest: { at: number; dotsBehind: number; isDiverged: boolean } | undefined
}

export class ReaderLinks {
  readonly converge: ReaderConvergenceCheck
  /** The ids of the leaves whose hello has arrived, and does not ask for rare digests. */
  readonly unmetered = new Set<string>()
  readonly #engine: EngineContext
  readonly #deps: Dependencies
  readonly #linksById = new Map<string, ReaderLink>()
  readonly #awaitingHello = new Set<ReaderLink>()
  /** The leaves that have an open anti-entropy session. */
  readonly #inSession = new Set<ReaderLink>()
  /** Requests that are delayed by their leaf's rate limit, oldest first. */
  readonly #delayedRequests = new Map<ReaderLink, { message: LinkMessage; bytes: number }>()
  #timeoutCheckAt = Infinity
  /** The size of the response that is being built. */
  #responseBytes = 0

  constructor(engine: EngineContext, deps: Dependencies) {
    this.#engine = engine
    this.#deps = deps
    this.converge = new ReaderConvergenceCheck(engine)
  }

  get linkCount(): number {
    return this.#linksById.size
  }

  listSyncStates(): ReaderState[] {
    return Array.from(this.#linksById.values(), ({ id, hello, lastDigest }) => ({
      peer: id,
      name: hello?.name ?? '',
      release: hello?.release,
      comparedAt: lastDigest?.at,
      dotsBehind: lastDigest?.dotsBehind,
      isDiverged: lastDigest?.isDiverged === true,
    }))
  }

  /** Yields the responder of every leaf that has an open anti-entropy session. */
  *activeResponders(): Generator<Responder> {
    for (const { responder } of this.#inSession) yield responder
  }

  // Link events.

  addLink(id: string): void {
    this.removeLink(id)
    const { mono } = this.#engine.now()
    const reader: ReaderLink = {
      id,
      responder: new Responder({
        ...this.#deps.responderDependencies,
        isReader: true,
        send: (type, body) => this.#send(reader, type, body),
        mayPull: () => this.#tryAcquirePullSlot(reader),
        isBeingSentToNeighbour: () => false,
        violation: (what) => this.#closeForViolation(reader, `a malformed ${what}`),
      }),
      hello: undefined,
      helloDeadlineAt: mono + HELLO_TIMEOUT_MS,
      cooldownEndsAt: mono,
      pullStartedAt: mono,
      trackedRemovalCount: 0,
      lastDigest: undefined,
    }
    this.#linksById.set(id, reader)
    this.#awaitingHello.add(reader)
    this.#scheduleTimeoutCheck()
    this.#send(reader, 'hello', this.#deps.buildHello())
  }

  removeLink(id: string): void {
    const reader = this.#linksById.get(id)
    if (reader === undefined) return
    this.#linksById.delete(id)
    this.unmetered.delete(id)
    this.#awaitingHello.delete(reader)
    this.#inSession.delete(reader)
    this.#delayedRequests.delete(reader)
    this.converge.onLinkDown(id)
  }

  /** Handles an event if it belongs to the link of a read-only leaf. Returns whether it did. */
  tryHandleEvent(event: CoreEvent): boolean {
    const reader =
      this.#linksById.size > 0 && 'peer' in event ? this.#linksById.get(event.peer) : undefined
    if (reader === undefined) return false
    if (event.type === 'message') this.#onMessage(reader, event.bytes)
    else if (event.type === 'linkProgress') reader.responder.restartTimeouts()
    else if (event.type === 'gossipSkipped') this.#onOutboundGossipDropped(reader)
    else if (event.type === 'linkDown') this.removeLink(reader.id)
    else return false
    return true
  }

  /**
   * Passes a commit to the open sessions. Each session remembers the removed items in order to hide
   * their removal from its leaf (R5 atomic-replacement). To bound that memory, a session is aborted
   * after too many removals. Its leaf keeps the data received so far, and requests the rest.
   */
  onCommitted(change: Change): void {
    if (this.#inSession.size === 0) return
    const removalsMax = Math.max(
      REMOVALS_PER_SESSION_MIN,
      TRACKED_REMOVALS_MAX / this.#inSession.size,
    )
    for (const reader of this.#inSession) {
      reader.trackedRemovalCount += change.removed.size
      if (reader.trackedRemovalCount > removalsMax) this.#endSession(reader)
      else reader.responder.onCommitted(change)
    }
  }

  onTick(): void {
    const { mono } = this.#engine.now()
    if (mono >= this.#timeoutCheckAt) this.#checkTimeouts(mono)
    this.converge.onTick()
    // Serve one request per tick, so that read-only leaves cannot starve clients and peers.
    for (const [reader, { message, bytes }] of this.#delayedRequests) {
      if (mono >= reader.cooldownEndsAt) return this.#handleRequest(reader, message, bytes)
    }
  }

  nextWakeupAt(): number {
    let deadline = Math.min(this.#timeoutCheckAt, this.converge.nextWakeupAt())
    for (const { cooldownEndsAt } of this.#delayedRequests.keys())
      deadline = Math.min(deadline, cooldownEndsAt)
    return deadline
  }

  /** Restarts the timeouts after this process has stalled, which is not the leaves' fault. */
  restartTimeouts(): void {
    const { mono } = this.#engine.now()
    for (const reader of this.#awaitingHello) reader.helloDeadlineAt = mono + HELLO_TIMEOUT_MS
    for (const { responder } of this.#inSession) responder.restartTimeouts()
  }

  // Messages from read-only leaves.

  #onMessage(reader: ReaderLink, bytes: Uint8Array): void {
    const message = bytes.length > MESSAGE_BYTES_MAX ? 'malformed' : decodeLinkMessage(bytes)
    if (message === 'malformed')
      return this.#closeForViolation(reader, 'a message that cannot be decoded')
    if (message === 'unknown') return this.#engine.count('messagesUnknown', 1)
    const { type, body } = message
    if (type === 'hello') return this.#onHello(reader, body)
    if (type === 'refused') return this.#disconnect(reader, `it refuses: ${body.code.slice(0, 64)}`)
    if (reader.hello === undefined) return this.#closeForViolation(reader, `${type} before hello`)
    if (type === 'convergeAnswer') return this.converge.onResponse(reader.id, body)
    if (type === 'sessionAsk') {
      const isLinked = (): boolean => this.#linksById.get(reader.id) === reader
      return this.#deps.sessionWaits.onAsk({ id: reader.id, isLeaf: true, isLinked }, body)
    }
    if (type === 'credit' || (type === 'sessionEnd' && body.fromAsker)) {
      return reader.responder.handleMessage(message)
    }
    // A read-only leaf may make only the requests in `REQUEST_COOLDOWN_MS`. Ignore anything else.
    if (REQUEST_COOLDOWN_MS[type] === undefined) return
    if (this.#engine.now().mono >= reader.cooldownEndsAt)
      this.#handleRequest(reader, message, bytes.length)
    else this.#delayedRequests.set(reader, { message, bytes: bytes.length })
  }

  #onHello(reader: ReaderLink, hello: LinkBodies['hello']): void {
    if (!sameBytes(hello.map, this.#engine.options.map))
      return this.#closeForViolation(reader, 'another map')
    const refusal = checkVersion(this.#engine.options, hello)
    if (refusal !== undefined) {
      this.#engine.count('peersRefused', 1)
      this.#send(reader, 'refused', { ...refusal, retryMs: REFUSED_RETRY_MS })
      return this.#disconnect(reader, `${refusal.code}: ${refusal.message}`)
    }
    reader.hello = sanitizeHello({ ...hello, nonce: new Uint8Array(0) })
    this.#awaitingHello.delete(reader)
    if ((hello.idleMs ?? 0) === 0) this.unmetered.add(reader.id)
  }

  #handleRequest(reader: ReaderLink, message: LinkMessage, bytes: number): void {
    this.#delayedRequests.delete(reader)
    this.#responseBytes = 0
    if (message.type === 'digestAsk') this.#onDigest(reader, message.body)
    else this.#onSessionRequest(reader, message)
    const cooldownMs =
      REQUEST_COOLDOWN_MS[message.type]! + (bytes + this.#responseBytes) / BYTES_PER_COOLDOWN_MS
    reader.cooldownEndsAt = this.#engine.now().mono + cooldownMs
  }

  #onDigest(reader: ReaderLink, wire: LinkBodies['digestAsk']): void {
    const theirs = decodeDigest(wire)
    if (theirs === undefined) return this.#closeForViolation(reader, 'a malformed digest')
    const mine = this.#deps.buildDigest(theirs.clock)
    reader.lastDigest = {
      at: this.#engine.now().wall,
      dotsBehind: Math.max(0, mine.dots - theirs.dots),
      isDiverged: wire.isDiverged === true,
    }
    this.#send(reader, 'digestAnswer', encodeDigest(mine, wire.session))
  }

  #onSessionRequest(reader: ReaderLink, message: LinkMessage): void {
    const { responder } = reader
    const { session } = responder
    // Register the session first, because `handleMessage` may already ask the scheduler to send a
    // chunk, and the scheduler serves only registered sessions.
    this.#inSession.add(reader)
    responder.handleMessage(message)
    if (responder.session !== session) reader.trackedRemovalCount = 0
    if (responder.session === undefined) this.#inSession.delete(reader)
    else this.#scheduleTimeoutCheck()
  }

  /**
   * Sends a digest to a read-only leaf after gossip to it was dropped. The leaf sees that the
   * digest differs from its own, and pulls what it has missed.
   */
  #onOutboundGossipDropped(reader: ReaderLink): void {
    reader.responder.hasSkippedGossip = true
    if (reader.hello === undefined) return
    this.#send(
      reader,
      'digestAsk',
      encodeDigest(this.#deps.buildDigest(this.#engine.now().wall), 0),
    )
  }

  // Limits on concurrent pulls, and timeouts.

  /**
   * Whether a leaf may start a pull. If all slots are taken, the oldest pull may be preempted, so
   * that long initial syncs do not starve other leaves.
   */
  #tryAcquirePullSlot(reader: ReaderLink): boolean {
    const { mono } = this.#engine.now()
    reader.pullStartedAt = mono
    const pulling = [...this.#inSession].filter(({ responder }) => responder.countsTowardsPullLimit)
    if (pulling.length < PULLS_MAX) return true
    const oldest = pulling.reduce((a, b) => (b.pullStartedAt < a.pullStartedAt ? b : a))
    if (mono < oldest.pullStartedAt + PULL_TIME_SLICE_MS) return false
    this.#endSession(oldest)
    return true
  }

  #endSession(reader: ReaderLink): void {
    reader.responder.endSession()
    this.#inSession.delete(reader)
  }

  #scheduleTimeoutCheck(): void {
    this.#timeoutCheckAt = Math.min(
      this.#timeoutCheckAt,
      this.#engine.now().mono + TIMEOUT_CHECK_MS,
    )
  }

  #checkTimeouts(mono: number): void {
    for (const reader of this.#awaitingHello) {
      if (mono >= reader.helloDeadlineAt) this.#closeForViolation(reader, 'no hello')
    }
    for (const reader of this.#inSession)
      if (reader.responder.hasSessionTimedOut) this.#endSession(reader)
    this.#timeoutCheckAt =
      this.#awaitingHello.size + this.#inSession.size > 0 ? mono + TIMEOUT_CHECK_MS : Infinity
  }

  #send<T extends LinkType>(reader: ReaderLink, type: T, body: LinkBodies[T]): number {
    const bytes = this.#engine.send(reader, type, body)
    // Response bytes lengthen the cooldown before the leaf's next request. Chunks do not count,
    // because they have their own rate limit.
    if (type !== 'chunk') this.#responseBytes += bytes
    return bytes
  }

  #closeForViolation(reader: ReaderLink, what: string): void {
    this.#engine.count('protocolViolations', 1)
    this.#disconnect(reader, `PROTOCOL_VIOLATION: ${what}`)
  }

  #disconnect({ id }: ReaderLink, reason: string): void {
    this.removeLink(id)
    this.#engine.emit({ type: 'disconnect', peer: id, reason, retryMs: REFUSED_RETRY_MS })
  }
}
