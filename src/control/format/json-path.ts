/**
 * Dotted paths into JSON documents, for filters and for the keys of an import. As in MongoDB, a path leads through every element
 * of an array unless it names an index, and the wrappers of Extended JSON stand for the scalar inside them.
 */
import type { JsonObject } from './json.ts'

export type JsonPath = readonly string[]

/** A number keeps its digits as text. A `literal` is true, false or null. */
export interface Scalar {
  type: 'string' | 'number' | 'literal'
  text: string
}

/** A name, with any indexes in brackets after it, up to the next dot. */
const SEGMENT = /((?:\\.|[^\\.[\]])*)((?:\[\d*\])*)(\.|$)/sy

/** `a.b`, `a.0`, `a[0]`, `a[]`; it may begin with `.` or `$.`. A backslash escapes the next character. Undefined if malformed. */
export function parseJsonPath(text: string): JsonPath | undefined {
  const rest = text.replace(/^\$?\./, '')
  const path: string[] = []
  SEGMENT.lastIndex = 0
  for (;;) {
    const [, name = '', indexes = '', dot] = SEGMENT.exec(rest) ?? []
    if (name === '' && indexes === '') return undefined
    if (name !== '') path.push(name.replaceAll(/\\(.)/gs, '$1'))
    for (const [index] of indexes.matchAll(/\d+/g)) path.push(index)
    if (dot === '') return path
  }
}

/** A double holds 15 digits, and exponents up to 308. */
const MAY_ROUND = /\d(?:[\d.]{15}|[eE][+-]?\d{3})/
const HAS_NUMBER_THAT_MAY_ROUND = /[:,[]\s*-?\d(?:[\d.]{15}|[\d.]*[eE][+-]?\d{3})/
const ESCAPE_QUOTE_OR_NUMBER = /\\.|"|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?/gs

/** Like `JSON.parse`, but a member or element that a double may round becomes a `$numberDecimal`. Undefined if the text is not JSON. */
export function parseExactJson(text: string): unknown {
  let isInString = false
  const wrap = (token: string): string => {
    if (token === '"') isInString = !isInString
    return isInString || !MAY_ROUND.test(token) ? token : `{"$numberDecimal":"${token}"}`
  }
  try {
    return JSON.parse(
      HAS_NUMBER_THAT_MAY_ROUND.test(text) ? text.replace(ESCAPE_QUOTE_OR_NUMBER, wrap) : text,
    )
  } catch {
    return undefined
  }
}

/** The commas and opening brackets outside of strings: about how many values a parser would allocate. */
export function estimateNodeCount(text: string): number {
  let nodes = 0
  let isInString = false
  for (let at = 0; at < text.length; at++) {
    const character = text[at]
    if (character === '\\') at++
    else if (character === '"') isInString = !isInString
    else if (!isInString && (character === ',' || character === '[' || character === '{')) nodes++
  }
  return nodes
}

/** Every value that the path reaches. */
export function valuesAt(document: unknown, path: JsonPath): unknown[] {
  let values = [document]
  for (const name of path) {
    const parents = /^\d+$/.test(name) ? values : values.flat()
    // An array that is still here is inside another one, and its `length` is no member.
    values = parents
      .filter((parent) => hasMember(parent, name) && !(Array.isArray(parent) && name === 'length'))
      .map((parent) => (parent as JsonObject)[name])
  }
  return values
}

function hasMember(value: unknown, name: string): boolean {
  return typeof value === 'object' && value !== null && Object.hasOwn(value, name)
}

const WRAPPERS = new Map<string, Scalar['type']>([
  ['$oid', 'string'],
  ['$uuid', 'string'],
  ['$date', 'string'],
  ['$numberInt', 'number'],
  ['$numberLong', 'number'],
  ['$numberDouble', 'number'],
  ['$numberDecimal', 'number'],
])

/** Undefined for an array, and for an object that is no wrapper. A `$date` in milliseconds becomes ISO 8601. */
export function toScalar(value: unknown): Scalar | undefined {
  if (typeof value === 'string') return { type: 'string', text: value }
  if (typeof value === 'number') return { type: 'number', text: String(value) }
  if (typeof value === 'boolean' || value === null) return { type: 'literal', text: String(value) }
  const [name = '', other] = Object.keys(value as JsonObject)
  const type = WRAPPERS.get(name)
  if (type === undefined || other !== undefined) return undefined
  const inner = (value as JsonObject)[name]
  if (typeof inner === 'string') return { type, text: inner }
  if (name !== '$date') return undefined
  const ms = typeof inner === 'number' ? inner : (inner as JsonObject | null)?.$numberLong
  if (typeof ms !== 'number' && typeof ms !== 'string') return undefined
  const date = new Date(Number(ms))
  return Number.isNaN(date.getTime()) ? undefined : { type, text: date.toISOString() }
}
