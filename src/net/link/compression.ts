/**
 * Compression of the pieces of a message (`frames.ts`).
 *
 * A piece is one zstd frame, or one raw deflate stream whose dictionary is the 32 KiB of the same message before it. So no state spans
 * two messages, or two maps, and one call of zlib handles at most one piece: a few milliseconds, whatever the size of the message.
 */
import zlib from 'node:zlib'

export type Codec = 'deflate' | 'zstd'

export const CODECS: readonly Codec[] = ['deflate', 'zstd']

/** The window of deflate. */
const DICTIONARY_BYTES = 32 * 1024
/**
 * On JSON it saves 6 % more than level 3. zlib is most of the sender's CPU time in a pull, but the
 * receiver is the bottleneck, so a lower level does not make a first sync faster.
 */
const LEVEL = 6
/** Below the default, zlib makes shorter blocks. The binary lists at the end of a chunk then get their own Huffman codes: 2 % less. */
const MEM_LEVEL = 6
/** On JSON it compresses about as well as `LEVEL`, in a third of the time. */
const ZSTD_LEVEL = 3
/** A window of one piece. A receiver allocates no more. */
const ZSTD_WINDOW_LOG = 16
/** The small pieces of a slow link need the dictionary of deflate, and there time matters less. */
const ZSTD_PIECE_BYTES_MIN = 16 * 1024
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
  /** Absent if the piece is not compressed. */
  codec?: Codec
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
  return { bytes: message.subarray(offset, end), end }
}

/** The sending side of one link. Each flow backs off by itself, so a map of photos does not affect a map of text. */
export class Compressor {
  /** The input of zlib so far. */
  processedBytes = 0
  readonly #inflatedBytesMax: number
  readonly #hasZstd: boolean
  readonly #flows = new Map<number, CompressionStats>()

  /** The largest piece that the peer accepts, and the codecs that both ends have. */
  constructor(inflatedBytesMax: number, codecs: readonly Codec[]) {
    this.#hasZstd = codecs.includes('zstd')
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
    const codec = this.#hasZstd && input.byteLength >= ZSTD_PIECE_BYTES_MIN ? 'zstd' : 'deflate'
    const bytes = compress(codec, input, dictionary)
    this.processedBytes += input.byteLength
    const ratio = input.byteLength / bytes.byteLength
    if (ratio >= RATIO_MIN) {
      this.#flows.set(flow, { ratio, backoff: 0, skipBytes: 0 })
      return { bytes, end: offset + input.byteLength, codec }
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

function compress(codec: Codec, input: Uint8Array, dictionary: Uint8Array): Uint8Array {
  if (codec === 'deflate')
    return zlib.deflateRawSync(input, { level: LEVEL, memLevel: MEM_LEVEL, dictionary })
  const { ZSTD_c_compressionLevel: level, ZSTD_c_windowLog: windowLog } = zlib.constants
  const params = { [level]: ZSTD_LEVEL, [windowLog]: ZSTD_WINDOW_LOG }
  return zlib.zstdCompressSync(input, { params })
}

/** Inflates the piece that follows the preceding ones of its message. It stops as soon as the output is too long. */
export function inflateMessagePiece(
  codec: Codec,
  compressed: Uint8Array,
  precedingPieces: readonly Uint8Array[],
  maxOutputLength: number,
): Uint8Array | 'too-large' | 'malformed' {
  try {
    if (codec === 'zstd') {
      const params = { [zlib.constants.ZSTD_d_windowLogMax]: ZSTD_WINDOW_LOG }
      return zlib.zstdDecompressSync(compressed, { params, maxOutputLength })
    }
    const dictionary = dictionaryAfter(precedingPieces)
    return zlib.inflateRawSync(compressed, { dictionary, maxOutputLength })
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE'
      ? 'too-large'
      : 'malformed'
  }
}

function dictionaryAfter(pieces: readonly Uint8Array[]): Uint8Array {
  const tail: Uint8Array[] = []
  for (let at = pieces.length - 1, room = DICTIONARY_BYTES; at >= 0 && room > 0; at--) {
    tail.unshift(pieces[at]!.subarray(-room))
    room -= tail[0]!.byteLength
  }
  return Buffer.concat(tail)
}
