/**
 * Compression of the pieces of a message (`frames.ts`).
 *
 * Each piece is one raw deflate stream. Its dictionary is the 32 KiB of the same message before it. So no state spans two messages,
 * or two maps, and one call of zlib handles at most one piece: a few milliseconds, whatever the size of the message.
 */
import { deflateRawSync, inflateRawSync } from 'node:zlib'

/** The window of deflate. */
const DICTIONARY_BYTES = 32 * 1024
/**
 * On JSON it saves 6 % more than level 3. zlib is most of the sender's CPU time in a pull, but the
 * receiver is the bottleneck, so a lower level does not make a first sync faster.
 */
const LEVEL = 6
/** Below the default, zlib makes shorter blocks. The binary lists at the end of a chunk then get their own Huffman codes: 2 % less. */
const MEM_LEVEL = 6
/** A smaller message fits in one packet anyway. */
const MESSAGE_BYTES_MIN = 1024
/** A piece that compresses less is sent as it is. */
const RATIO_MIN = 8 / 7
/** Bounds a frame whose contents compress worse than those before it: to a window of `flow-control.ts`. */
const STRETCH_MAX = 4
/** Of random data, one piece in so many more is still tried. */
const BACKOFF_MAX = 16
/** The numbers of flows are never reused, so their history is cleared at this size. */
const FLOWS_MAX = 4096

export interface MessagePiece {
  /** As on the wire. */
  bytes: Uint8Array
  /** The offset in the message at which the next piece begins. */
  end: number
  isDeflated: boolean
}

/** How the latest pieces of a flow compressed. */
interface CompressionStats {
  ratio: number
  /** Doubles with each piece in a row that did not compress. */
  backoff: number
  /** Bytes to send before the next attempt. */
  skipBytes: number
}

export function sliceUncompressedPiece(
  message: Uint8Array,
  offset: number,
  pieceBytes: number,
): MessagePiece {
  const end = Math.min(offset + pieceBytes, message.byteLength)
  return { bytes: message.subarray(offset, end), end, isDeflated: false }
}

/** The sending side of one link. Each flow backs off by itself, so a map of photos does not affect a map of text. */
export class Compressor {
  /** The input of zlib so far. */
  processedBytes = 0
  readonly #inflatedBytesMax: number
  readonly #flows = new Map<number, CompressionStats>()

  /** @param inflatedBytesMax the largest piece that the peer accepts */
  constructor(inflatedBytesMax: number) {
    this.#inflatedBytesMax = inflatedBytesMax
  }

  /** The piece that begins at `offset`. It has about `pieceBytes` on the wire. */
  compressPiece(
    flow: number,
    message: Uint8Array,
    offset: number,
    pieceBytes: number,
  ): MessagePiece {
    const plain = sliceUncompressedPiece(message, offset, pieceBytes)
    if (message.byteLength < MESSAGE_BYTES_MIN) return plain
    const history = this.#recentStatsOf(flow)
    if (history.skipBytes > 0) {
      history.skipBytes -= plain.bytes.byteLength
      return plain
    }
    const stretched = Math.floor(pieceBytes * Math.min(history.ratio, STRETCH_MAX))
    const input = message.subarray(offset, offset + Math.min(stretched, this.#inflatedBytesMax))
    const dictionary = message.subarray(Math.max(offset - DICTIONARY_BYTES, 0), offset)
    const bytes = deflateRawSync(input, { level: LEVEL, memLevel: MEM_LEVEL, dictionary })
    this.processedBytes += input.byteLength
    const ratio = input.byteLength / bytes.byteLength
    if (ratio >= RATIO_MIN) {
      this.#flows.set(flow, { ratio, backoff: 0, skipBytes: 0 })
      return { bytes, end: offset + input.byteLength, isDeflated: true }
    }
    const backoff = Math.min(2 * history.backoff || 1, BACKOFF_MAX)
    this.#flows.set(flow, { ratio: 1, backoff, skipBytes: backoff * plain.bytes.byteLength })
    return plain
  }

  #recentStatsOf(flowId: number): CompressionStats {
    if (this.#flows.size > FLOWS_MAX) this.#flows.clear()
    return this.#flows.get(flowId) ?? { ratio: 1, backoff: 0, skipBytes: 0 }
  }
}

/** Inflates the piece that follows the `earlier` ones of its message. It stops as soon as the output exceeds `bytesMax`. */
export function inflateMessagePiece(
  deflated: Uint8Array,
  precedingPieces: readonly Uint8Array[],
  bytesMax: number,
): Uint8Array | 'too-large' | 'malformed' {
  const tail: Uint8Array[] = []
  for (let at = precedingPieces.length - 1, room = DICTIONARY_BYTES; at >= 0 && room > 0; at--) {
    tail.unshift(precedingPieces[at]!.subarray(-room))
    room -= tail[0]!.byteLength
  }
  try {
    return inflateRawSync(deflated, { dictionary: Buffer.concat(tail), maxOutputLength: bytesMax })
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE'
      ? 'too-large'
      : 'malformed'
  }
}
