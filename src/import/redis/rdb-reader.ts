/**
 * The primitives of the RDB format: bytes, lengths, strings and the checksum. It reads a file in blocks. Every length is checked
 * against the size of the file before anything is allocated.
 */
import { readSync } from 'node:fs'

import { VALUE_BYTES_MAX } from '../../api/limits.ts'
import type { HearsayError } from '../../errors.ts'
import { badFileError } from '../file-key.ts'
import { decompressLzf, Malformed, numberToBuffer } from './rdb-encodings.ts'

/** An open file, as far as it was written when it was opened. */
export interface OpenFile {
  fd: number
  size: number
}

const BLOCK_BYTES = 64 * 1024

/** Largest listpack, ziplist or intset. With its default settings Redis writes none above 70 KiB. */
const PACKED_BYTES_MAX = 256 * 1024 * 1024

/** Stands for a string that is too large to import. Such a string is not read, and only this length is looked at. */
let oversized: Buffer | undefined

export class RdbReader {
  readonly #file: OpenFile
  readonly #crc: Crc64 | undefined
  #block: Buffer = Buffer.alloc(0)
  /** Position of the block in the file. */
  #start = 0
  #at = 0

  constructor(file: OpenFile, { checksum }: { checksum: boolean }) {
    this.#file = file
    this.#crc = checksum ? new Crc64() : undefined
  }

  get position(): number {
    return this.#start + this.#at
  }

  corruptionError(reason: string, at = this.position): HearsayError {
    return badFileError(`the snapshot is damaged at byte ${at}: ${reason}`)
  }

  readByte(): number {
    if (this.#at >= this.#block.length) this.#fillBuffer(1)
    return this.#block[this.#at++]!
  }

  /** The result stays valid: a block is never reused. */
  readBytes(count: number): Buffer {
    if (this.#at + count > this.#block.length) this.#fillBuffer(count)
    return this.#block.subarray(this.#at, (this.#at += count))
  }

  skip(count: number): void {
    this.#requireBytes(count)
    for (let left = count; left > 0; left -= BLOCK_BYTES)
      this.readBytes(Math.min(left, BLOCK_BYTES))
  }

  /** Reads a length. It is not exact above 2^53. Only identifiers that import skips are so large. */
  readLength(first = this.readByte()): number {
    if (first < 0x40) return first
    if (first < 0x80) return ((first & 0x3f) << 8) | this.readByte()
    if (first === 0x80) return this.readBytes(4).readUInt32BE()
    if (first === 0x81) return Number(this.readBytes(8).readBigUInt64BE())
    throw this.corruptionError('a length is invalid', this.position - 1)
  }

  /** The number of elements that follow. Each takes at least one byte. */
  readCount(): number {
    const count = this.readLength()
    this.#requireBytes(count)
    return count
  }

  readString(): Buffer {
    return (
      this.#readStringUpTo(VALUE_BYTES_MAX) ?? (oversized ??= Buffer.alloc(VALUE_BYTES_MAX + 1))
    )
  }

  skipString(): void {
    this.#readStringUpTo(0)
  }

  /** Reads a string that holds many elements. */
  readPackedCollection(decode: (bytes: Buffer) => Buffer[]): Buffer[] {
    const at = this.position
    const bytes = this.#readStringUpTo(PACKED_BYTES_MAX)
    if (bytes === undefined) {
      throw badFileError(
        `the value at byte ${at} is packed into more than ${PACKED_BYTES_MAX} bytes`,
      )
    }
    return this.#decodeOrThrow(at, () => decode(bytes))
  }

  /** Reads the checksum that ends the snapshot. Zero means that the server had `rdbchecksum no`. */
  verifyChecksum(): void {
    const at = this.position
    this.#fillBuffer(8)
    const computed = this.#crc?.value
    const stored = this.readBytes(8).readBigUInt64LE()
    if (computed === undefined || stored === 0n || stored === computed) return
    throw badFileError(`the snapshot is damaged before byte ${at}: its checksum does not match`)
  }

  /** Skips a string of more than `bytesMax` bytes, and returns undefined. */
  #readStringUpTo(bytesMax: number): Buffer | undefined {
    const at = this.position
    const first = this.readByte()
    if (first === 0xc0) return numberToBuffer(this.readBytes(1).readInt8())
    if (first === 0xc1) return numberToBuffer(this.readBytes(2).readInt16LE())
    if (first === 0xc2) return numberToBuffer(this.readBytes(4).readInt32LE())
    const isCompressed = first === 0xc3
    const stored = this.readLength(isCompressed ? this.readByte() : first)
    const length = isCompressed ? this.readLength() : stored
    if (length > bytesMax || stored > bytesMax) {
      this.skip(stored)
      return undefined
    }
    const bytes = this.readBytes(stored)
    return isCompressed ? this.#decodeOrThrow(at, () => decompressLzf(bytes, length)) : bytes
  }

  #decodeOrThrow<T>(at: number, decode: () => T): T {
    try {
      return decode()
    } catch (error) {
      throw error instanceof Malformed ? this.corruptionError(error.message, at) : error
    }
  }

  #requireBytes(count: number): void {
    if (this.position + count > this.#file.size) throw this.#truncatedError()
  }

  #truncatedError(): HearsayError {
    return badFileError(
      `the snapshot is incomplete or damaged at byte ${this.position}: what begins there does not fit into its ${this.#file.size} bytes`,
    )
  }

  /** Begins a block of at least `count` bytes. The checksum covers all bytes before it. */
  #fillBuffer(count: number): void {
    this.#requireBytes(count)
    const { fd, size } = this.#file
    const start = this.position
    this.#crc?.add(this.#block.subarray(0, this.#at))
    const block = Buffer.allocUnsafe(Math.min(Math.max(count, BLOCK_BYTES), size - start))
    for (let filled = 0; filled < block.length;) {
      const read = readSync(fd, block, filled, block.length - filled, start + filled)
      if (read === 0) throw this.#truncatedError()
      filled += read
    }
    this.#block = block
    this.#start = start
    this.#at = 0
  }
}

/** CRC-64/Jones, reflected. It works on two halves, because bigints are too slow for each byte of a file. */
class Crc64 {
  static readonly #POLYNOMIAL = 0x95ac9329ac4bc9b5n
  readonly #lows = new Int32Array(256)
  readonly #highs = new Int32Array(256)
  #low = 0
  #high = 0

  constructor() {
    for (let byte = 0; byte < 256; byte++) {
      let crc = BigInt(byte)
      for (let bit = 0; bit < 8; bit++) crc = (crc >> 1n) ^ ((crc & 1n) * Crc64.#POLYNOMIAL)
      this.#lows[byte] = Number(BigInt.asIntN(32, crc))
      this.#highs[byte] = Number(crc >> 32n)
    }
  }

  get value(): bigint {
    return (BigInt(this.#high >>> 0) << 32n) | BigInt(this.#low >>> 0)
  }

  add(bytes: Uint8Array): void {
    const [lows, highs] = [this.#lows, this.#highs]
    let low = this.#low
    let high = this.#high
    for (let at = 0; at < bytes.length; at++) {
      const index = (low ^ bytes[at]!) & 0xff
      low = ((low >>> 8) | (high << 24)) ^ lows[index]!
      high = (high >>> 8) ^ highs[index]!
    }
    this.#low = low
    this.#high = high
  }
}
