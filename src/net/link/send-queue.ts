/**
 * Messages that wait to be sent over one link, in two lanes with a common limit in bytes.
 *
 * Control messages are sent before bulk messages, piece by piece. Part of the queue is reserved for control messages, so
 * that a large pull never pushes out the small messages that steer it.
 *
 * A message belongs to a *flow*, such as the channel of one map. The flows of a lane take turns, message by message.
 *
 * A piece is compressed when it is taken, so the limit counts uncompressed bytes. Only bulk messages are compressed: control messages
 * must not wait for zlib, and a hub would compress one gossip payload again for each of its leaves.
 */
import { Uint8ArrayList } from 'uint8arraylist'
import { sliceUncompressedPiece } from './compression.ts'
import type { Compressor } from './compression.ts'
import {
  encodeFrame,
  encodeResumedFrame,
  FRAME_BYTES_MAX,
  HEADER_BYTES,
  PIECE_BYTES,
} from './frames.ts'
import type { Resumption } from './resumption.ts'
import { SEND_QUEUE_BYTES_MAX } from '../transport.ts'
import type { Lane } from '../transport.ts'

/**
 * Reserved for control messages, bytes: more than any burst of small messages. Two of the largest bulk messages still fit
 * in the rest.
 */
export const CONTROL_RESERVE_BYTES = 4 * 1024 * 1024
/** What a waiting message costs besides its bytes. This limits the number of very small messages. */
const OVERHEAD_BYTES = 128

/**
 * Small frames are sent together, up to this size in bytes, because each chunk costs a packet of the cipher and a system
 * call. Half a frame, so that a chunk never has more than one and a half.
 */
const CHUNK_BYTES = FRAME_BYTES_MAX / 2

/** One or more frames. */
export interface FrameChunk {
  bytes: Uint8ArrayList
  /** Payload bytes in it, before compression. */
  payloadBytes: number
  /** Its frames on the wire, without their length prefixes. */
  frameBytes: number
  /** Messages that are complete with it. */
  messages: number
}

export class SendQueue {
  readonly #lanes: Record<Lane, RoundRobinQueue> = {
    control: new RoundRobinQueue(),
    bulk: new RoundRobinQueue(),
  }
  readonly #backlogBytesMax: number
  readonly #resumption: Resumption | undefined

  /**
   * A lane holds `backlogBytesMax`, and one message of any size. That may be anywhere in it: the
   * end of a pull follows its largest value at once.
   */
  constructor(backlogBytesMax = Infinity, resumption?: Resumption) {
    this.#resumption = resumption
    this.#backlogBytesMax = backlogBytesMax
  }

  /** Bytes in the queue, with the extra cost; never above SEND_QUEUE_BYTES_MAX. */
  get bytes(): number {
    return this.#lanes.control.bytes + this.#lanes.bulk.bytes
  }

  get controlBytes(): number {
    return this.#lanes.control.bytes
  }

  /** Messages of which at least one piece has not been taken yet. */
  get messageCount(): number {
    return this.#lanes.control.length + this.#lanes.bulk.length
  }

  /** The flows that have a message here. */
  queuedFlowIds(): number[] {
    return [...this.#lanes.control.queuedFlowIds(), ...this.#lanes.bulk.queuedFlowIds()]
  }

  /** Takes a message, or refuses it if there is no room. Its bytes must not change until they are sent. */
  push(lane: Lane, bytes: Uint8Array, flow = 0): boolean {
    const cost = bytes.byteLength + OVERHEAD_BYTES
    const room = SEND_QUEUE_BYTES_MAX - (lane === 'bulk' ? CONTROL_RESERVE_BYTES : 0)
    const flows = this.#lanes[lane]
    const backlog = flows.bytes + cost - Math.max(flows.largest, cost)
    if (this.bytes + cost > room || backlog >= this.#backlogBytesMax) return false
    flows.push(flow, bytes)
    return true
  }

  /**
   * The next chunk to send. A message counts towards the limit until its last piece is taken. While the window is not open,
   * only control messages of one piece are taken.
   */
  takeFramesToSend(
    { isOpen = true, pieceBytes = PIECE_BYTES } = {},
    compressor?: Compressor,
  ): FrameChunk | undefined {
    const chunk: FrameChunk = {
      bytes: new Uint8ArrayList(),
      payloadBytes: 0,
      frameBytes: 0,
      messages: 0,
    }
    const maySendFrame = (): boolean =>
      isOpen
        ? this.messageCount > 0
        : (this.#lanes.control.nextMessage?.byteLength ?? Infinity) <= pieceBytes
    const hasRoom = (): boolean =>
      chunk.bytes.byteLength < Math.min(CHUNK_BYTES, pieceBytes) && chunk.payloadBytes < PIECE_BYTES
    while (hasRoom() && maySendFrame()) this.#appendNextFrameTo(chunk, pieceBytes, compressor)
    return chunk.frameBytes === 0 ? undefined : chunk
  }

  #appendNextFrameTo(
    chunk: FrameChunk,
    payloadBytesMax: number,
    compressor: Compressor | undefined,
  ): void {
    const lane: Lane = this.#lanes.control.length > 0 ? 'control' : 'bulk'
    const flows = this.#lanes[lane]
    const message = flows.nextMessage
    if (message === undefined) return
    const resumed = flows.offset === 0 ? this.#resumption?.shorten(message) : undefined
    if (resumed !== undefined) {
      chunk.bytes.append(encodeResumedFrame(lane, resumed.body))
      chunk.payloadBytes += resumed.body.byteLength
      chunk.frameBytes += HEADER_BYTES + resumed.body.byteLength
      flows.offset = resumed.end
      return
    }
    const { bytes, end, codec } =
      lane === 'bulk' && compressor !== undefined
        ? compressor.compressPiece(
            flows.flowIdOfNextMessage,
            message,
            flows.offset,
            payloadBytesMax,
          )
        : sliceUncompressedPiece(message, flows.offset, payloadBytesMax)
    const last = end === message.byteLength
    chunk.bytes.append(encodeFrame(lane, last, bytes, codec))
    chunk.payloadBytes += end - flows.offset
    chunk.frameBytes += HEADER_BYTES + bytes.byteLength
    if (last) {
      flows.removeNextMessage()
      chunk.messages++
    } else {
      flows.offset = end
    }
  }
}

/** The messages of one lane, in one queue per flow. The flows take turns. */
class RoundRobinQueue {
  /** The flow whose turn it is comes first. None is empty. */
  readonly #flows = new Map<number, Fifo>()
  length = 0
  bytes = 0
  /** The cost of the largest message; 0 from when that has left until the next one comes. */
  largest = 0
  /** How much of the first message has been taken. */
  offset = 0

  get nextMessage(): Uint8Array | undefined {
    return this.#flows.values().next().value?.first
  }

  get flowIdOfNextMessage(): number {
    return this.#flows.keys().next().value ?? 0
  }

  queuedFlowIds(): Iterable<number> {
    return this.#flows.keys()
  }

  push(flow: number, bytes: Uint8Array): void {
    const fifo = this.#flows.get(flow) ?? new Fifo()
    this.#flows.set(flow, fifo)
    fifo.push(bytes)
    this.length++
    const cost = bytes.byteLength + OVERHEAD_BYTES
    this.bytes += cost
    this.largest = Math.max(this.largest, cost)
  }

  removeNextMessage(): void {
    const [flow, fifo] = this.#flows.entries().next().value!
    this.length--
    const cost = fifo.first!.byteLength + OVERHEAD_BYTES
    this.bytes -= cost
    if (cost === this.largest) this.largest = 0
    this.offset = 0
    fifo.shift()
    this.#flows.delete(flow)
    if (fifo.length > 0) this.#flows.set(flow, fifo)
  }
}

/** A queue. Unlike that of an array, its `shift` is fast even if it is long. */
class Fifo {
  #items: Uint8Array[] = []
  #head = 0

  get length(): number {
    return this.#items.length - this.#head
  }

  get first(): Uint8Array | undefined {
    return this.#items[this.#head]
  }

  push(bytes: Uint8Array): void {
    if (this.#head > 64 && this.#head * 2 > this.#items.length) {
      this.#items = this.#items.slice(this.#head)
      this.#head = 0
    }
    this.#items.push(bytes)
  }

  shift(): void {
    this.#items[this.#head] = EMPTY
    this.#head++
    if (this.#head === this.#items.length) {
      this.#items = []
      this.#head = 0
    }
  }
}

const EMPTY = new Uint8Array(0)
