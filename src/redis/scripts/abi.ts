/**
 * The encoding of values between the daemon and the Lua engine: a tag, a length or count of 32 bits, and the content. Numbers are
 * little-endian. All strings have one character for each byte.
 */

export const TAGS = {
  null: 0,
  integer: 1,
  string: 2,
  array: 3,
  status: 4,
  error: 5,
  double: 8,
  map: 9,
  set: 10,
  verbatim: 12,
} as const

/** A value of Lua as a flat list of types and contents: see `flatten` in `prelude.ts`. */
export type Tokens = (string | number | bigint)[]

const HEAD_BYTES = 5

function uint32ToBinaryStringLE(value: number): string {
  return String.fromCharCode(
    value & 0xff,
    (value >>> 8) & 0xff,
    (value >>> 16) & 0xff,
    value >>> 24,
  )
}

export function encodeText(tag: number, text: string): string {
  return String.fromCharCode(tag) + uint32ToBinaryStringLE(text.length) + text
}

export const NULL = encodeText(TAGS.null, '')

export function encodeInteger(value: number | bigint): string {
  const wide = BigInt(value)
  const halves =
    uint32ToBinaryStringLE(Number(wide & 0xffffffffn)) + uint32ToBinaryStringLE(Number(wide >> 32n))
  return encodeText(TAGS.integer, halves)
}

export function encodeDouble(value: number): string {
  const bytes = Buffer.alloc(8)
  bytes.writeDoubleLE(value)
  return encodeText(TAGS.double, bytes.toString('latin1'))
}

export function encodeVerbatim(text: string): string {
  return encodeText(TAGS.verbatim, `${uint32ToBinaryStringLE(3)}txt${text}`)
}

/** An array, a set or a map of encoded items. A map has keys and values in turn. */
export function encodeAggregateForLua(tag: number, items: readonly string[]): string {
  const count = tag === TAGS.map ? items.length / 2 : items.length
  return String.fromCharCode(tag) + uint32ToBinaryStringLE(count) + items.join('')
}

/** KEYS and ARGV: their count, and each argument after its length. */
export function encodeArguments(words: readonly string[]): string {
  let text = uint32ToBinaryStringLE(words.length)
  for (const word of words) text += uint32ToBinaryStringLE(word.length) + word
  return text
}

/** The arguments of `redis.call`, as views of `bytes`. */
export function decodeArguments(bytes: Buffer): Buffer[] {
  const words: Buffer[] = []
  for (let at = 4; words.length < bytes.readUInt32LE(0);) {
    const from = at + 4
    at = from + bytes.readUInt32LE(at)
    words.push(bytes.subarray(from, at))
  }
  return words
}

/** An array of strings and integers. Any other value is an error of the engine, whose text is returned. */
export function decodeTokens(bytes: Buffer): Tokens | string {
  if (bytes[0] !== TAGS.array) return bytes.toString('latin1', HEAD_BYTES)
  const tokens: Tokens = []
  for (let at = HEAD_BYTES; at < bytes.length;) {
    const from = at + HEAD_BYTES
    const isInteger = bytes[at] === TAGS.integer
    at = from + (isInteger ? 8 : bytes.readUInt32LE(at + 1))
    tokens.push(
      isInteger ? toNumberIfSafe(bytes.readBigInt64LE(from)) : bytes.toString('latin1', from, at),
    )
  }
  return tokens
}

function toNumberIfSafe(wide: bigint): number | bigint {
  const number = Number(wide)
  return Number.isSafeInteger(number) ? number : wide
}
