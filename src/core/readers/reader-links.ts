/**
 * The links from this daemon to the read-only leaves ("readers") that mirror it. A read-only leaf
 * is not a peer: it gets only a hello, and responses to its anti-entropy requests. Nothing that it
 * sends reaches any other component of the engine (L5 reader-is-no-peer).
 *
 * Each leaf is rate-limited to one request at a time. Every request is followed by a cooldown that
 * grows with the request's cost, and the next request waits until the cooldown ends. Pulls of
 * leaves are served after pulls of peers. An idle leaf is in none of the sets that are iterated on
 * each event.
 *
 * Rules: docs/internals/maps.md#readers
 */
import { Responder } from '../anti-entropy/responder.ts'
import type { ResponderHost } from '../anti-entropy/responder.ts'
import { decodeDigest, encodeDigest } from '../anti-entropy/digest.ts'
import type { Digest } from '../anti-entropy/digest.ts'
import { sameBytes } from '../dots/bytes.ts'
import type { CoreEffect, CoreEvent } from '../events.ts'
import type { Change } from '../map/change.ts'
import type { Now } from '../now.ts'
import { HELLO_TIMEOUT_MS, REFUSED_RETRY_MS } from '../peers/greeting.ts'
import { sanitizeHello } from '../peers/peer.ts'
import type { Hello } from '../peers/peer.ts'
import type { ReaderState } from '../status.ts'
import { decodeLink } from '../wire/link.ts'
import type { LinkBodies, LinkMessage, LinkType } from '../wire/link.ts'
import { ReaderConvergenceCheck } from './reader-converge.ts'
import type { Part } from '../life-cycle.ts'

/**
 * The size limit for a message from a read-only leaf. It leaves room for the largest valid request:
 * a causal context with a few million gaps.
 */
const MESSAGE_BYTES_MAX = 8 * 1024 * 1024
/**
 * Rate limit: how long a read-only leaf's next request is delayed after a request of each type.
 * Every `BYTES_PER_COOLDOWN_MS` bytes of request and response add a millisecond.
 */
const PAUSE_MS: Partial<Record<LinkType, number>> = {
  digestAsk: 2,
  pullRequest: 50,
  rangesAsk: 5,
  resolve: 5,
}
const BYTES_PER_PAUSE_MS = 4096
/**
 * The limit of concurrent pulls, excluding those that wait for a slow link. A further pull preempts
 * the oldest pull, if that has run for `PULL_TIME_SLICE_MS`.
 */
const PULLS_MAX = 64
const TURN_MS = 10_000
/**
 * The limit of removals that all open sessions together may track. Each session must remember every
 * item that is removed while it runs.
 */
const REMOVALS_MAX = 2 ** 20
/** A session may always track this many removals, however many sessions are open. */
const REMOVALS_EACH_MIN = 4096
/** How often the hello and session timeouts are checked, while any timeout is running. */
const SWEEP_MS = 1_000

export interface ReaderLinksHost {
  map: Uint8Array
  now(): Now
  buildHello(): LinkBodies['hello']
  /** Builds this replica's digest. `clock`, the initiator's, decides which items have expired. */
  buildDigest(clock: number): Digest
  /**
   * The constructor options that are the same for every anti-entropy `Responder` of this replica.
   */
  answering: Omit<ResponderHost, 'send' | 'mayPull' | 'isBeingSentToNeighbour' | 'violation'>
  /** Whether this daemon may still revert its data format. No data may be sent meanwhile. */
  isProvisional(): boolean
  send<T extends LinkType>(peer: { id: string }, type: T, body: LinkBodies[T]): number
  emit(effect: CoreEffect): void
  count(name: string, by: number): void
}

/** The link to one read-only leaf. Times are monotonic, except `lastDigest.at`. */
interface Reader {
  readonly id: string
  readonly answerer: Responder
  hello: Hello | undefined
  helloBy: number
  /** Rate limit: the earliest time at which the leaf's next request is served. */
  mayAskAt: number
  /** When the leaf's current pull began. */
  pullsSince: number
  /** How many removals the leaf's current session has tracked. */
  removals: number
  compared: { at: number; dotsBehind: number; isDiverged: boolean } | undefined
}

export class ReaderLinks implements Part {
  readonly converge: ReaderConvergenceCheck
  readonly #host: ReaderLinksHost
  readonly #all = new Map<string, Reader>()
  readonly #awaitingHello = new Set<Reader>()
  /** The leaves that have an open anti-entropy session. */
  readonly #inSession = new Set<Reader>()
  /** Requests that are delayed by their leaf's rate limit, oldest first. */
  readonly #waiting = new Map<Reader, { message: LinkMessage; bytes: number }>()
  #sweepAt = Infinity
  /** The size of the response that is being built. */
  #answerBytes = 0

  constructor(host: ReaderLinksHost) {
    this.#host = host
    this.converge = new ReaderConvergenceCheck(host)
  }

  get size(): number {
    return this.#all.size
  }

  states(): ReaderState[] {
    return Array.from(this.#all.values(), ({ id, hello, compared }) => ({
      peer: id,
      name: hello?.name ?? '',
      release: hello?.release,
      comparedAt: compared?.at,
      dotsBehind: compared?.dotsBehind,
      isDiverged: compared?.isDiverged === true,
    }))
  }

  /** The responders of the open sessions, which may have items to send for a pull. */
  *answerers(): Generator<Responder> {
    for (const { answerer } of this.#inSession) yield answerer
  }

  // Link events.

  up(id: string): void {
    this.down(id)
    const { mono } = this.#host.now()
    const reader: Reader = {
      id,
      answerer: new Responder({
        ...this.#host.answering,
        isReader: true,
        send: (type, body) => this.#send(reader, type, body),
        mayPull: () => this.#tryAcquirePullSlot(reader),
        isBeingSentToNeighbour: () => false,
        violation: (what) => this.#closeForViolation(reader, `a malformed ${what}`),
      }),
      hello: undefined,
      helloBy: mono + HELLO_TIMEOUT_MS,
      mayAskAt: mono,
      pullsSince: mono,
      removals: 0,
      compared: undefined,
    }
    this.#all.set(id, reader)
    this.#awaitingHello.add(reader)
    this.#scheduleTimeoutCheck()
    this.#send(reader, 'hello', this.#host.buildHello())
  }

  down(id: string): void {
    const reader = this.#all.get(id)
    if (reader === undefined) return
    this.#all.delete(id)
    this.#awaitingHello.delete(reader)
    this.#inSession.delete(reader)
    this.#waiting.delete(reader)
    this.converge.onLinkDown(id)
  }

  /** Handles an event if it belongs to the link of a read-only leaf. Returns whether it did. */
  take(event: CoreEvent): boolean {
    const reader = this.#all.size > 0 && 'peer' in event ? this.#all.get(event.peer) : undefined
    if (reader === undefined) return false
    if (event.type === 'message') this.#onMessage(reader, event.bytes)
    else if (event.type === 'linkProgress') reader.answerer.restartTimeouts()
    else if (event.type === 'gossipSkipped') this.#onGossipSkipped(reader)
    else if (event.type === 'linkDown') this.down(reader.id)
    else return false
    return true
  }

  /**
   * Passes a commit to the open sessions, and aborts those that would track too many removals. The
   * leaves of aborted sessions keep what they have received, and request the rest.
   */
  onCommitted(change: Change): void {
    if (this.#inSession.size === 0) return
    const removalsMax = Math.max(REMOVALS_EACH_MIN, REMOVALS_MAX / this.#inSession.size)
    for (const reader of this.#inSession) {
      reader.removals += change.removed.size
      if (reader.removals > removalsMax) this.#endSession(reader)
      else reader.answerer.onCommitted(change)
    }
  }

  onTick(): void {
    const { mono } = this.#host.now()
    if (mono >= this.#sweepAt) this.#checkTimeouts(mono)
    this.converge.onTick()
    // Serve one request per tick, so that read-only leaves cannot starve clients and peers.
    for (const [reader, { message, bytes }] of this.#waiting) {
      if (mono >= reader.mayAskAt) return this.#handleRequest(reader, message, bytes)
    }
  }

  nextWakeupAt(): number {
    let deadline = Math.min(this.#sweepAt, this.converge.nextWakeupAt())
    for (const { mayAskAt } of this.#waiting.keys()) deadline = Math.min(deadline, mayAskAt)
    return deadline
  }

  /** Restarts the timeouts after this process has stalled, which is not the leaves' fault. */
  restartTimeouts(): void {
    const { mono } = this.#host.now()
    for (const reader of this.#awaitingHello) reader.helloBy = mono + HELLO_TIMEOUT_MS
    for (const { answerer } of this.#inSession) answerer.restartTimeouts()
  }

  // Messages from read-only leaves.

  #onMessage(reader: Reader, bytes: Uint8Array): void {
    const message = bytes.length > MESSAGE_BYTES_MAX ? 'malformed' : decodeLink(bytes)
    if (message === 'malformed')
      return this.#closeForViolation(reader, 'a message that cannot be decoded')
    if (message === 'unknown') return this.#host.count('messagesUnknown', 1)
    const { type, body } = message
    if (type === 'hello') return this.#onHello(reader, body)
    if (type === 'refused') return this.#disconnect(reader, `it refuses: ${body.code.slice(0, 64)}`)
    if (reader.hello === undefined) return this.#closeForViolation(reader, `${type} before hello`)
    if (type === 'convergeAnswer') return this.converge.onAnswer(reader.id, body)
    if (type === 'credit' || (type === 'sessionEnd' && body.fromAsker)) {
      return reader.answerer.handle(message)
    }
    // Ignore all other message types: they are only for peers.
    if (PAUSE_MS[type] === undefined) return
    if (this.#host.now().mono >= reader.mayAskAt) this.#handleRequest(reader, message, bytes.length)
    else this.#waiting.set(reader, { message, bytes: bytes.length })
  }

  /**
   * Accepts a leaf's hello without checking its data formats. That check is left to the leaf,
   * because this daemon always responds in its own data format.
   */
  #onHello(reader: Reader, hello: LinkBodies['hello']): void {
    if (!sameBytes(hello.map, this.#host.map)) return this.#closeForViolation(reader, 'another map')
    reader.hello = sanitizeHello({ ...hello, nonce: new Uint8Array(0) })
    this.#awaitingHello.delete(reader)
  }

  #handleRequest(reader: Reader, message: LinkMessage, bytes: number): void {
    this.#waiting.delete(reader)
    if (this.#host.isProvisional()) {
      return this.#disconnect(reader, 'the format of this map is not final yet', SWEEP_MS)
    }
    this.#answerBytes = 0
    if (message.type === 'digestAsk') this.#onDigest(reader, message.body)
    else this.#onSessionRequest(reader, message)
    const pauseMs = PAUSE_MS[message.type]! + (bytes + this.#answerBytes) / BYTES_PER_PAUSE_MS
    reader.mayAskAt = this.#host.now().mono + pauseMs
  }

  #onDigest(reader: Reader, wire: LinkBodies['digestAsk']): void {
    const theirs = decodeDigest(wire)
    if (theirs === undefined) return this.#closeForViolation(reader, 'a malformed digest')
    const mine = this.#host.buildDigest(theirs.clock)
    reader.compared = {
      at: this.#host.now().wall,
      dotsBehind: Math.max(0, mine.dots - theirs.dots),
      isDiverged: wire.isDiverged === true,
    }
    this.#send(reader, 'digestAnswer', encodeDigest(mine, wire.session))
  }

  #onSessionRequest(reader: Reader, message: LinkMessage): void {
    const { answerer } = reader
    const { session } = answerer
    // Register the session first: the scheduler sends its first chunk during `handle`.
    this.#inSession.add(reader)
    answerer.handle(message)
    if (answerer.session !== session) reader.removals = 0
    if (answerer.session === undefined) this.#inSession.delete(reader)
    else this.#scheduleTimeoutCheck()
  }

  /**
   * Sends a digest to a read-only leaf after gossip to it was dropped. The leaf sees that the
   * digest differs from its own, and pulls what it has missed.
   */
  #onGossipSkipped(reader: Reader): void {
    reader.answerer.hasSkippedGossip = true
    if (reader.hello === undefined) return
    this.#send(reader, 'digestAsk', encodeDigest(this.#host.buildDigest(this.#host.now().wall), 0))
  }

  // Limits on concurrent pulls, and timeouts.

  /**
   * Whether a leaf may start a pull. If all slots are taken, the oldest pull may be preempted, so
   * that long initial syncs do not starve other leaves.
   */
  #tryAcquirePullSlot(reader: Reader): boolean {
    const { mono } = this.#host.now()
    reader.pullsSince = mono
    const pulling = [...this.#inSession].filter(({ answerer }) => answerer.holdsSlot)
    if (pulling.length < PULLS_MAX) return true
    const oldest = pulling.reduce((a, b) => (b.pullsSince < a.pullsSince ? b : a))
    if (mono < oldest.pullsSince + TURN_MS) return false
    this.#endSession(oldest)
    return true
  }

  #endSession(reader: Reader): void {
    reader.answerer.endSession()
    this.#inSession.delete(reader)
  }

  #scheduleTimeoutCheck(): void {
    this.#sweepAt = Math.min(this.#sweepAt, this.#host.now().mono + SWEEP_MS)
  }

  #checkTimeouts(mono: number): void {
    for (const reader of this.#awaitingHello) {
      if (mono >= reader.helloBy) this.#closeForViolation(reader, 'no hello')
    }
    for (const reader of this.#inSession) if (reader.answerer.isSilent) this.#endSession(reader)
    this.#sweepAt = this.#awaitingHello.size + this.#inSession.size > 0 ? mono + SWEEP_MS : Infinity
  }

  #send<T extends LinkType>(reader: Reader, type: T, body: LinkBodies[T]): number {
    const bytes = this.#host.send(reader, type, body)
    // The chunks of a pull have their own rate limit, so they do not delay the leaf's next request.
    if (type !== 'chunk') this.#answerBytes += bytes
    return bytes
  }

  #closeForViolation(reader: Reader, what: string): void {
    this.#host.count('protocolViolations', 1)
    this.#disconnect(reader, `PROTOCOL_VIOLATION: ${what}`)
  }

  #disconnect({ id }: Reader, reason: string, retryMs = REFUSED_RETRY_MS): void {
    this.down(id)
    this.#host.emit({ type: 'disconnect', peer: id, reason, retryMs })
  }
}
