/** Flags that take a duration. */
import { Option } from 'commander'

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

export interface TimeoutOptions {
  timeout?: string | undefined
  /** The older spelling of `timeout`. */
  wait?: string | undefined
}

/** A released `--wait` that takes a time. Help hides it, because everywhere else `--wait` is a number of peers. */
export function legacyWaitOption(flags: string): Option {
  return new Option(flags).hideHelp().conflicts('timeout')
}

/** Milliseconds of `--timeout`, or of the older `--wait`, where a number without a unit is seconds. Throws BAD_ARGUMENT. */
export function parseTimeout(
  { timeout, wait }: TimeoutOptions,
  most = Number.MAX_SAFE_INTEGER,
): number | undefined {
  const expected = { like: '90s or 5m', most }
  if (timeout !== undefined) return parseDurationFlag('--timeout', timeout, expected)
  if (wait === undefined) return undefined
  return parseDurationFlag('--wait', wait, { ...expected, plain: { name: 'seconds', ms: 1000 } })
}
