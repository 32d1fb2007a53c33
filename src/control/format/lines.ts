/**
 * Splits a stream of bytes into lines, for newline-delimited JSON in both directions.
 *
 * A line ends with a line feed; the last one may lack it. Line numbers count from 1 and include blank lines, as in editors.
 * A line that is too long is skipped and not kept in memory. A line that is not UTF-8 is not repaired with replacement
 * characters. Both are returned as faults in their place, and so is a line that the reader dropped.
 */
import { isAscii, isUtf8 } from 'node:buffer'

export type LineFault = 'too-long' | 'not-utf8' | 'dropped' | 'no-memory'

export interface Line {
  number: number
  text: string
  /** Instead of the text, if the line is longer than texts may be and its reader accepts such lines. */
  bytes?: Buffer
  fault?: LineFault
}

const LINE_FEED = 10

export class LineSplitter {
  readonly #lineBytesMax: number
  readonly #bytesMax: number
  #buffered: Buffer[] = []
  #bufferedBytes = 0
  #skipping: LineFault | undefined
  #number = 0

  /** `bytesMax`: the longest line that is given as bytes; without it, a line that is too long for a text is a fault. */
  constructor(lineBytesMax: number, bytesMax = lineBytesMax) {
    this.#lineBytesMax = lineBytesMax
    this.#bytesMax = bytesMax
  }

  /** Bytes of the unfinished line. */
  get bufferedBytes(): number {
    return this.#bufferedBytes
  }

  push(chunk: Buffer): Line[] {
    const lines: Line[] = []
    const first = chunk.indexOf(LINE_FEED)
    if (first === -1) {
      this.#bufferPartialLine(chunk)
      return lines
    }
    this.#bufferPartialLine(chunk.subarray(0, first))
    this.#flushBufferedLine(lines)
    const last = chunk.lastIndexOf(LINE_FEED)
    if (last > first) this.#split(chunk.subarray(first + 1, last), lines)
    this.#bufferPartialLine(chunk.subarray(last + 1))
    return lines
  }

  /** The unfinished line at the end of the stream. */
  end(): Line[] {
    const lines: Line[] = []
    if (this.#bufferedBytes > 0 || this.#skipping !== undefined) this.#flushBufferedLine(lines)
    return lines
  }

  /** Drops the unfinished line and the rest of it that is still to come, because memory is short. */
  dropPartialLine(fault: 'dropped' | 'no-memory' = 'dropped'): void {
    this.#skipRestOfLine(fault)
  }

  #skipRestOfLine(fault: LineFault): void {
    this.#skipping = fault
    this.#buffered = []
    this.#bufferedBytes = 0
  }

  #bufferPartialLine(part: Buffer): void {
    if (this.#skipping !== undefined || part.length === 0) return
    if (this.#bufferedBytes + part.length > this.#bytesMax) return this.#skipRestOfLine('too-long')
    this.#buffered.push(part)
    this.#bufferedBytes += part.length
  }

  #flushBufferedLine(lines: Line[]): void {
    const [only] = this.#buffered
    const bytes = this.#buffered.length === 1 && only ? only : Buffer.concat(this.#buffered)
    if (this.#skipping !== undefined) {
      lines.push({ number: ++this.#number, text: '', fault: this.#skipping })
    } else if (bytes.length > this.#lineBytesMax) {
      lines.push({ number: ++this.#number, text: '', bytes })
    } else this.#split(bytes, lines)
    this.#buffered = []
    this.#bufferedBytes = 0
    this.#skipping = undefined
  }

  /** Complete lines without the last line feed. */
  #split(bytes: Buffer, lines: Line[]): void {
    if (isUtf8(bytes)) {
      for (const text of decodeUtf8(bytes).split('\n')) this.#emit(text, bytes.length, lines)
      return
    }
    let start = 0
    while (start <= bytes.length) {
      const found = bytes.indexOf(LINE_FEED, start)
      const line = bytes.subarray(start, found === -1 ? bytes.length : found)
      if (isUtf8(line)) this.#emit(decodeUtf8(line), line.length, lines)
      else lines.push({ number: ++this.#number, text: '', fault: 'not-utf8' })
      start += line.length + 1
    }
  }

  /** With `bytesAtMost`, lines that cannot be too long need not be measured. */
  #emit(text: string, bytesAtMost: number, lines: Line[]): void {
    const number = ++this.#number
    const length = bytesAtMost > this.#lineBytesMax ? Buffer.byteLength(text) : bytesAtMost
    if (length <= this.#lineBytesMax) lines.push({ number, text })
    else if (length > this.#bytesMax) lines.push({ number, text: '', fault: 'too-long' })
    else lines.push({ number, text: '', bytes: Buffer.from(text) })
  }
}

/** The number of lines, blank ones included. */
export function lineCount(bytes: Buffer): number {
  let count = 1
  for (let at = 0; at < bytes.length; at++) if (bytes[at] === LINE_FEED) count++
  return count
}

/** Heap for JSON text and the strings that are parsed from it. Long ASCII text is outside of the heap. Other text may take two bytes a character. */
export function estimateParsedJsonBytes(json: Buffer): number {
  if (!isAscii(json)) return 4 * json.length
  return (json.includes('\\u') ? 2 : 1) * json.length
}

/** Pure ASCII, such as base64, is copied unchanged: a large value is decoded 16 times as fast. */
function decodeUtf8(utf8: Buffer): string {
  return utf8.toString(isAscii(utf8) ? 'latin1' : 'utf8')
}
