/**
 * Dotted paths into JSON documents, for filters and for the keys of an import. As in MongoDB, a path leads through every element
 * of an array unless it names an index, and the wrappers of Extended JSON stand for the scalar inside them.
 */
import type { JsonObject } from './json.ts'
import { runAllSteps } from '../../util/run-all-steps.ts'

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
const NUMBER = /\s*(-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?)/y

/** Characters that one step of a parse scans. */
const STEP_CHARACTERS = 16 * 1024
/** The heap that `JSON.parse` takes besides the characters of strings, in bytes, rounded up. */
const HEAP_BYTES = { element: 40, containerOrMember: 100, wrapper: 250 }

/** Work that can pause between its steps. Each step yields the bytes of heap that later ones need in addition. */
export type Steps<Result> = Generator<number, Result>

export const TOO_MANY_NODES = Symbol('too many nodes')

/** Like `JSON.parse`, but a member or element that a double may round becomes a `$numberDecimal`. Undefined if the text is not JSON. */
export function parseExactJson(text: string): unknown {
  return runAllSteps(parseExactJsonInSteps(text, Infinity))
}

/** Nodes are counted as the commas and opening brackets outside of strings. */
export function* parseExactJsonInSteps(text: string, nodesMax: number): Steps<unknown> {
  const mayRound = HAS_NUMBER_THAT_MAY_ROUND.test(text)
  if (!mayRound && text.length <= STEP_CHARACTERS) return parseOrUndefined(text)
  const scan: Scan = { at: 0, isInString: false, nodes: 0, copied: 0, parts: [] }
  while (scan.at < text.length) {
    const heapBytes = scanStep(text, scan, mayRound)
    if (scan.nodes > nodesMax) return TOO_MANY_NODES
    yield heapBytes
  }
  return parseOrUndefined(scan.parts.splice(0).join('') + text.slice(scan.copied))
}

interface Scan {
  at: number
  isInString: boolean
  nodes: number
  /** The text up to `copied`, with its numbers wrapped. */
  parts: string[]
  copied: number
}

/** Returns the heap that the scanned text will take when it is parsed. */
function scanStep(text: string, scan: Scan, mayRound: boolean): number {
  const end = Math.min(text.length, scan.at + STEP_CHARACTERS)
  let { at, isInString } = scan
  let heapBytes = 0
  for (; at < end; at++) {
    const character = text[at]
    if (character === '\\') at++
    else if (character === '"') isInString = !isInString
    else if (isInString) continue
    else if (character === ',' || character === ':' || character === '[' || character === '{') {
      if (character !== ':') scan.nodes++
      heapBytes += character === ',' ? HEAP_BYTES.element : HEAP_BYTES.containerOrMember
      if (!mayRound) continue
      NUMBER.lastIndex = at + 1
      const number = NUMBER.exec(text)?.[1]
      if (number === undefined || !MAY_ROUND.test(number)) continue
      scan.parts.push(`${text.slice(scan.copied, at + 1)}{"$numberDecimal":"${number}"}`)
      scan.copied = NUMBER.lastIndex
      heapBytes += HEAP_BYTES.wrapper
    }
  }
  scan.at = at
  scan.isInString = isInString
  return heapBytes
}

function parseOrUndefined(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

/** Every value that the path reaches. */
export function valuesAt(document: unknown, path: JsonPath): unknown[] {
  let values = [document]
  for (const name of path) {
    const parents = /^\d+$/.test(name) ? values : flatten(values)
    // An array that is still here is inside another one, and its `length` is no member.
    values = parents
      .filter((parent) => hasMember(parent, name) && !(Array.isArray(parent) && name === 'length'))
      .map((parent) => (parent as JsonObject)[name])
  }
  return values
}

/** `flat` takes ten times as long. */
export function flatten(values: unknown[]): unknown[] {
  if (values.length === 1 && Array.isArray(values[0])) return values[0] as unknown[]
  const all: unknown[] = []
  for (const value of values) {
    if (Array.isArray(value)) for (const element of value) all.push(element)
    else all.push(value)
  }
  return all
}

function hasMember(value: unknown, name: string): boolean {
  return typeof value === 'object' && value !== null && Object.hasOwn(value, name)
}

const WRAPPERS: [name: string, type: Scalar['type']][] = [
  ['$oid', 'string'],
  ['$uuid', 'string'],
  ['$date', 'string'],
  ['$numberInt', 'number'],
  ['$numberLong', 'number'],
  ['$numberDouble', 'number'],
  ['$numberDecimal', 'number'],
]

/** Undefined for an array, and for an object that is no wrapper. A `$date` in milliseconds becomes ISO 8601. */
export function toScalar(value: unknown): Scalar | undefined {
  if (typeof value === 'string') return { type: 'string', text: value }
  if (typeof value === 'number') return { type: 'number', text: String(value) }
  if (typeof value === 'boolean' || value === null) return { type: 'literal', text: String(value) }
  // An object may have a million keys, so they are listed only if one is that of a wrapper.
  const [name = '', type] = WRAPPERS.find(([one]) => hasMember(value, one)) ?? []
  if (type === undefined || Object.keys(value as JsonObject).length > 1) return undefined
  const inner = (value as JsonObject)[name]
  if (typeof inner === 'string') return { type, text: inner }
  if (name !== '$date') return undefined
  const ms = typeof inner === 'number' ? inner : (inner as JsonObject | null)?.$numberLong
  if (typeof ms !== 'number' && typeof ms !== 'string') return undefined
  const date = new Date(Number(ms))
  return Number.isNaN(date.getTime()) ? undefined : { type, text: date.toISOString() }
}
