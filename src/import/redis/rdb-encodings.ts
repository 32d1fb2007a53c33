/** The compact encodings inside the strings of an RDB file: LZF, listpack, ziplist and intset. Integers become their digits. */

export class Malformed extends Error {}

/** Three bytes of LZF stand for at most 264. */
const LZF_RATIO_MAX = 88

export function decompressLzf(packed: Buffer, length: number): Buffer {
  const invalid = (): Malformed => new Malformed('a compressed string is invalid')
  if (length > packed.length * LZF_RATIO_MAX) throw invalid()
  const out = Buffer.allocUnsafe(length)
  let from = 0
  let to = 0
  while (from < packed.length) {
    const control = packed[from++]!
    if (control < 32) {
      const end = from + control + 1
      if (end > packed.length || to + control + 1 > length) throw invalid()
      while (from < end) out[to++] = packed[from++]!
      continue
    }
    const isLong = control >> 5 === 7
    if (from + (isLong ? 2 : 1) > packed.length) throw invalid()
    const end = to + 2 + (control >> 5) + (isLong ? packed[from++]! : 0)
    const distance = ((control & 0x1f) << 8) + packed[from++]! + 1
    if (distance > to || end > length) throw invalid()
    // Byte by byte, because the copy may overlap its source.
    for (; to < end; to++) out[to] = out[to - distance]!
  }
  if (to !== length) throw invalid()
  return out
}

class Cursor {
  readonly #bytes: Buffer
  readonly #what: string
  at = 0

  constructor(bytes: Buffer, what: string) {
    this.#bytes = bytes
    this.#what = what
  }

  requireWellFormed(isValid: boolean): void {
    if (!isValid) throw new Malformed(`${this.#what} is invalid`)
  }

  readBytes(count: number): Buffer {
    this.requireWellFormed(this.at + count <= this.#bytes.length)
    return this.#bytes.subarray(this.at, (this.at += count))
  }

  readByte(): number {
    this.requireWellFormed(this.at < this.#bytes.length)
    return this.#bytes[this.at++]!
  }

  /** A signed little-endian integer. */
  readIntegerAsDecimalText(width: number): Buffer {
    const bytes = this.readBytes(width)
    return numberToBuffer(width === 8 ? bytes.readBigInt64LE() : bytes.readIntLE(0, width))
  }
}

const END = 0xff
/** The count in a header if there are too many elements for that field. */
const UNCOUNTED = 0xffff

export function decodeListpack(bytes: Buffer): Buffer[] {
  const cursor = new Cursor(bytes, 'a listpack')
  const header = cursor.readBytes(6)
  const elements: Buffer[] = []
  for (let first = cursor.readByte(); first !== END; first = cursor.readByte()) {
    const start = cursor.at - 1
    elements.push(readListpackElement(cursor, first))
    skipBackLength(cursor, cursor.at - start)
  }
  cursor.requireWellFormed(header.readUInt32LE(0) === bytes.length && cursor.at === bytes.length)
  cursor.requireWellFormed([UNCOUNTED, elements.length].includes(header.readUInt16LE(4)))
  return elements
}

const LISTPACK_WIDTHS: Readonly<Record<number, number>> = { 0xf1: 2, 0xf2: 3, 0xf3: 4, 0xf4: 8 }

function readListpackElement(cursor: Cursor, first: number): Buffer {
  if (first < 0x80) return numberToBuffer(first)
  if (first < 0xc0) return cursor.readBytes(first & 0x3f)
  // A signed integer of 13 bits.
  if (first < 0xe0) return numberToBuffer((((first << 8) | cursor.readByte()) << 19) >> 19)
  if (first < 0xf0) return cursor.readBytes(((first & 0x0f) << 8) | cursor.readByte())
  if (first === 0xf0) return cursor.readBytes(cursor.readBytes(4).readUInt32LE())
  const width = LISTPACK_WIDTHS[first]
  cursor.requireWellFormed(width !== undefined)
  return cursor.readIntegerAsDecimalText(width!)
}

/**
 * Each element ends with its own length, seven bits a byte. Older servers write a leading zero
 * byte if all these bits are ones, as in 16,383.
 */
function skipBackLength(cursor: Cursor, length: number): void {
  const bytes = Math.ceil((32 - Math.clz32(length)) / 7)
  const isPadded = cursor.readByte() === 0 && length === 2 ** (7 * bytes) - 1
  cursor.readBytes(isPadded ? bytes : bytes - 1)
}

export function decodeZiplist(bytes: Buffer): Buffer[] {
  const cursor = new Cursor(bytes, 'a ziplist')
  const header = cursor.readBytes(10)
  const elements: Buffer[] = []
  // Each element begins with the length of the one before it, in one byte or in five.
  for (let before = cursor.readByte(); before !== END; before = cursor.readByte()) {
    if (before === 0xfe) cursor.readBytes(4)
    elements.push(readZiplistElement(cursor, cursor.readByte()))
  }
  cursor.requireWellFormed(header.readUInt32LE(0) === bytes.length && cursor.at === bytes.length)
  cursor.requireWellFormed([UNCOUNTED, elements.length].includes(header.readUInt16LE(8)))
  return elements
}

const ZIPLIST_WIDTHS: Readonly<Record<number, number>> = {
  0xfe: 1,
  0xc0: 2,
  0xf0: 3,
  0xd0: 4,
  0xe0: 8,
}

function readZiplistElement(cursor: Cursor, first: number): Buffer {
  if (first < 0x40) return cursor.readBytes(first)
  if (first < 0x80) return cursor.readBytes(((first & 0x3f) << 8) | cursor.readByte())
  if (first === 0x80) return cursor.readBytes(cursor.readBytes(4).readUInt32BE())
  if (first >= 0xf1 && first <= 0xfd) return numberToBuffer(first - 0xf1)
  const width = ZIPLIST_WIDTHS[first]
  cursor.requireWellFormed(width !== undefined)
  return cursor.readIntegerAsDecimalText(width!)
}

export function decodeIntset(bytes: Buffer): Buffer[] {
  const cursor = new Cursor(bytes, 'an intset')
  const header = cursor.readBytes(8)
  const [width, length] = [header.readUInt32LE(0), header.readUInt32LE(4)]
  cursor.requireWellFormed([2, 4, 8].includes(width) && 8 + width * length === bytes.length)
  return Array.from({ length }, () => cursor.readIntegerAsDecimalText(width))
}

export function numberToBuffer(number: number | bigint): Buffer {
  return Buffer.from(String(number), 'latin1')
}
