/** Numbers on the command line. Each function throws BAD_ARGUMENT, and names the argument or flag in its message. */
import { parseScoreText } from '../../api/data-types.ts'
import { parseSize } from '../../config/units.ts'
import { HearsayError } from '../../errors.ts'

/** An integer, 1 or more. */
export function parseCount(text: string, name: string): number {
  const count = /^\d+$/.test(text) ? Number(text) : 0
  if (count >= 1 && Number.isSafeInteger(count)) return count
  throw badNumberError('an integer from 1', text, name)
}

/** Bytes. */
export function parseSizeFlag(text: string, name: string): number {
  const bytes = parseSize(text)
  if (bytes !== undefined) return bytes
  throw badNumberError('a size such as 512KiB, 16MiB or 2GiB', text, name)
}

/** The amount of an increment, which may need 64 bits. */
export function parseBigInt(text: string, name: string): bigint {
  if (/^[+-]?\d{1,19}$/.test(text)) return BigInt(text.replace('+', ''))
  throw badNumberError('an integer', text, name)
}

/** A finite number stays text, so that no digit is lost. */
export function checkFinite(text: string, name: string): string {
  if (Number.isFinite(parseScoreText(text))) return text
  throw badNumberError('a finite number', text, name)
}

/** An index in a list or a sorted set. It may be negative. */
export function parseIndex(text: string, name: string): number {
  if (/^[+-]?\d{1,15}$/.test(text)) return Number(text)
  throw badNumberError('an integer', text, name)
}

/** A score in a sorted set. It may be infinite. */
export function parseScore(text: string, name: string): number {
  const score = parseScoreText(text)
  if (score !== undefined) return score
  throw badNumberError('a number', text, name)
}

function badNumberError(what: string, text: string, name: string): HearsayError {
  return new HearsayError('BAD_ARGUMENT', `${name}: expected ${what}, found ${text}`)
}
