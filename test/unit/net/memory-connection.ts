/** A connection with real yamux streams but without a socket. The test plays the peer. */
import { StreamMessageEvent } from '@libp2p/interface'
import type {
  Connection,
  MessageStream,
  Stream,
  StreamMuxer,
  StreamMuxerFactory,
} from '@libp2p/interface'
import { yamux } from '@libp2p/yamux'
import type { Uint8ArrayList } from 'uint8arraylist'
import { decodeAck, FrameAssembler, splitFrames } from '../../../src/net/link/frames.ts'
import { PING_PROTOCOL } from '../../../src/net/failure-detection/keep-alive.ts'
import { handshakeParametersOf } from '../../../src/net/admission/admission.ts'

const nothing = (): void => undefined
/** A logger of libp2p that says nothing. */
export const QUIET: object = Object.assign(() => undefined, {
  trace: nothing,
  error: nothing,
  newScope: () => QUIET,
})

/** One end of the socket below a muxer. */
class Wire extends EventTarget {
  readonly log = QUIET
  status = 'open'
  direction = 'outbound'
  other: EventTarget | undefined
  packets = 0
  /** Without it, bytes arrive at once. At a rate of 0 they never do. */
  line: { bytesPerSecond: number; delayMs: number } | undefined
  #freeAt = 0

  send(data: Uint8Array | Uint8ArrayList): boolean {
    if (this.status !== 'open') throw new Error('the socket is closed')
    this.packets++
    const event = new StreamMessageEvent(data.subarray())
    const arrive = (): void => void this.other?.dispatchEvent(event)
    if (this.line === undefined) queueMicrotask(arrive)
    else if (this.line.bytesPerSecond > 0) {
      const now = performance.now()
      this.#freeAt =
        Math.max(this.#freeAt, now) + (data.byteLength / this.line.bytesPerSecond) * 1000
      setTimeout(arrive, Math.ceil(this.#freeAt - now) + this.line.delayMs)
    }
    return true
  }

  abort(): void {}
}

/** The two ends of a stream: `near` is for the code under test. */
export interface Ends {
  near: Stream
  far: Stream
  /** What has arrived at the far end. */
  arrived: Uint8Array[]
}

/** The admission secret with which each `MemoryConnection` was made. */
export const MEMORY_SECRET = new Uint8Array(32).fill(99)

export class MemoryConnection extends EventTarget {
  readonly remotePeer: string
  remoteAddr = '/ip4/10.0.0.2/tcp/4001'
  encryption = handshakeParametersOf(MEMORY_SECRET).protocol
  status = 'open'
  /** `open`, `closed`, or the reason why it was aborted. */
  fate = 'open'
  answersPings = true
  /** Whether the peer speaks only the oldest of the protocols that it is offered. */
  isReleased = true
  /** `newStream` waits for this, and fails with it. */
  negotiate: (protocol: string) => Promise<unknown> = () => Promise.resolve()
  readonly wire = new Wire()
  readonly #opened: Ends[] = []
  readonly #near: StreamMuxer
  readonly #far: StreamMuxer

  constructor(peer = 'b', muxers: StreamMuxerFactory = yamux({ enableKeepAlive: false })()) {
    super()
    this.remotePeer = peer
    this.wire.other = Object.assign(new Wire(), { direction: 'inbound', other: this.wire })
    this.#near = muxers.createStreamMuxer(this.wire as unknown as MessageStream)
    this.#far = muxers.createStreamMuxer(this.wire.other as MessageStream)
  }

  /** In both directions. */
  throttle(bytesPerSecond: number, delayMs: number): void {
    for (const wire of [this.wire, this.wire.other as Wire]) wire.line = { bytesPerSecond, delayMs }
  }

  get connection(): Connection {
    return this as unknown as Connection
  }

  get streams(): Stream[] {
    return this.#near.streams
  }

  /** The streams that the code under test has opened. */
  opened(protocol: string): Ends[] {
    return this.#opened.filter(({ near }) => near.protocol === protocol)
  }

  async newStream(
    offered: string | string[],
    { signal }: { signal?: AbortSignal } = {},
  ): Promise<Stream> {
    const protocol = [offered].flat().at(this.isReleased ? -1 : 0)!
    await new Promise((resolve, reject) => {
      signal?.addEventListener('abort', () => reject(signal.reason as Error))
      this.negotiate(protocol).then(resolve, reject)
    })
    const [near, far] = await openStream(this.#near, this.#far)
    this.#opened.push(endsOf(protocol, near, far))
    if (protocol === PING_PROTOCOL && this.answersPings) {
      far.addEventListener('message', ({ data }) => far.send(data))
    }
    return near
  }

  async peerOpens(protocol = '/test/1'): Promise<Ends> {
    const [far, near] = await openStream(this.#far, this.#near)
    return endsOf(protocol, near, far)
  }

  /** As in libp2p, the streams end first, and `close` is dispatched before this returns. */
  abort(error: Error): void {
    this.#near.abort(error)
    this.#end('aborted', error.message)
  }

  close(): Promise<void> {
    this.#end('closed', 'closed')
    return Promise.resolve()
  }

  #end(status: string, fate: string): void {
    if (this.status !== 'open') return
    this.status = status
    this.fate = fate
    this.wire.dispatchEvent(new Event('close'))
    this.dispatchEvent(new Event('close'))
  }
}

async function openStream(from: StreamMuxer, to: StreamMuxer): Promise<[Stream, Stream]> {
  const arrived: Stream[] = []
  const note = ({ detail }: CustomEvent<Stream>): number => arrived.push(detail)
  to.addEventListener('stream', note)
  const stream = await from.createStream()
  await new Promise((resolve) => process.nextTick(resolve))
  to.removeEventListener('stream', note)
  const other = arrived.find(({ id }) => id === stream.id)
  if (other === undefined) throw new Error('the stream did not open')
  return [stream, other]
}

function endsOf(protocol: string, near: Stream, far: Stream): Ends {
  const arrived: Uint8Array[] = []
  near.protocol = far.protocol = protocol
  far.addEventListener('message', ({ data }) => arrived.push(data.subarray()))
  return { near, far, arrived }
}

/** The messages that the peer has received on the stream of a link. */
export function messagesOn({ arrived }: Ends): Buffer[] {
  const assembler = new FrameAssembler()
  const frames = [...splitFrames(arrived)].filter((frame) => decodeAck(frame) === undefined)
  const messages = frames.flatMap((frame) => assembler.push(frame) ?? [])
  return messages.map(({ bytes }) => Buffer.from(bytes))
}
