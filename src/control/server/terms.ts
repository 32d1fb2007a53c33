/**
 * The terms of values, and the intervals of terms that conditions select (`api/indexes.ts`). A term is a tag and bytes that sort
 * as the value does in one kind of comparison. So a text that is also a number or a timestamp has two.
 */
import type { Big } from 'big.js'
import { intersect } from '../../api/indexes.ts'
import type { Interval, Lookup } from '../../api/indexes.ts'

/** A `date` is a text that begins with one. Those are apart, because a year is compared with them and with no other text. */
export const TAGS = { text: 's', date: 'd', number: 'n', instant: 't' } as const

/** The term of a document with several values at the path. Each of them may meet another condition. */
export const SEVERAL = 'm'

/** A longer term is cut off, and then stands for all that begin with it. */
const TERM_BYTES_MAX = 256

export function textTerm(tag: string, bytes: Uint8Array): string {
  return tag + Buffer.from(bytes.subarray(0, TERM_BYTES_MAX - 1)).toString('latin1')
}

/** The sign, the exponent and the digits, two in each byte. Those of a negative number are complemented, and end with a greater one. */
export function numberTerm(tag: string, { s: sign, e: exponent, c: digits }: Big): string {
  const size = `${exponent + 500}${digits.join('')}`
  const complement = (): string => size.replaceAll(/\d/g, (digit) => String(9 - Number(digit)))
  const hex = digits[0] === 0 ? '1' : sign > 0 ? `2${size}` : `0${complement()}f`
  return textTerm(tag, Buffer.from(hex.length % 2 === 0 ? hex : `${hex}0`, 'hex'))
}

/** The terms of the same tag whose values may compare in this way with that of `term`. */
export function termsBy(operator: string, term: string): Interval {
  const after = `${term}\0`
  const isStrict = !operator.endsWith('=') && term.length < TERM_BYTES_MAX
  if (operator.startsWith('<')) return { from: term[0]!, before: isStrict ? term : after }
  if (operator.startsWith('>')) return { from: isStrict ? after : term, before: `${term[0]}\u0100` }
  return { from: term, before: after }
}

/** `order` names the kind of comparison, unless it is an equality. */
export type OrderedLookup = Lookup & { order?: string | undefined }

/** Adds a lookup for what lies between two bounds on one path. Each bound alone may select half of all keys. */
export function withIntersections(lookups: OrderedLookup[]): Lookup[] {
  const between = lookups.flatMap(({ index, order }, at) => {
    const alike = lookups.filter((one) => one.index.name === index.name && one.order === order)
    if (order === undefined || alike.length < 2 || alike[0] !== lookups[at]) return []
    const terms = alike
      .map((one) => one.terms)
      .reduce((all, others) =>
        all
          .flatMap((a) => others.map((b) => intersect(a, b)))
          .filter(({ from, before }) => from < before),
      )
    return [{ index, terms: [...terms, termsBy('=', SEVERAL)] }]
  })
  return [...between, ...lookups]
}
