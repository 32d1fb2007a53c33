/**
 * A link: two streams of one connection. This daemon sends on its own stream, and the peer on the other. A link that carries
 * channels has one stream for both directions instead (`openOnDuplexStream`).
 *
 * A link is `opening` until both streams are open, then `up`, and at last `down`. In between it may be `leaving`: its user
 * has ended it, but the peer still reads the last messages. Both streams are closed when either of them fails, when the
 * peer stops acknowledging, or when a frame breaks the rules. A new link is a new object.
 *
 * Frames are acknowledged. That gives flow control (`flow-control.ts`, and
 * `gossip-window.ts` for gossip) and cheap pings (`failure-detector.ts`).
 *
 * The first acknowledgement offers compression (`compression.ts`) and resumption (`resumption.ts`). A link uses each only if both
 * ends have offered it.
 */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { pipe } from 'it-pipe'
import type { Connection, MessageStream, Stream } from '@libp2p/interface'
import type { Uint8ArrayList } from 'uint8arraylist'
import { HearsayError, protocolViolationError as badFrame } from '../../errors.ts'
import { FailureDetector } from '../failure-detection/failure-detector.ts'
import { CODECS, Compressor } from './compression.ts'
import type { Codec } from './compression.ts'
import { ACK_EVERY_BYTES, FlowControl } from './flow-control.ts'
import {
  decodeAck,
  encodeAck,
  encodeOffer,
  FRAME_BYTES_MAX,
  FrameAssembler,
  HEADER_BYTES,
  PIECE_BYTES,
  PIECE_BYTES_MIN,
  splitFrames,
} from './frames.ts'
import type { Ack } from './frames.ts'
import { timeoutSignal, setPauseAwareTimeout } from '../deadlines.ts'
import { pacedFrames, PACKET_COST_BYTES } from './pacer.ts'
import { Arrivals } from '../policy/link-watch.ts'
import type { LinkSample } from '../policy/link-watch.ts'
import type { Resumption } from './resumption.ts'
import { SendQueue } from './send-queue.ts'
import { read, send } from '../libp2p/streams.ts'
import type { Duplex } from '../libp2p/streams.ts'
import { MESSAGE_BYTES_MAX } from '../transport.ts'
import type { Lane, TransportCounters } from '../transport.ts'
import { GossipWindow, WAITING_BYTES_MAX } from './gossip-window.ts'
import type { GossipPayload } from './gossip-window.ts'

export const LINK_PROTOCOL = '/hearsay/link/2'

/** Whether a peer that lists these protocols has only the link without acknowledgements. */
export function isOutdatedLinkOffer(protocols: readonly string[]): boolean {
  return protocols.includes('/hearsay/1') && !protocols.includes(LINK_PROTOCOL)
}

/** Streams of a link per connection and direction: one in use, and some that are being closed. */
export const LINK_STREAMS_MAX = 4

/** How often a transfer reports progress. */
const PROGRESS_MS = 250
/** A link that has carried no large message for this long will not resume one. */
const UNCLAIMED_MS = 5 * 60_000
/** Two seconds at 64 kbit/s. */
const QUEUED_GOSSIP_BYTES_MAX = 16 * 1024
/** 64 kbit/s: the rate at which a queue is given time to drain. */
const SLOW_BYTES_PER_SECOND = 8_000
/** On a slow line the peer acknowledges after at most so many bytes of frames (`flow-control.ts`). */
const SLOW_ACK_BYTES_MAX = 8 * 1024
/** After so many uncompressed bytes through zlib, some milliseconds, a link yields to the event loop. A window may hold a thousand times its size. */
const ZLIB_BYTES_PER_TURN = 256 * 1024

/** What the peer can cost this daemon. */
export interface LinkLimits {
  /** Its largest message. This may change while the link is up. */
  messageBytesMax: number
  /** For `SendQueue`. */
  backlogBytesMax: number
  /** For `GossipWindow`. */
  waitingGossipBytesMax: number
  /** Acknowledgements do not wait in the queue. If this much waits in the stream, the peer sends and never reads. */
  unreadBytesMax: number
  /** For `pacer.ts`. If absent, the peer is read as fast as it sends. */
  readBytesPerSecond?: number
}

export const MEMBER_LIMITS: Readonly<LinkLimits> = {
  messageBytesMax: MESSAGE_BYTES_MAX,
  backlogBytesMax: Infinity,
  waitingGossipBytesMax: WAITING_BYTES_MAX,
  unreadBytesMax: 4 * 1024 * 1024,
}

export interface LinkTuning {
  /** How long it may take to open both streams. */
  linkSetupMs: number
  /** If nothing arrives on a connection for this long, it is pinged. It is closed if nothing comes for as long again. */
  pingAfterMs: number
  /** Whether compression is offered to the peer. */
  compression?: boolean
}

export interface LinkEvents {
  up(): void
  message(bytes: Uint8Array): void
  /** A part of a large message has arrived, here or at the peer. */
  progress?(): void
  /** Gossip was dropped, and the link has room now. */
  gossipSkipped?(): void
  suspect?(isSuspect: boolean): void
  /** The last call. `violation` says that the peer broke the framing. */
  down(reason: string, violation: boolean): void
}

export interface LinkProgress extends Pick<
  LinkSample,
  'upAt' | 'receivedAt' | 'fedAt' | 'roundTripMs' | 'unansweredSince' | 'patienceMs'
> {
  /** The peer is metered, or answers no pings. It gets no checks beyond those of the failure detector. */
  isSpared: boolean
}

type LinkState = 'opening' | 'up' | 'leaving' | 'down'

interface Acks {
  flow: FlowControl
  detector: FailureDetector
  gossip: GossipWindow
}

export class Link<Carrier extends Connection | MessageStream = Connection> {
  /** It is aborted if the peer is dead. */
  readonly connection: Carrier
  /** It will be closed, and gossip already goes around it (`surplus-links.ts`). */
  isDraining = false
  readonly #tuning: LinkTuning
  readonly #events: LinkEvents
  readonly #counters: TransportCounters
  readonly #limits: Readonly<LinkLimits>
  readonly #queue: SendQueue
  readonly #resumption: Resumption | undefined
  /** Stops the current deadline: for the link to be up, or for the peer to have read the last messages. */
  #cancelWait: () => void
  #left: () => void = () => undefined
  #state: LinkState = 'opening'
  #outbound: Duplex | undefined
  #inbound: Duplex | undefined
  #assembler: FrameAssembler | undefined
  #received: ReturnType<typeof read> | undefined
  /** Absent unless both ends have offered compression. */
  #compressor: Compressor | undefined
  /** Its `processedBytes` when the writer last yielded. */
  #deflatedAtYield = 0
  #writing = false
  #queuedThisTick = false
  #establishedAt = 0
  #connectedAt = 0
  /** Of frames and gossip. */
  readonly #arrivals = new Arrivals()
  /** Monotonic time of the last frame. */
  #frameAt = -Infinity
  #progressAt = -Infinity
  /** The first progress of the messages that are unfinished now. */
  #transferSince: number | undefined
  /** Of the last acknowledgement that showed progress. */
  #provenPosition = 0
  #isDead = false
  /** Whether gossip travels in the control lane, and not on the streams of gossipsub. */
  #carriesGossip = false
  /** Flow control and failure detection; absent until the link is up. */
  #acks: Acks | undefined
  /** The calls of `ping` that wait, each for the acknowledgement of a position. */
  readonly #pings = new Set<{ position: number; settle(isAnswered: boolean): void }>()

  constructor(
    connection: Carrier,
    tuning: LinkTuning,
    counters: TransportCounters,
    events: LinkEvents,
    limits = MEMBER_LIMITS,
    resumption?: Resumption,
  ) {
    this.#limits = limits
    this.#queue = new SendQueue(limits.backlogBytesMax, resumption)
    this.#resumption = resumption
    this.connection = connection
    this.#tuning = tuning
    this.#counters = counters
    this.#events = events
    this.#cancelWait = setPauseAwareTimeout(tuning.linkSetupMs, () =>
      this.end('the peer did not open its side of the link'),
    )
  }

  get state(): LinkState {
    return this.#state
  }

  /** Monotonic time when it came up. */
  get establishedAt(): number {
    return this.#establishedAt
  }

  /** Wall-clock time when it came up, for display. */
  get connectedAt(): number {
    return this.#connectedAt
  }

  /** Monotonic time when something last arrived. */
  get lastReceivedAt(): number {
    return this.#arrivals.receivedAt
  }

  /** Whether something was queued in this turn of the event loop, so that it cannot have been sent yet. */
  get hasQueuedMessageThisTick(): boolean {
    return this.#state === 'up' && this.#queuedThisTick
  }

  /** For how long the peer had been silent, if the link has ended for that. */
  get silentMs(): number {
    return this.#isDead ? performance.now() - this.#arrivals.receivedAt : 0
  }

  get #offeredCodecs(): readonly Codec[] {
    return this.#tuning.compression === true ? CODECS : []
  }

  get hasInboundStream(): boolean {
    return this.#inbound !== undefined
  }

  /** Opens our stream. */
  open(this: Link): void {
    this.#openOutbound().catch((error: unknown) => this.end(describeStreamError(error)))
  }

  async #openOutbound(this: Link): Promise<void> {
    const { signal, clear } = timeoutSignal(this.#tuning.linkSetupMs)
    const stream = await this.connection.newStream(LINK_PROTOCOL, { signal }).finally(clear)
    if (this.#state === 'down') {
      stream.abort(new Error('the link is down'))
      return
    }
    this.#outbound = stream
    this.#endOnClose(stream)
    this.#startIfBothStreamsOpen()
  }

  /** Takes the stream that the peer opened. Call it in the handler of the stream, before its first `await`. */
  accept(stream: Stream): void {
    this.#inbound = stream
    this.#received = read(stream)
    this.#endOnClose(stream)
    this.#startIfBothStreamsOpen()
  }

  /** Uses one open stream for both directions, with gossip. The link is up when this returns. */
  openOnDuplexStream(stream: MessageStream): void {
    const isPaced = this.#limits.readBytesPerSecond !== undefined
    this.#outbound = this.#inbound = stream
    this.#carriesGossip = true
    this.#endOnClose(stream)
    this.#start(read(stream, isPaced ? PACKET_COST_BYTES : 0))
  }

  #endOnClose(stream: MessageStream): void {
    stream.addEventListener('close', (event) => {
      // If the stream was closed without an error, data may still be unread. The reader of the stream reports the end.
      if (stream === this.#inbound && event.error === undefined) return
      this.end(
        event.error === undefined ? 'the peer closed the link' : describeStreamError(event.error),
      )
    })
  }

  #startIfBothStreamsOpen(): void {
    if (this.#state !== 'opening') return
    if (this.#outbound === undefined || this.#received === undefined) return
    this.#start(this.#received)
  }

  #start(received: ReturnType<typeof read>): void {
    this.#cancelWait()
    this.#state = 'up'
    this.#initAckTracking()
    this.#establishedAt = performance.now()
    this.#connectedAt = Date.now()
    this.#events.up()
    this.#receive(received).catch((error: unknown) => {
      this.end(describeStreamError(error), this.#isViolation(error))
    })
  }

  #initAckTracking(): void {
    const { pingAfterMs } = this.#tuning
    const flow = new FlowControl()
    const detector = new FailureDetector(pingAfterMs, {
      drainMs: () => {
        const frameBytes = Math.min(flow.sentBytes - flow.ackedBytes, SLOW_ACK_BYTES_MAX)
        return (frameBytes / SLOW_BYTES_PER_SECOND) * 1_000 + gossip.drainMs(SLOW_BYTES_PER_SECOND)
      },
      ping: () => this.#sendAck(flow, pingAfterMs),
      suspect: (isSuspect) => this.#events.suspect?.(isSuspect),
      dead: () => {
        this.#isDead = true
        this.connection.abort(new Error('no answer in time'))
      },
    })
    const gossip: GossipWindow = new GossipWindow(
      {
        ping: () => this.#sendAck(flow, pingAfterMs),
        isIdle: () => this.#queue.messageCount === 0,
        isQueued: () => this.#carriesGossip && this.#queue.controlBytes > QUEUED_GOSSIP_BYTES_MAX,
        dropped: (payloads) =>
          (this.#counters.gossipSkipped = (this.#counters.gossipSkipped ?? 0) + payloads),
        skipped: () => this.#events.gossipSkipped?.(),
      },
      this.#limits.waitingGossipBytesMax,
    )
    this.#acks = { flow, detector, gossip }
    this.#frameAt = performance.now()
    this.#arrivals.record(this.#frameAt)
    // Tells the peer how often to ping, and measures the idle round-trip time.
    const resumes = this.#resumption !== undefined
    this.#sendAck(flow, pingAfterMs, { codecs: this.#offeredCodecs, resumes })
  }

  async #receive(source: ReturnType<typeof read>): Promise<void> {
    const assembler = new FrameAssembler(
      PIECE_BYTES_MIN,
      this.#limits,
      this.#offeredCodecs,
      this.#resumption,
    )
    this.#assembler = assembler
    const rate = this.#limits.readBytesPerSecond
    await pipe(
      source,
      (bytes) => (rate === undefined ? splitFrames(bytes) : pacedFrames(bytes, rate, assembler)),
      async (frames) => {
        let inflatedAtYield = 0
        for await (const frame of frames) {
          if (this.#state === 'down') return
          this.#onFrame(frame, assembler)
          if (assembler.inflatedBytes < inflatedAtYield + ZLIB_BYTES_PER_TURN) continue
          inflatedAtYield = assembler.inflatedBytes
          await nextTurn()
        }
      },
    )
    this.end('the peer closed the link')
  }

  #onFrame(frame: Uint8ArrayList, assembler: FrameAssembler): void {
    this.recordPeerActivity()
    this.#frameAt = this.#arrivals.receivedAt
    const ack = this.#acks && decodeAck(frame)
    if (this.#acks !== undefined) this.#handleAcksForReceivedFrame(frame, ack, this.#acks)
    this.#offerKeptParts()
    if (ack !== undefined) return
    const message = assembler.push(frame)
    if (this.#state !== 'up') return
    if (message === undefined) return this.#reportProgress()
    this.#counters.messagesReceived++
    this.#counters.bytesReceived += message.bytes.byteLength
    this.#events.message(message.bytes)
  }

  #offerKeptParts(): void {
    if (this.#outbound?.writeStatus !== 'writable') return
    for (const body of this.#resumption?.takeNewOffers() ?? []) {
      this.#acks?.flow.recordSent(HEADER_BYTES + body.byteLength, performance.now())
      this.#outbound.send(encodeOffer(body))
    }
  }

  #handleAcksForReceivedFrame(
    frame: Uint8ArrayList,
    ack: Ack | undefined,
    { flow, detector, gossip }: Acks,
  ): void {
    if (flow.recordReceivedAndCheckAckDue(frame.byteLength) || (ack?.pingAfterMs ?? 0) > 0)
      this.#sendAck(flow, 0)
    if (ack === undefined) return
    if (ack.codecs?.includes('deflate') === true && this.#offeredCodecs.length > 0)
      this.#compressor ??= new Compressor(PIECE_BYTES, ack.codecs)
    if (ack.resumes === true && this.#resumption) this.#resumption.isSupported = true
    const hasAdvanced = ack.position > flow.ackedBytes
    if (!flow.onAck(ack.position, this.#frameAt)) {
      throw badFrame('an acknowledgement of more than was sent')
    }
    detector.setPeerPingInterval(ack.pingAfterMs)
    // A ping also acknowledges the last few bytes, which may have arrived before an outage. They show no progress.
    const isDue = ack.pingAfterMs === 0 || ack.position >= this.#provenPosition + ACK_EVERY_BYTES
    if (hasAdvanced && isDue) {
      this.#provenPosition = ack.position
      detector.onAck(ack.position, flow.lastAckDelayMs)
    }
    gossip.onAck(ack.position)
    for (const ping of this.#pings) if (ping.position <= ack.position) ping.settle(true)
    if (!hasAdvanced || this.#queue.messageCount === 0) return
    this.#reportProgress()
    this.#startWriting()
  }

  /** Sends an acknowledgement, which is also a ping unless `pingAfterMs` is 0. Returns the position after it. */
  #sendAck(
    flow: FlowControl,
    pingAfterMs: number,
    features?: Pick<Ack, 'codecs' | 'resumes'>,
  ): number {
    const stream = this.#outbound
    if (stream?.writeStatus !== 'writable') return flow.sentBytes
    const { bytes, size } = encodeAck({
      position: flow.takeAckPosition(),
      pingAfterMs,
      ...features,
    })
    flow.recordSent(size, performance.now())
    if (pingAfterMs > 0) this.#acks?.detector.onPingSent(flow.sentBytes)
    stream.send(bytes)
    if (stream.writeBufferLength > this.#limits.unreadBytesMax) this.end('the peer reads nothing')
    return flow.sentBytes
  }

  #reportProgress(): void {
    if (this.#state !== 'up' || this.#frameAt < this.#progressAt + PROGRESS_MS) return
    this.#progressAt = this.#frameAt
    this.#transferSince ??= this.#frameAt
    this.#events.progress?.()
  }

  /** The first piece of each message that has arrived in part, and the flows of the messages that are not sent yet. */
  inFlight(): { arriving: Uint8Array[]; leaving: number[] } {
    return {
      arriving: this.#assembler?.firstPieceOfEachMessage() ?? [],
      leaving: this.#queue.queuedFlowIds(),
    }
  }

  /** Call it about every second. */
  sampleProgress(): LinkProgress {
    const detector = this.#acks?.detector
    const { arriving, leaving } = this.inFlight()
    // Without resumption, a message that the end of its link interrupts is sent again from its beginning.
    if (arriving.length + leaving.length === 0 || this.#resumption?.isSupported === true)
      this.#transferSince = undefined
    const wastedMs = this.#transferSince === undefined ? 0 : this.#progressAt - this.#transferSince
    return {
      upAt: this.#establishedAt,
      receivedAt: this.#arrivals.receivedAt,
      fedAt: this.#arrivals.fedAt,
      roundTripMs: detector?.roundTripMs ?? 0,
      unansweredSince: detector?.unanswered?.since,
      patienceMs: (detector?.unanswered?.drainMs ?? 0) + wastedMs,
      isSpared: detector?.isPeerMetered ?? true,
    }
  }

  /** `sampleProgress` shows whether it is answered. */
  sendPing(): void {
    if (this.#state === 'up' && this.#acks) this.#sendAck(this.#acks.flow, this.#tuning.pingAfterMs)
  }

  /** Notes that something has arrived from the peer, on any stream. */
  recordPeerActivity(): void {
    this.#arrivals.record(performance.now())
    this.#acks?.detector.recordPeerActivity()
  }

  checkLiveness(stepMs: number): void {
    if (performance.now() - Math.max(this.#establishedAt, this.#progressAt) > UNCLAIMED_MS)
      this.#resumption?.dropOffered()
    this.#acks?.detector.pingOrDeclareDead(performance.now() - this.#frameAt, stepMs)
  }

  /** Checks the link soon, because gossip was published that the peer should have got. */
  pingAfterPublish(): void {
    this.#acks?.detector.pingAfterPublish()
  }

  /** Whether the peer acknowledges a ping in time. Unlike a frame in flight, that proves it alive now. */
  ping(withinMs: number): Promise<boolean> {
    const flow = this.#state === 'up' ? this.#acks?.flow : undefined
    if (flow === undefined) return Promise.resolve(false)
    return new Promise((resolve) => {
      const settle = (isAnswered: boolean): void => {
        cancel()
        this.#pings.delete(ping)
        resolve(isAnswered)
      }
      const cancel = setPauseAwareTimeout(withinMs, () => settle(false))
      const ping = { position: Infinity, settle }
      this.#pings.add(ping)
      ping.position = this.#sendAck(flow, this.#tuning.pingAfterMs)
    })
  }

  /** Whether a gossip payload may be sent now. If not, `GossipWindow` sends it later or drops it. A link without acknowledgements admits all. */
  maySendGossipNowElseQueue(payload: GossipPayload): boolean {
    return this.#state !== 'up' || this.#acks?.gossip.admitOrQueue(payload) !== false
  }

  /** Queues a message. False if there is no room or the link is not up. */
  send(lane: Lane, bytes: Uint8Array, flow?: number): boolean {
    if (this.#state !== 'up' || !this.#queue.push(lane, bytes, flow)) return false
    if (!this.#queuedThisTick) {
      this.#queuedThisTick = true
      queueMicrotask(() => (this.#queuedThisTick = false))
    }
    this.#startWriting()
    return true
  }

  #startWriting(): void {
    if (!this.#writing)
      this.#write().catch((error: unknown) => this.end(describeStreamError(error)))
  }

  async #write(): Promise<void> {
    const stream = this.#outbound
    if (stream === undefined) return
    const flow = this.#acks?.flow
    this.#writing = true
    while (this.#state !== 'down') {
      const now = performance.now()
      const allowance = this.#isClosingGracefully() ? undefined : flow?.sendAllowance(now)
      const chunk = this.#queue.takeFramesToSend(allowance, this.#compressor)
      if (chunk === undefined) break
      flow?.recordSent(chunk.frameBytes, now)
      // Gossip may saturate the link for long. The failure detector knows better whether the peer is there.
      await send(stream, chunk.bytes, Infinity)
      this.#counters.messagesSent += chunk.messages
      this.#counters.bytesSent += chunk.payloadBytes
      if (this.#carriesGossip && this.#state === 'up') this.#acks?.gossip.flushQueue()
      const deflated = this.#compressor?.processedBytes ?? 0
      if (deflated < this.#deflatedAtYield + ZLIB_BYTES_PER_TURN) continue
      this.#deflatedAtYield = deflated
      await nextTurn()
    }
    this.#writing = false
    // The peer closes its side when it has read everything.
    if (this.#isClosingGracefully()) await stream.close()
  }

  /** Ends a link that still has messages to send when the peer has read it, or after `withinMs`. Then calls `left`. */
  closeGracefully(reason: string, withinMs: number, left: () => void): void {
    this.#state = 'leaving'
    this.#left = left
    this.#cancelWait = setPauseAwareTimeout(withinMs, () => this.end(reason))
    this.#acks?.detector.stop()
    this.#acks?.gossip.stop()
    this.#startWriting()
    this.#events.down(reason, false)
  }

  #isClosingGracefully(): boolean {
    return this.#state === 'leaving'
  }

  /** Ends the link; later calls do nothing. */
  end(reason: string, violation = false): void {
    if (this.#state === 'down') return
    this.#cancelWait()
    this.#acks?.detector.stop()
    this.#acks?.gossip.stop()
    const wasLeaving = this.#isClosingGracefully()
    this.#state = 'down'
    for (const ping of this.#pings) ping.settle(false)
    this.#counters.messagesDropped += this.#queue.messageCount
    if (!violation) this.#assembler?.keepUnfinished()
    const error = new Error(reason)
    this.#outbound?.abort(error)
    this.#inbound?.abort(error)
    if (wasLeaving) this.#left()
    else this.#events.down(reason, violation)
  }

  /** Whether an error of the receiving side was caused by the peer, and not by the connection. */
  #isViolation(error: unknown): boolean {
    if (error instanceof HearsayError) return error.code === 'PROTOCOL_VIOLATION'
    if (!(error instanceof Error)) return false
    if (error.name === 'UnexpectedEOFError') return this.connection.status === 'open'
    return BAD_PREFIX_ERRORS.has(error.name)
  }
}

/** The errors of it-length-prefixed for a wrong or too large length. */
const BAD_PREFIX_ERRORS = new Set([
  'InvalidMessageLengthError',
  'InvalidDataLengthError',
  'InvalidDataLengthLengthError',
])

function describeStreamError(error: unknown): string {
  if (!(error instanceof Error)) return 'the stream closed'
  switch (error.name) {
    case 'StreamResetError':
      return 'the peer reset the link'
    case 'UnsupportedProtocolError':
      return `the peer does not speak ${LINK_PROTOCOL}`
    case 'UnexpectedEOFError':
      return 'the peer closed the link in the middle of a frame'
    case 'InvalidMessageLengthError':
    case 'InvalidDataLengthError':
    case 'InvalidDataLengthLengthError':
      return `the peer sent a frame of more than ${FRAME_BYTES_MAX} bytes`
    default:
      return error.message
  }
}
