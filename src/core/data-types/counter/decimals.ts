/**
 * Exact decimal numbers, as text. A sum of doubles depends on its order, and a reset would lose small increments after large
 * ones. Sums of these are the same on every daemon (K11).
 */
import { Big } from 'big.js'

const DECIMAL = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d{1,4})?$/i
/** The decimal places that are kept: enough for the smallest double. */
const PLACES_MAX = 340
/** Digits before the point, of a total: far more than the 309 of a double, which limit each increment. */
const DIGITS_MAX = 400
export const DECIMAL_CHARS_MAX = DIGITS_MAX + PLACES_MAX + 10
/** The decimal places that a reader sees, as in Redis. */
const PLACES_SHOWN = 17

/** The canonical form of a number in decimal or scientific notation. Undefined if it is none, or too large. */
export function parseDecimal(text: string): string | undefined {
  if (text.length > DECIMAL_CHARS_MAX || !DECIMAL.test(text)) return undefined
  const number = new Big(text.replace(/^\+/, ''))
  return number.e < DIGITS_MAX ? number.round(PLACES_MAX).toString() : undefined
}

/** The exact sum; undefined if none of the terms is there. */
export function sumOfDecimals(terms: Iterable<string | undefined>): string | undefined {
  let sum: Big | undefined
  for (const term of terms) if (term !== undefined) sum = sum?.plus(term) ?? new Big(term)
  return sum?.toString()
}

export function negated(decimal: string | undefined): string | undefined {
  return decimal?.startsWith('-') === true ? decimal.slice(1) : decimal && `-${decimal}`
}

/** A decimal as readers see it: without an exponent, and without zeros at the end. */
export function shownDecimal(decimal: string): string {
  const rounded = new Big(decimal).round(PLACES_SHOWN)
  return rounded.eq(0) ? '0' : rounded.toFixed()
}
