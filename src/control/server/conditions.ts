/**
 * The filter of a listing. A condition is a name, an operator and an operand. The name ends at the first operator, so an operand
 * needs no escapes. Numbers are compared exactly, as decimals.
 *
 * `where` names a field of a hash, and `where-json` a path in a string that is JSON, or in a hash whose fields are.
 * docs/guides/queries.md has the rules. Each condition also has a lookup, which must select every value that it accepts.
 */
import { isAscii } from 'node:buffer'
import { Big } from 'big.js'
import type { EntryView, Kinds } from '../../api/daemon.ts'
import type { IndexDefinition, IndexQuery } from '../../api/indexes.ts'
import { COLLECTIONS } from '../../api/data-types.ts'
import { parseDecimalBytes, parseDecimal } from '../../core/data-types/index.ts'
import { fromBinaryString, toBinaryString } from '../../core/dots/bytes.ts'
import { HearsayError } from '../../errors.ts'
import { quoteBytes } from '../../text/escapes.ts'
import { valueBytesOf } from '../../util/deferred-value.ts'
import { runAllSteps } from '../../util/run-all-steps.ts'
import { paginateElements } from '../format/collection-json.ts'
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
import {
  CHUNK_BYTES,
  CONDITIONS_MAX,
  FILTERED_AT_ONCE_BYTES_MAX,
  JSON_NODES_MAX,
  SCAN_KEYS_MAX,
} from '../format/limits.ts'
import { numberTerm, SEVERAL, TAGS, termsBy, textTerm, withIntersections } from './terms.ts'
import type { OrderedLookup } from './terms.ts'

/** Whether a key meets all conditions. Undefined if it is no candidate: no hash for `where`, neither a hash nor JSON for `where-json`. */
export type Verdict = boolean | undefined

/** The work on a large value or hash is done in steps, which have not begun when they are returned. */
type Judge = (entry: EntryView) => Verdict | Steps<Verdict>

export interface EntryFilter {
  judge: Judge
  query: IndexQuery
}

const CONDITION = /^([^=<>]+)(=|[<>]=?)(.*)$/s
const JSON_CONDITION = /^((?:\\.|[^\\=<>])+)(==?|[<>]=?)(.*)$/s

/** The results of a comparison that each operator accepts. */
const SIGNS: Record<string, number[]> = { '<': [-1], '<=': [-1, 0], '>': [1], '>=': [0, 1] }

/** Undefined without conditions. Of concurrent values, the winner counts. Throws BAD_REQUEST. */
export function parseFilter(
  collections: Kinds,
  where: Uint8Array[],
  whereJson: Uint8Array[],
  siblings: boolean,
): EntryFilter | undefined {
  if (where.length > 0 && whereJson.length > 0) {
    throw badRequest('give where or where-json, not both: where-json also selects hashes')
  }
  if (where.length + whereJson.length > CONDITIONS_MAX) {
    const name = where.length > 0 ? 'where' : 'where-json'
    throw badRequest(`${name}: at most ${CONDITIONS_MAX} conditions`)
  }
  const [ofFields, ofJson] = [where.map(parseCondition), whereJson.map(parseJsonCondition)]
  const judges: Judge[] = []
  if (ofFields.length > 0) judges.push((entry) => matchFields(collections, entry, ofFields))
  if (ofJson.length > 0) judges.push((entry) => matchJson(collections, entry, ofJson))
  if (siblings) judges.push((entry) => hasSiblings(collections, entry))
  if (judges.length === 0) return undefined
  const lookups = withIntersections([...ofFields, ...ofJson].map(({ lookup }) => lookup))
  return { judge: judges.reduce(both), query: { lookups, siblings } }
}

function both(first: Judge, second: Judge): Judge {
  function* inSteps(steps: Steps<Verdict>, entry: EntryView): Steps<Verdict> {
    const verdict = yield* steps
    const next = verdict && second(entry)
    return typeof next === 'object' ? yield* next : next
  }
  return (entry) => {
    const verdict = first(entry)
    return typeof verdict === 'object' ? inSteps(verdict, entry) : verdict && second(entry)
  }
}

/** Whether a key has several values or types, or is a hash with a field that has several values. */
function hasSiblings(collections: Kinds, { key, siblings }: EntryView): Verdict | Steps<Verdict> {
  const { kind, size = 0 } = siblings[0]!
  if (siblings.length > 1 || kind !== 'hash') return siblings.length > 1
  const steps = hasFieldWithSiblings(collections, key)
  return size > SCAN_KEYS_MAX ? steps : runAllSteps(steps)
}

function* hasFieldWithSiblings(collections: Kinds, key: Uint8Array): Steps<Verdict> {
  for (const page of paginateElements(collections, key, COLLECTIONS.hash)) {
    if (page.some(({ siblings }) => siblings.length > 1)) return true
    yield 0
  }
  return false
}

interface Condition {
  accepts: (value: Uint8Array) => boolean
  lookup: OrderedLookup
}

function matchFields(
  collections: Kinds,
  { key, siblings }: EntryView,
  conditions: Condition[],
): Verdict {
  if (siblings[0]?.kind !== 'hash') return undefined
  return conditions.every(({ lookup, accepts }) => {
    const value = collections.field(key, lookup.index.field)?.siblings[0]?.value
    return value !== undefined && accepts(value)
  })
}

function termsOfField(value: Uint8Array): string[] {
  return [textTerm(TAGS.text, value), ...termsOfDecimal(parseDecimalBytes(value))]
}

function termsOfDecimal(decimal: string | undefined): string[] {
  return decimal === undefined ? [] : [numberTerm(TAGS.number, new Big(decimal))]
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
  const index = { name: `field ${name}`, field, readsStrings: false, termsOf: termsOfField }
  if (operator === '=') {
    const lookup = { index, terms: [termsBy(operator, textTerm(TAGS.text, operand))] }
    return { accepts: (value) => Buffer.compare(value, operand) === 0, lookup }
  }
  const bound = parseDecimalBytes(operand)
  if (bound === undefined) throw refused(`a number after ${operator}`)
  const accepts = (value: Uint8Array): boolean => {
    const number = parseDecimalBytes(value)
    return number !== undefined && SIGNS[operator]!.includes(new Big(number).cmp(bound))
  }
  const terms = termsOfDecimal(bound).map((term) => termsBy(operator, term))
  return { accepts, lookup: { index, terms, order: 'number' } }
}

interface JsonCondition {
  path: JsonPath
  accepts: (value: Scalar) => boolean
  lookup: OrderedLookup
}

type Comparison = Pick<JsonCondition, 'accepts'> & Omit<OrderedLookup, 'index'>

/** It skips a byte-order mark. */
const UTF8 = new TextDecoder()

/** Enough of a value to see that it is no JSON object or array, unless it begins with white space. */
const HEAD_BYTES = 64
/** The decoded text, the text with wrapped numbers, and the strings that are parsed from it. */
const TEXT_COPIES = 3
/** Values that one step compares. */
const STEP_VALUES = 1024

const CONTAINER = /^\s*[[{]/
const DATE = /^\d{4}-\d\d-\d\d/

/** A value that conditions look into: a string, or the field that the first step of their paths names. */
interface Source {
  stored: { value: Uint8Array } | undefined
  field?: string
  conditions: JsonCondition[]
}

function matchJson(
  collections: Kinds,
  { key, siblings: [winner] }: EntryView,
  conditions: JsonCondition[],
): Verdict | Steps<Verdict> {
  if (winner?.kind !== 'register' && winner?.kind !== 'hash') return undefined
  const sources: Source[] =
    winner.kind === 'register'
      ? [{ stored: winner, conditions }]
      : [...new Set(conditions.map(({ path }) => path[0]!))].map((field) => ({
          stored: collections.field(key, Buffer.from(field))?.siblings[0],
          field,
          conditions: conditions.filter(({ path }) => path[0] === field),
        }))
  const steps = matchSources(key, sources)
  const isLarge = ({ stored }: Source): boolean =>
    stored !== undefined && valueBytesOf(stored) > FILTERED_AT_ONCE_BYTES_MAX
  return sources.some(isLarge) ? steps : runAllSteps(steps)
}

/** Throws VALUE_TOO_LARGE: to skip such a value would make the result wrong. */
function* matchSources(key: Uint8Array, sources: Source[]): Steps<Verdict> {
  for (const { stored, field, conditions } of sources) {
    if (stored === undefined) return false
    const document = yield* parseDocument(stored.value, field)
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
  }
  return true
}

/** Undefined for a string that is no JSON object or array. A field gives an object with that one member, a text if it is not JSON. */
function* parseDocument(bytes: Uint8Array, field: string | undefined): Steps<unknown> {
  if (bytes.length > CHUNK_BYTES) {
    const isScalar = /^\s*[^\s[{]/.test(UTF8.decode(bytes.subarray(0, HEAD_BYTES)))
    if (isScalar && field === undefined) return undefined
    yield TEXT_COPIES * bytes.length * (isAscii(bytes) ? 1 : 2)
  }
  const text = UTF8.decode(bytes)
  const isContainer = CONTAINER.test(text)
  if (!isContainer && field === undefined) return undefined
  const json = yield* parseExactJsonInSteps(text, isContainer ? JSON_NODES_MAX : Infinity)
  if (field === undefined || json === TOO_MANY_NODES) return json
  // A number that stands alone has been rounded.
  if (typeof json === 'number') return { [field]: { $numberDecimal: text.trim() } }
  return { [field]: json === undefined ? text : json }
}

function jsonIndexOf(path: JsonPath): IndexDefinition {
  return {
    name: `json ${JSON.stringify(path)}`,
    field: Buffer.from(path[0]!),
    readsStrings: true,
    termsOf(bytes, isField) {
      const document = runAllSteps(parseDocument(bytes, isField ? path[0] : undefined))
      const scalars = flatten(valuesAt(document, path)).map(toScalar)
      const terms = scalars.filter((one) => one !== undefined).map(termsOfScalar)
      return terms.length === 1 ? terms[0]! : [...terms.flat(), ...(terms[1] ? [SEVERAL] : [])]
    },
  }
}

function termsOfScalar({ type, text }: Scalar): string[] {
  const terms = termsOfDecimal(parseDecimal(text))
  if (type === 'number' && terms.length > 0) return terms
  const instant = parseRfc3339Seconds(text)
  return [termOfText(text), ...terms, ...(instant ? [numberTerm(TAGS.instant, instant)] : [])]
}

function termOfText(text: string): string {
  return textTerm(DATE.test(text) ? TAGS.date : TAGS.text, Buffer.from(text))
}

function textsBy(operator: string, bound: Uint8Array): Comparison['terms'] {
  return [TAGS.text, TAGS.date].map((tag) => termsBy(operator, textTerm(tag, bound)))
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
  // A failed parse is slow, and most operands are bare texts.
  const json = /^[[{"]/.test(operand) ? parseExactJson(operand) : undefined
  if (/^[[{]/.test(operand) && json !== undefined) {
    throw refused('one value, which may be an element of an array')
  }
  const isQuoted = typeof json === 'string'
  if (!isQuoted && /^"|^'.*'$/s.test(operand)) throw refused('a text in double quotes, or in none')
  const instant = isQuoted ? undefined : parseRfc3339Seconds(operand)
  const value = isQuoted ? json : operand
  const { accepts, ...lookup } =
    instant !== undefined
      ? createTimeComparison(operator, operand, instant)
      : isEquality
        ? createEquality(value, isQuoted)
        : createComparison(operator, value, isQuoted)
  return { path, accepts, lookup: { index: jsonIndexOf(path), ...lookup } }
}

function createEquality(operand: string, isQuoted: boolean): Comparison {
  const number = isQuoted ? undefined : parseDecimal(operand)
  const [term = termOfText(operand)] = termsOfDecimal(number)
  const accepts = ({ type, text }: Scalar): boolean => {
    if (isQuoted) return type === 'string' && text === operand
    return type === 'number' && number !== undefined
      ? parseDecimal(text) === number
      : text === operand
  }
  return { accepts, terms: [termsBy('=', term)] }
}

const TIMESTAMP = /^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(\.\d{1,18})?(Z|[+-]\d\d:\d\d)$/

/** The seconds since 1970 of an RFC 3339 timestamp, exactly. */
function parseRfc3339Seconds(text: string): Big | undefined {
  const [, seconds, fraction = '', zone] = TIMESTAMP.exec(text) ?? []
  const ms = seconds === undefined ? NaN : Date.parse(seconds + zone!)
  return Number.isNaN(ms) ? undefined : new Big(ms / 1000).plus(`0${fraction}`)
}

/** As text, timestamps would sort wrongly if their zones or the lengths of their fractions differ. */
function createTimeComparison(operator: string, bound: string, instant: Big): Comparison {
  const signs = SIGNS[operator] ?? [0]
  const boundBytes = Buffer.from(bound)
  const accepts = ({ type, text }: Scalar): boolean =>
    type === 'string' &&
    signs.includes(
      parseRfc3339Seconds(text)?.cmp(instant) ?? Buffer.compare(Buffer.from(text), boundBytes),
    )
  const terms = [
    termsBy(operator, numberTerm(TAGS.instant, instant)),
    ...textsBy(operator, boundBytes),
  ]
  return { accepts, terms, order: 'time' }
}

/** A number is not compared with a text, or "n/a" would be greater than every price. A year is, with a date. */
function createComparison(operator: string, bound: string, isQuoted: boolean): Comparison {
  const signs = SIGNS[operator]!
  const boundNumber = isQuoted ? undefined : parseDecimal(bound)
  const boundBytes = Buffer.from(bound)
  const isYear = /^\d{4}$/.test(bound)
  const accepts = ({ type, text }: Scalar): boolean => {
    if (boundNumber === undefined || (isYear && DATE.test(text))) {
      return type === 'string' && signs.includes(Buffer.compare(Buffer.from(text), boundBytes))
    }
    const number = parseDecimal(text)
    return number !== undefined && signs.includes(new Big(number).cmp(boundNumber))
  }
  if (boundNumber === undefined)
    return { accepts, terms: textsBy(operator, boundBytes), order: 'text' }
  const bounds = [
    ...termsOfDecimal(boundNumber),
    ...(isYear ? [textTerm(TAGS.date, boundBytes)] : []),
  ]
  return { accepts, terms: bounds.map((term) => termsBy(operator, term)), order: 'number' }
}
