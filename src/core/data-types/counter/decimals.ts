/**
 * Exact decimal arithmetic on strings, for counters with float increments (K11 exact-decimals).
 *
 * Doubles would not do. Their sum depends on the order of addition, so daemons could disagree. They
 * also lose small terms: if a counter is incremented by 1e21 and by 0.1, and a reset cancels only
 * the 1e21, doubles leave 0 instead of 0.1.
 */
import { Big } from 'big.js'

const DECIMAL = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d{1,4})?$/i
/** The decimal places that are kept: enough for the smallest double. */
const PLACES_MAX = 340
/**
 * Maximum integer digits of a total. Each increment must fit in a double (309 digits), so this
 * leaves ample room.
 */
const DIGITS_MAX = 400
export const DECIMAL_CHARS_MAX = DIGITS_MAX + PLACES_MAX + 10
/** The maximum number of decimal places shown to clients, as in Redis. */
const PLACES_SHOWN = 17

/** Canonicalizes a number in decimal or scientific notation. Undefined if invalid or too large. */
export function parseDecimal(text: string): string | undefined {
  if (text.length > DECIMAL_CHARS_MAX || !DECIMAL.test(text)) return undefined
  const number = new Big(text.replace(/^\+/, ''))
  return number.e < DIGITS_MAX ? number.round(PLACES_MAX).toString() : undefined
}

/** The exact sum; undefined if every term is undefined. */
export function sumOfDecimals(terms: Iterable<string | undefined>): string | undefined {
  let sum: Big | undefined
  for (const term of terms) if (term !== undefined) sum = sum?.plus(term) ?? new Big(term)
  return sum?.toString()
}

export function negateDecimal(decimal: string | undefined): string | undefined {
  return decimal?.startsWith('-') === true ? decimal.slice(1) : decimal && `-${decimal}`
}

/** Formats a decimal for clients, without an exponent or trailing zeros. */
export function formatDecimal(decimal: string): string {
  const rounded = new Big(decimal).round(PLACES_SHOWN)
  return rounded.eq(0) ? '0' : rounded.toFixed()
}
