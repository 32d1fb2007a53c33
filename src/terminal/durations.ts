/** Flags that take a duration. */
import { parseDuration } from '../config/units.ts'
import { HearsayError } from '../errors.ts'
import { formatTimeSpan } from '../text/quantities.ts'

interface Expected {
  /** Examples for the error message, such as `90s or 24h`. */
  like: string
  least?: number
  most?: number
  /** What a number without a unit means; where this is absent, the unit must be there. */
  plain?: { name: string; ms: number }
}

/** The duration in milliseconds. Throws BAD_ARGUMENT. */
export function parseDurationFlag(flag: string, text: string, expected: Expected): number {
  const { like, least = 0, most = Number.MAX_SAFE_INTEGER, plain } = expected
  const isPlain = /^\d+$/.test(text)
  const unit = isPlain && plain === undefined ? `, which lacks a unit: ${text}s is seconds` : ''
  const refuse = (what: string): HearsayError =>
    new HearsayError('BAD_ARGUMENT', `${flag}: expected ${what}, found ${text}${unit}`)
  const ms = isPlain && plain !== undefined ? Number(text) * plain.ms : parseDuration(text)
  if (ms === undefined) {
    throw refuse(`${plain === undefined ? '' : `${plain.name}, or `}a duration such as ${like}`)
  }
  if (ms < least) throw refuse(`a duration from ${formatTimeSpan(least)}`)
  if (ms > most) throw refuse(`a duration of at most ${formatTimeSpan(most)}`)
  return ms
}

/** Milliseconds of `--timeout`. Throws BAD_ARGUMENT. */
export function parseTimeout(
  text: string | undefined,
  most = Number.MAX_SAFE_INTEGER,
): number | undefined {
  return text === undefined
    ? undefined
    : parseDurationFlag('--timeout', text, { like: '90s or 5m', most })
}
