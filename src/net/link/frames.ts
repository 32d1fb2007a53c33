/**
 * The framing of a link: how messages travel on one byte stream.
 *
 * A message is split into pieces. Each piece is one frame with a varint as length prefix:
 *
 *     varint length of what follows | header, 1 byte | piece
 *
 * Header: bit 0 is the lane (0 control, 1 bulk), bit 1 marks the last piece of a message, all other bits are zero. Every piece
 * except the last has exactly PIECE_BYTES. The last piece is empty only if the whole message is empty. So each message has one
 * encoding, and a receiver keeps at most one unfinished message per lane, of at most MESSAGE_BYTES_MAX. Frames of the two lanes
 * may alternate, so a control message can overtake a bulk message.
 *
 * With flow control (`link.ts`) a piece may be shorter, down to PIECE_BYTES_MIN, and there is one more frame:
 *
 *     varint length of what follows | 4 | varint position | varint pingAfterMs | features, 1 byte, optional
 *
 * It acknowledges everything up to the position (`flow-control.ts`). Unless `pingAfterMs` is 0 it is also a ping, which is
 * acknowledged at once. Only the first acknowledgement of a link has features.
 *
 * Feature bit 0 says that the sender accepts deflated pieces (`compression.ts`), which bit 3 of a header then marks. Feature bit 1
 * and header bit 4 do the same for zstd. All limits of pieces and messages apply to the inflated size.
 *
 * Feature bit 2 says that the sender resumes interrupted messages (`resumption.ts`). The header 32 then marks the offer of a part,
 * and the header 64, with the bit of the lane, the first frame of a message that continues one.
 *
 * A frame that breaks these rules is a PROTOCOL_VIOLATION. After it nobody can tell where the next frame begins, so the link
 * ends.
 */
import { decode, encode } from 'it-length-prefixed'
import * as varint from 'uint8-varint'
import { Uint8ArrayList } from 'uint8arraylist'
import { protocolViolationError } from '../../errors.ts'
import { MESSAGE_BYTES_MAX } from '../transport.ts'
import type { Lane } from '../transport.ts'
import { CODECS, inflateMessagePiece } from './compression.ts'
import type { Codec } from './compression.ts'
import type { Resumption } from './resumption.ts'

/**
 * Largest frame without its length prefix, bytes. Small enough that a control message waits only some milliseconds behind a
 * frame that is being sent. Large enough that the header and the tags of the cipher cost almost nothing.
 */
export const FRAME_BYTES_MAX = 64 * 1024
export const HEADER_BYTES = 1
export const PIECE_BYTES = FRAME_BYTES_MAX - HEADER_BYTES
/** Bounds the number of pieces that a receiver keeps. */
export const PIECE_BYTES_MIN = 1024
/** Length of the longest varint for a length up to FRAME_BYTES_MAX, bytes. */
const PREFIX_BYTES_MAX = 3

const BULK_BIT = 1
const LAST_BIT = 2
const ACK_HEADER = 4
const OFFER_HEADER = 32
const RESUMED_BIT = 64
const RESUMPTION_FEATURE = 4
const HEADER_BITS: Record<Codec, number> = { deflate: 8, zstd: 16 }
const FEATURE_BITS: Record<Codec, number> = { deflate: 1, zstd: 2 }

type Bytes = Uint8Array | Uint8ArrayList

export interface Message {
  lane: Lane
  bytes: Uint8Array
}

/** One frame with its length prefix. The piece is not copied. */
export function encodeFrame(
  lane: Lane,
  last: boolean,
  piece: Uint8Array,
  codec?: Codec,
): Uint8ArrayList {
  const header =
    (lane === 'bulk' ? BULK_BIT : 0) | (last ? LAST_BIT : 0) | (codec ? HEADER_BITS[codec] : 0)
  return frameOf(header, piece)
}

function frameOf(header: number, body: Uint8Array): Uint8ArrayList {
  const frame = new Uint8ArrayList(Uint8Array.of(header), body)
  return encode.single(frame, { maxDataLength: FRAME_BYTES_MAX })
}

export const encodeResumedFrame = (lane: Lane, body: Uint8Array): Uint8ArrayList =>
  frameOf(RESUMED_BIT | (lane === 'bulk' ? BULK_BIT : 0), body)
export const encodeOffer = (body: Uint8Array): Uint8ArrayList => frameOf(OFFER_HEADER, body)

export interface Ack {
  position: number
  pingAfterMs: number
  /** What the sender can decompress from now on. */
  codecs?: readonly Codec[]
  resumes?: boolean
}

/** The frame with its length prefix, and its length without. */
export function encodeAck({ position, pingAfterMs, codecs = [], resumes = false }: Ack): {
  bytes: Uint8ArrayList
  size: number
} {
  const parts = [Uint8Array.of(ACK_HEADER), varint.encode(position), varint.encode(pingAfterMs)]
  const features = codecs.reduce(
    (bits, codec) => bits | FEATURE_BITS[codec],
    resumes ? RESUMPTION_FEATURE : 0,
  )
  if (features !== 0) parts.push(Uint8Array.of(features))
  const frame = new Uint8ArrayList(...parts)
  return { bytes: encode.single(frame), size: frame.byteLength }
}

/** Undefined for a piece of a message. */
export function decodeAck(frame: Uint8ArrayList): Ack | undefined {
  if (frame.byteLength === 0 || frame.get(0) !== ACK_HEADER) return undefined
  try {
    const position = varint.decode(frame, HEADER_BYTES)
    const pingAt = HEADER_BYTES + varint.encodingLength(position)
    const pingAfterMs = varint.decode(frame, pingAt)
    const featuresAt = pingAt + varint.encodingLength(pingAfterMs)
    const features = featuresAt < frame.byteLength ? frame.get(featuresAt) : 0
    const codecs = CODECS.filter((codec) => (features & FEATURE_BITS[codec]) !== 0)
    const resumes = (features & RESUMPTION_FEATURE) !== 0
    return { position, pingAfterMs, codecs, ...(resumes && { resumes }) }
  } catch {
    throw protocolViolationError('a malformed acknowledgement')
  }
}

const DECODE_LIMITS = { maxDataLength: FRAME_BYTES_MAX, maxLengthLength: PREFIX_BYTES_MAX }

/** Splits bytes at the length prefixes. Throws the errors of `it-length-prefixed` if a prefix is wrong or the end is missing. */
export function splitFrames(source: AsyncIterable<Bytes>): AsyncIterable<Uint8ArrayList>
export function splitFrames(source: Iterable<Bytes>): Iterable<Uint8ArrayList>
export function splitFrames(
  source: AsyncIterable<Bytes> | Iterable<Bytes>,
): AsyncIterable<Uint8ArrayList> | Iterable<Uint8ArrayList> {
  return decode(source, DECODE_LIMITS)
}

/** Joins the pieces of one direction of a link. */
export class FrameAssembler {
  /** The output of zlib so far. */
  inflatedBytes = 0
  readonly #unfinished: Record<Lane, { pieces: Uint8Array[]; size: number }> = {
    control: { pieces: [], size: 0 },
    bulk: { pieces: [], size: 0 },
  }

  readonly #pieceBytesMin: number
  readonly #limits: { messageBytesMax: number }
  readonly #codecs: readonly Codec[]
  readonly #resumption: Resumption | undefined

  constructor(
    pieceBytesMin = PIECE_BYTES,
    limits = { messageBytesMax: MESSAGE_BYTES_MAX },
    codecs: readonly Codec[] = [],
    resumption?: Resumption,
  ) {
    this.#resumption = resumption
    this.#codecs = codecs
    this.#pieceBytesMin = pieceBytesMin
    this.#limits = limits
  }

  /** The first piece of each unfinished message. */
  firstPieceOfEachMessage(): Uint8Array[] {
    return Object.values(this.#unfinished).flatMap(({ pieces }) => pieces.slice(0, 1))
  }

  /** Call it when the link has ended. */
  keepUnfinished(): void {
    for (const { pieces } of Object.values(this.#unfinished))
      this.#resumption?.keep(pieces.splice(0))
  }

  /** Takes one frame, and returns the message that it completes. The message shares no memory with the frame. */
  push(frame: Bytes): Message | undefined {
    if (frame.byteLength < HEADER_BYTES) throw protocolViolationError('an empty frame')
    const bytes = frame.subarray()
    const header = bytes[0] ?? 0
    const lane: Lane = (header & BULK_BIT) === 0 ? 'control' : 'bulk'
    const body = bytes.subarray(HEADER_BYTES)
    const isOffer = header === OFFER_HEADER
    if (
      this.#resumption?.isSupported === true &&
      (isOffer || (header & ~BULK_BIT) === RESUMED_BIT)
    ) {
      if (isOffer) this.#resumption.onOffer(body)
      else this.#resume(lane, body)
      return undefined
    }
    const codecBits = header & ~(BULK_BIT | LAST_BIT)
    const codec = this.#codecs.find((one) => HEADER_BITS[one] === codecBits)
    if (codecBits !== 0 && codec === undefined)
      throw protocolViolationError(`unknown frame header ${header}`)
    const unfinished = this.#unfinished[lane]
    const piece = codec === undefined ? body : this.#inflate(codec, body, unfinished.pieces)
    if ((header & LAST_BIT) === 0) {
      if (piece.byteLength < this.#pieceBytesMin || piece.byteLength > PIECE_BYTES) {
        throw protocolViolationError(
          `a piece of ${piece.byteLength} bytes that is not its message's last`,
        )
      }
    } else if (piece.byteLength === 0 && unfinished.size > 0) {
      throw protocolViolationError('an empty last piece')
    }
    const { messageBytesMax } = this.#limits
    if (unfinished.size + piece.byteLength > messageBytesMax) {
      throw protocolViolationError(`a message of more than ${messageBytesMax} bytes`)
    }
    // A small piece that waits must not keep a large packet in memory.
    const isCopied = (header & LAST_BIT) === 0 && piece.buffer.byteLength > 4 * piece.byteLength
    unfinished.pieces.push(isCopied ? new Uint8Array(piece) : piece)
    unfinished.size += piece.byteLength
    return (header & LAST_BIT) === 0 ? undefined : this.#assembleMessage(lane)
  }

  /** The next piece checks the size of the message. */
  #resume(lane: Lane, body: Uint8Array): void {
    if (this.#unfinished[lane].size > 0)
      throw protocolViolationError('a message that resumes within another')
    const pieces = this.#resumption!.expand(body)
    const size = pieces.reduce((sum, piece) => sum + piece.byteLength, 0)
    this.#unfinished[lane] = { pieces, size }
  }

  #inflate(codec: Codec, compressed: Uint8Array, earlier: readonly Uint8Array[]): Uint8Array {
    const piece = inflateMessagePiece(codec, compressed, earlier, PIECE_BYTES)
    if (piece === 'malformed') throw protocolViolationError('a piece that cannot be inflated')
    if (piece === 'too-large')
      throw protocolViolationError(`a piece that inflates to more than ${PIECE_BYTES} bytes`)
    this.inflatedBytes += piece.byteLength
    return piece
  }

  #assembleMessage(lane: Lane): Message {
    const { pieces, size } = this.#unfinished[lane]
    const bytes = new Uint8Array(size)
    let offset = 0
    for (const piece of pieces) {
      bytes.set(piece, offset)
      offset += piece.byteLength
    }
    this.#unfinished[lane] = { pieces: [], size: 0 }
    return { lane, bytes }
  }
}
