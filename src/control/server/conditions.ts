/**
 * The filter of a listing. A condition is a name, an operator and an operand. The name ends at the first operator, so an operand
 * needs no escapes. Numbers are compared exactly, as decimals.
 *
 * `where` names a field of a hash, and `where-json` a path in a string that is JSON. docs/guides/queries.md has the rules.
 */
import { isAscii } from 'node:buffer'
import { Big } from 'big.js'
import type { EntryView, Kinds } from '../../api/daemon.ts'
import { parseDecimalBytes, parseDecimal } from '../../core/data-types/index.ts'
import { fromBinaryString, toBinaryString } from '../../core/dots/bytes.ts'
import { HearsayError } from '../../errors.ts'
import { quoteBytes } from '../../text/escapes.ts'
import {
  parseExactJson,
  parseJsonPath,
  parseExactJsonInSteps,
  flatten,
  TOO_MANY_NODES,
  toScalar,
  valuesAt,
} from '../format/json-path.ts'
import type { JsonPath, Scalar, Steps } from '../format/json-path.ts'
import { badRequest } from '../format/json.ts'
import { CHUNK_BYTES, CONDITIONS_MAX, JSON_NODES_MAX } from '../format/limits.ts'

/** Whether a key meets all conditions. Undefined if it is no candidate: no hash for `where`, no JSON for `where-json`. */
export type Verdict = boolean | undefined

/** The work on a JSON value grows with its size, so it is done in steps. */
export type EntryFilter = (entry: EntryView) => Verdict | Steps<Verdict>

const CONDITION = /^([^=<>]+)(=|[<>]=?)(.*)$/s
const JSON_CONDITION = /^((?:\\.|[^\\=<>])+)(==?|[<>]=?)(.*)$/s

/** The results of a comparison that each operator accepts. */
const SIGNS: Record<string, number[]> = { '<': [-1], '<=': [-1, 0], '>': [1], '>=': [0, 1] }

/** Undefined without conditions. Of concurrent values, the winner counts. Throws BAD_REQUEST. */
export function parseWhereFilter(
  collections: Kinds,
  where: Uint8Array[],
  whereJson: Uint8Array[],
): EntryFilter | undefined {
  if (where.length > 0 && whereJson.length > 0) {
    throw badRequest('where is for hashes and where-json for strings, and no key is both: give one')
  }
  if (where.length + whereJson.length > CONDITIONS_MAX) {
    const name = where.length > 0 ? 'where' : 'where-json'
    throw badRequest(`${name}: at most ${CONDITIONS_MAX} conditions`)
  }
  if (where.length > 0) return createHashFieldFilter(collections, where.map(parseCondition))
  return whereJson.length > 0 ? createJsonFilter(whereJson.map(parseJsonCondition)) : undefined
}

interface Condition {
  field: Uint8Array
  accepts: (value: Uint8Array) => boolean
}

function createHashFieldFilter(collections: Kinds, conditions: Condition[]): EntryFilter {
  return ({ key, siblings }) => {
    if (siblings[0]?.kind !== 'hash') return undefined
    return conditions.every(({ field, accepts }) => {
      const value = collections.field(key, field)?.siblings[0]?.value
      return value !== undefined && accepts(value)
    })
  }
}

function parseCondition(text: Uint8Array): Condition {
  const refused = (expected: string): Error =>
    badRequest(`where: expected ${expected}, found ${Buffer.from(text).toString() || 'nothing'}`)
  const [, name, operator = '', rest = ''] = CONDITION.exec(toBinaryString(text)) ?? []
  // "a!=b" must not be taken for a condition on the field "a!".
  if (name === undefined || name.endsWith('!')) {
    throw refused('FIELD=VALUE, or a field, one of < <= > >=, and a number')
  }
  const [field, operand] = [fromBinaryString(name), fromBinaryString(rest)]
  if (operator === '=') return { field, accepts: (value) => Buffer.compare(value, operand) === 0 }
  const bound = parseDecimalBytes(operand)
  if (bound === undefined) throw refused(`a number after ${operator}`)
  const accepts = (value: Uint8Array): boolean => {
    const number = parseDecimalBytes(value)
    return number !== undefined && SIGNS[operator]!.includes(new Big(number).cmp(bound))
  }
  return { field, accepts }
}

interface JsonCondition {
  path: JsonPath
  accepts: (value: Scalar) => boolean
}

/** It skips a byte-order mark. */
const UTF8 = new TextDecoder()

/** Enough of a value to see that it is no JSON object or array, unless it begins with white space. */
const HEAD_BYTES = 64
/** The decoded text, the text with wrapped numbers, and the strings that are parsed from it. */
const TEXT_COPIES = 3
/** Values that one step compares. */
const STEP_VALUES = 1024

/** The filter throws VALUE_TOO_LARGE: to skip such a value would make the result wrong. */
function createJsonFilter(conditions: JsonCondition[]): EntryFilter {
  return ({ key, siblings: [winner] }) =>
    winner?.kind === 'register' ? matchJson(key, winner.value, conditions) : undefined
}

function* matchJson(
  key: Uint8Array,
  bytes: Uint8Array,
  conditions: JsonCondition[],
): Steps<Verdict> {
  if (bytes.length > CHUNK_BYTES) {
    if (/^\s*[^\s[{]/.test(UTF8.decode(bytes.subarray(0, HEAD_BYTES)))) return undefined
    yield TEXT_COPIES * bytes.length * (isAscii(bytes) ? 1 : 2)
  }
  const text = UTF8.decode(bytes)
  if (!/^\s*[[{]/.test(text)) return undefined
  const document = yield* parseExactJsonInSteps(text, JSON_NODES_MAX)
  if (document === undefined) return undefined
  if (document === TOO_MANY_NODES) {
    const message = `where-json: ${quoteBytes(Buffer.from(key))} has more than ${JSON_NODES_MAX} JSON nodes; split it, or choose a range without it`
    throw new HearsayError('VALUE_TOO_LARGE', message)
  }
  for (const { path, accepts } of conditions) {
    yield 0
    const values = flatten(valuesAt(document, path))
    let at = 0
    for (; at < values.length; at++) {
      const scalar = toScalar(values[at])
      if (scalar !== undefined && accepts(scalar)) break
      if ((at + 1) % STEP_VALUES === 0) yield 0
    }
    if (at === values.length) return false
  }
  return true
}

function parseJsonCondition(bytes: Uint8Array): JsonCondition {
  const text = UTF8.decode(bytes)
  const refused = (expected: string): Error =>
    badRequest(`where-json: expected ${expected}, found ${text || 'nothing'}`)
  const [, name, operator = '', rest = ''] = JSON_CONDITION.exec(text) ?? []
  const operand = rest.trim()
  // "a!=b", "a=>b" and "a<>b" have operators of other languages.
  if (name === undefined || name.endsWith('!') || /^[=<>]/.test(operand)) {
    throw refused('a path, one of = < <= > >=, and a value')
  }
  const path = parseJsonPath(name.trim())
  if (path === undefined) throw refused('a path such as size.width or tags[0]')
  const isEquality = operator.startsWith('=')
  if (operand === '' && !isEquality) throw refused(`a number or a text after ${operator}`)
  const json = parseExactJson(operand)
  if (/^[[{]/.test(operand) && json !== undefined) {
    throw refused('one value, which may be an element of an array')
  }
  const isQuoted = typeof json === 'string'
  if (!isQuoted && /^"|^'.*'$/s.test(operand)) throw refused('a text in double quotes, or in none')
  const instant = isQuoted ? undefined : parseRfc3339Seconds(operand)
  if (instant !== undefined)
    return { path, accepts: createTimeComparison(operator, operand, instant) }
  if (!isEquality)
    return { path, accepts: createComparison(operator, isQuoted ? json : operand, isQuoted) }
  if (isQuoted) return { path, accepts: (value) => value.type === 'string' && value.text === json }
  const number = parseDecimal(operand)
  const accepts = (value: Scalar): boolean =>
    value.type === 'number' && number !== undefined
      ? parseDecimal(value.text) === number
      : value.text === operand
  return { path, accepts }
}

const TIMESTAMP = /^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(\.\d{1,18})?(Z|[+-]\d\d:\d\d)$/

/** The seconds since 1970 of an RFC 3339 timestamp, exactly. */
function parseRfc3339Seconds(text: string): Big | undefined {
  const [, seconds, fraction = '', zone] = TIMESTAMP.exec(text) ?? []
  const ms = seconds === undefined ? NaN : Date.parse(seconds + zone!)
  return Number.isNaN(ms) ? undefined : new Big(ms / 1000).plus(`0${fraction}`)
}

/** As text, timestamps would sort wrongly if their zones or the lengths of their fractions differ. */
function createTimeComparison(
  operator: string,
  bound: string,
  instant: Big,
): JsonCondition['accepts'] {
  const signs = SIGNS[operator] ?? [0]
  const boundBytes = Buffer.from(bound)
  return ({ type, text }) =>
    type === 'string' &&
    signs.includes(
      parseRfc3339Seconds(text)?.cmp(instant) ?? Buffer.compare(Buffer.from(text), boundBytes),
    )
}

/** A number is not compared with a text, or "n/a" would be greater than every price. A year is, with a date. */
function createComparison(
  operator: string,
  bound: string,
  isQuoted: boolean,
): JsonCondition['accepts'] {
  const signs = SIGNS[operator]!
  const boundNumber = isQuoted ? undefined : parseDecimal(bound)
  const boundBytes = Buffer.from(bound)
  const isYear = /^\d{4}$/.test(bound)
  return ({ type, text }) => {
    if (boundNumber === undefined || (isYear && /^\d{4}-\d\d-\d\d/.test(text))) {
      return type === 'string' && signs.includes(Buffer.compare(Buffer.from(text), boundBytes))
    }
    const number = parseDecimal(text)
    return number !== undefined && signs.includes(new Big(number).cmp(boundNumber))
  }
}
