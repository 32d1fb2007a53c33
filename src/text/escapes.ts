/**
 * Bytes as text on one line that cannot control the terminal: a line feed, another control character, or a byte that is not
 * UTF-8 is shown as \n, \t or \xNN.
 *
 * `escapeBytes` is only for reading: a backslash stays as it is, so different bytes may look the same. `quoteBytes` is exact, and
 * `unquote` reads it. It has the form of bash, zsh and ksh, $'…', so it can also be typed there. Text without special
 * characters is not quoted.
 */
import { isUtf8 } from 'node:buffer'

const CONTROLS = String.raw`\p{Cc}\u2028\u2029\u200E\u200F\u202A-\u202E\u2066-\u2069`
/** Control characters, line and paragraph separators, and the marks that reverse the writing direction. */
const UNPRINTABLE = new RegExp(`[${CONTROLS}]`, 'u')
const UNPRINTABLES = new RegExp(UNPRINTABLE, 'gu')
/** Node puts U+FFFD for bytes in an argument that are not UTF-8, so nobody can type it. */
const UNTYPABLES = new RegExp(`[${CONTROLS}\uFFFD]`, 'gu')

const ESCAPE = /\\(?:x([0-9a-f]{2})|(.))/g
const LETTERS: Record<string, string> = { '\n': 'n', '\r': 'r', '\t': 't' }
const MEANT: Record<string, string> = { n: '\n', r: '\r', t: '\t' }

/** Whether text can be shown on one line as it is. */
export function isPrintable(text: string): boolean {
  return !UNPRINTABLE.test(text)
}

export function escapeBytes(bytes: Buffer): string {
  if (!isUtf8(bytes)) return BINARY.applyTo(bytes).toString('latin1')
  const text = bytes.toString('utf8')
  if (isPrintable(text)) return text
  return TEXT.applyTo(bytes).toString('utf8').replace(UNPRINTABLES, hexEscapeCharacter)
}

export function quoteBytes(bytes: Buffer): string {
  if (!isUtf8(bytes)) return `$'${QUOTED_BINARY.applyTo(bytes).toString('latin1')}'`
  const text = bytes.toString('utf8')
  if (isPrintable(text) && !text.includes('\uFFFD') && !looksQuoted(text)) return text
  return `$'${QUOTED_TEXT.applyTo(bytes).toString('utf8').replace(UNTYPABLES, hexEscapeCharacter)}'`
}

/**
 * The text that `quoteBytes` was called with. Undefined for any other text, also for a quoted one that needs no quotes. So a
 * user's own text is never taken for a quoted one, unless it is exactly what `quoteBytes` writes.
 */
export function unquote(text: string): Buffer | undefined {
  if (!looksQuoted(text)) return undefined
  const parts: Buffer[] = []
  let from = 2
  for (const escape of text.matchAll(ESCAPE)) {
    const [whole, hex, letter = ''] = escape
    parts.push(Buffer.from(text.slice(from, escape.index), 'utf8'))
    parts.push(hex === undefined ? Buffer.from(MEANT[letter] ?? letter) : Buffer.from(hex, 'hex'))
    from = escape.index + whole.length
  }
  parts.push(Buffer.from(text.slice(from, -1), 'utf8'))
  const bytes = Buffer.concat(parts)
  return quoteBytes(bytes) === text ? bytes : undefined
}

function looksQuoted(text: string): boolean {
  return text.length > 2 && text.startsWith("$'") && text.endsWith("'")
}

function hexEscapeCharacter(character: string): string {
  return Array.from(Buffer.from(character, 'utf8'), hexOfByte).join('')
}

function hexOfByte(byte: number): string {
  return `\\x${byte.toString(16).padStart(2, '0')}`
}

const WIDEST = 4

/** The text for each byte. Values have up to 16 MiB, so this only copies. */
class Escapes {
  readonly #widths = new Uint8Array(256)
  readonly #texts = new Uint8Array(256 * WIDEST)

  constructor(options: { text: boolean; quoted: boolean }) {
    for (let byte = 0; byte < 256; byte++) {
      const character = String.fromCharCode(byte)
      const isHigh = byte >= 0x80
      let escape: string | undefined
      if (LETTERS[character] !== undefined) escape = `\\${LETTERS[character]}`
      else if (options.quoted && `'\\`.includes(character)) escape = `\\${character}`
      else if (isHigh ? !options.text : !isPrintable(character)) escape = hexOfByte(byte)
      const bytes = Buffer.from(escape ?? character, 'latin1')
      this.#widths[byte] = bytes.length
      this.#texts.set(bytes, byte * WIDEST)
    }
  }

  applyTo(bytes: Uint8Array): Buffer {
    const widths = this.#widths
    const texts = this.#texts
    let length = 0
    for (let i = 0; i < bytes.length; i++) length += widths[bytes[i]!]!
    const result = Buffer.allocUnsafe(length)
    let at = 0
    for (let i = 0; i < bytes.length; i++) {
      const from = bytes[i]! * WIDEST
      const end = from + widths[bytes[i]!]!
      for (let j = from; j < end; j++) result[at++] = texts[j]!
    }
    return result
  }
}

const BINARY = new Escapes({ text: false, quoted: false })
const TEXT = new Escapes({ text: true, quoted: false })
const QUOTED_BINARY = new Escapes({ text: false, quoted: true })
const QUOTED_TEXT = new Escapes({ text: true, quoted: true })
