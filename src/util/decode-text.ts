/** Bytes become text in one way: a byte-order mark names the encoding, or else the caller, or else it is UTF-8. */
import { readFileSync } from 'node:fs'

const MARKS = { efbbbf: 'utf-8', fffe: 'utf-16le', feff: 'utf-16be' }

/** The encoding that the byte-order mark names. A `TextDecoder` of that encoding skips the mark. */
export function encodingByMark(head: Uint8Array): string | undefined {
  const hex = Buffer.from(head.subarray(0, 3)).toString('hex')
  return Object.entries(MARKS).find(([mark]) => hex.startsWith(mark))?.[1]
}

/** For files of settings, keys and secrets. Throws an `Error` whose message is the cause, and quotes nothing. */
export function decodeText(bytes: Uint8Array): string {
  const encoding = encodingByMark(bytes) ?? 'utf-8'
  let text: string
  try {
    text = new TextDecoder(encoding, { fatal: true }).decode(bytes)
  } catch (cause) {
    throw new Error(`not ${encoding.toUpperCase()} text; save it as UTF-8`, { cause })
  }
  if (!text.includes('\0')) return text
  throw new Error('it has zero bytes, like UTF-16 without a byte-order mark; save it as UTF-8')
}

/** Throws the error of the file system, or that of `decodeText`. */
export function readTextFile(file: string | number): string {
  return decodeText(readFileSync(file))
}
