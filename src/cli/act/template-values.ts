/**
 * Numbers and booleans in templates. The map holds text, and released templates print and compare it as text. So these values
 * keep their text beside their meaning.
 */
import { Big } from 'big.js'
import { Drop, toValue } from 'liquidjs'

const DECIMAL = /^-?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d{1,3})?$/i

export function parseBoolean(text: string): boolean | undefined {
  if (/^(?:true|yes|on|1)$/i.test(text.trim())) return true
  return /^(?:false|no|off|0)$/i.test(text.trim()) ? false : undefined
}

/** A text or a number as an exact decimal, whatever the number of digits. */
export function toDecimal(value: unknown): Big | undefined {
  if (typeof value !== 'string' && typeof value !== 'number') return undefined
  const text = String(value).trim().replace(/^\+/, '')
  return DECIMAL.test(text) ? new Big(text) : undefined
}

/** Liquid compares a value by these methods if it has all five. */
export abstract class ComparableValue extends Drop {
  /** The text as it is stored. */
  abstract override toString(): string

  /** The length of the text, as for every other value of the map. */
  get size(): number {
    return String(this).length
  }

  /** NaN if the two cannot be compared. */
  protected abstract compare(other: unknown): number

  equals(other: unknown): boolean {
    return this.compare(other) === 0
  }

  gt(other: unknown): boolean {
    return this.compare(other) > 0
  }

  geq(other: unknown): boolean {
    return this.compare(other) >= 0
  }

  lt(other: unknown): boolean {
    return this.compare(other) < 0
  }

  leq(other: unknown): boolean {
    return this.compare(other) <= 0
  }

  toJSON(): unknown {
    return this.valueOf()
  }
}

/** A counter, or the result of `to_number`. It keeps all digits, also those that a JavaScript number would round. */
export class Decimal extends ComparableValue {
  readonly #digits: string

  constructor(digits: string) {
    super()
    this.#digits = digits
  }

  protected compare(other: unknown): number {
    const number = toDecimal(toValue(other))
    return number === undefined ? Number.NaN : new Big(this.#digits).cmp(number)
  }

  override valueOf(): number | string {
    return String(Number(this.#digits)) === this.#digits ? Number(this.#digits) : this.#digits
  }

  override toString(): string {
    return this.#digits
  }

  /** `sort` compares with the operators of JavaScript, and `join` asks for a string. */
  [Symbol.toPrimitive](hint: string): number | string {
    return hint === 'string' ? this.#digits : Number(this.#digits)
  }
}

/** A text such as `off` that was read with a boolean default. It is a boolean in conditions, and is printed as it is stored. */
export class BooleanParsedFromText extends ComparableValue {
  readonly #text: string

  constructor(text: string) {
    super()
    this.#text = text
  }

  protected compare(other: unknown): number {
    const value: unknown = toValue(other)
    if (typeof value === 'boolean') return value === this.valueOf() ? 0 : Number.NaN
    if (typeof value === 'number') return Number(this.#text) - value
    if (typeof value !== 'string') return Number.NaN
    return value === this.#text ? 0 : this.#text < value ? -1 : 1
  }

  /** `get: false` may also stand for "a number, or none". */
  get isSourceTextNumeric(): boolean {
    return toDecimal(this.#text) !== undefined
  }

  override toJSON(): unknown {
    return this.isSourceTextNumeric ? this.#text : this.valueOf()
  }

  override valueOf(): boolean {
    return parseBoolean(this.#text) === true
  }

  override toString(): string {
    return this.#text
  }
}

/**
 * Makes a `BooleanParsedFromText` of a value that was read with a boolean default. Other text stays text,
 * because `get: false` may also stand for "a path, or none".
 */
export function coerceByDefaultType(value: unknown, fallback: unknown): unknown {
  if (typeof fallback !== 'boolean') return value
  // Every other counter is true already.
  if (value instanceof Decimal && value.equals(0)) return new BooleanParsedFromText(String(value))
  return typeof value === 'string' && parseBoolean(value) !== undefined
    ? new BooleanParsedFromText(value)
    : value
}
