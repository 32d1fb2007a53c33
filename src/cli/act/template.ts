/** Liquid templates that read the map, with a few filters of their own. Values are data, never templates. */
import { isUtf8 } from 'node:buffer'
import { readFile } from 'node:fs/promises'
import type { Big } from 'big.js'
import { LiquidError, toValue } from 'liquidjs'

import { COLLECTIONS, columnsOf, isCollection } from '../../api/data-types.ts'
import { decodeUtf8 } from '../../client/text.ts'
import { describeFileError } from '../../config/yaml-file.ts'
import type { DelimitedListOptions } from '../../control/client/client.ts'
import { isOutage } from '../../control/client/reconnecting-watch.ts'
import { HearsayError } from '../../errors.ts'
import { formatKey } from '../../terminal/bytes.ts'
import { printToStderr } from '../../terminal/output.ts'
import { valueAtPath, createStrictLiquid } from './strict-liquid.ts'
import { parseListArguments, parseRangeArguments } from './template-queries.ts'
import {
  parseBoolean,
  Decimal,
  toDecimal,
  BooleanParsedFromText,
  coerceByDefaultType,
} from './template-values.ts'
import type { Item, TrackedMapView } from './tracked-map-view.ts'

/** Matches the strings and numbers of valid JSON. */
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g

/** The text, or why this state of the map gives none. It throws if the daemon could not be read. */
export type Template = (view: TrackedMapView) => Promise<string | HearsayError>

/** The counters of one rendering, by their digits. `uniq` and `group_by` need equal counters to be the same object. */
type DecimalCache = Map<string, Decimal>

/** Throws BAD_TEMPLATE. A template renders one view at a time. */
export async function loadTemplate(file: string): Promise<Template> {
  let view: TrackedMapView
  let counters: DecimalCache
  const warned = new Set<string>()
  const warn = (message: string): void => {
    if (!warned.has(message)) printToStderr(`warning: ${file}: ${message}`)
    warned.add(message)
  }
  const liquid = createStrictLiquid(warn)
  liquid.registerFilter('list', (prefix: unknown, ...args: unknown[]) =>
    listEntriesForTemplate(
      view,
      requireTextInput(prefix, 'list'),
      parseListArguments(args, warn),
      counters,
    ),
  )
  liquid.registerFilter('count', (prefix: unknown, ...args: unknown[]) =>
    view.count(requireTextInput(prefix, 'count'), parseListArguments(args, warn)),
  )
  liquid.registerFilter('zrange', async (key: unknown, ...args: unknown[]) =>
    toTemplateValue(
      await view.zrange(requireTextInput(key, 'zrange'), parseRangeArguments(args)),
      counters,
    ),
  )
  liquid.registerFilter('get', (key: unknown, ...fallback: unknown[]) =>
    applyGetFilter(view, requireTextInput(key, 'get'), fallback, counters),
  )
  liquid.registerFilter('env', readEnvVariable)
  liquid.registerFilter('parse_json', parseJson)
  liquid.registerFilter('to_boolean', toBoolean)
  liquid.registerFilter('to_number', toNumberOrDecimal)
  liquid.registerFilter('sort_numeric', sortNumeric)
  const daemon = {
    get name() {
      return view.daemonName()
    },
  }
  const bad = (cause: unknown): HearsayError => {
    const reason = cause instanceof LiquidError ? cause.message : describeFileError(cause)
    return new HearsayError('BAD_TEMPLATE', `${file}: ${reason}`, { cause })
  }
  let parsed: ReturnType<typeof liquid.parse>
  try {
    const source = await readFile(file)
    if (!isUtf8(source)) throw new Error('is not UTF-8 text')
    parsed = liquid.parse(source.toString())
  } catch (error) {
    throw bad(error)
  }
  return async (current) => {
    view = current
    counters = new Map()
    try {
      return String(await liquid.render(parsed, { daemon }))
    } catch (error) {
      const cause = error instanceof LiquidError ? error.originalError : undefined
      const code = cause instanceof HearsayError ? cause.code : undefined
      if (code === 'NOT_HERE_YET' || code === 'VIEW_ENDED' || isOutage(cause)) throw cause
      return bad(error)
    }
  }
}

function requireTextInput(input: unknown, filter: string): Uint8Array {
  const text: unknown =
    input instanceof Decimal || input instanceof BooleanParsedFromText
      ? String(input)
      : toValue(input)
  if (typeof text === 'string') return Buffer.from(text)
  throw new Error(`${filter} needs a text before it, as in "services/" | ${filter}`)
}

async function listEntriesForTemplate(
  view: TrackedMapView,
  prefix: Uint8Array,
  query: DelimitedListOptions | undefined,
  counters: DecimalCache,
): Promise<object[]> {
  const items = await (query === undefined ? view.list(prefix) : view.queryKeys(prefix, query))
  return items
    .filter(({ key }) => isUtf8(key))
    .map((item) => ({
      key: decodeUtf8(item.key),
      name: decodeUtf8(item.key.subarray(prefix.length)),
      ...(query?.delimiter && { folder: item.isFolder === true }),
      // A binary value is an error only where it is used.
      get value() {
        return toTemplateValue(item, counters)
      },
    }))
}

async function applyGetFilter(
  view: TrackedMapView,
  key: Uint8Array,
  fallback: unknown[],
  counters: DecimalCache,
): Promise<unknown> {
  const item = await view.get(key)
  if (item !== undefined) return coerceByDefaultType(toTemplateValue(item, counters), fallback[0])
  if (fallback.length > 0) return fallback[0]
  throw new Error(`${formatKey(key, 'text')} is not in the map ("get: DEFAULT" allows that)`)
}

function toTemplateValue({ key, kind, value, parts = [] }: Item, counters: DecimalCache): unknown {
  const text = (bytes: Uint8Array): string => {
    if (isUtf8(bytes)) return decodeUtf8(bytes)
    throw new Error(`the value of ${formatKey(key, 'text')} is not UTF-8 text`)
  }
  if (kind === 'counter') {
    const digits = text(value)
    if (!counters.has(digits)) counters.set(digits, new Decimal(digits))
    return counters.get(digits)
  }
  if (!isCollection(kind)) return text(value)
  const columns = columnsOf(COLLECTIONS[kind])
  const rows = parts.map((part) =>
    columns.map((column) => (column === 'score' ? part.score : text(part[column]!))),
  )
  if (columns.length === 1) return rows.flat()
  // An object would lose the order of names that are numbers.
  if (COLLECTIONS[kind].order === undefined) return Object.fromEntries(rows)
  return rows.map((row) => Object.fromEntries(columns.map((column, at) => [column, row[at]])))
}

function readEnvVariable(name: unknown, ...fallback: unknown[]): unknown {
  const variable = decodeUtf8(requireTextInput(name, 'env'))
  if (Object.hasOwn(process.env, variable))
    return coerceByDefaultType(process.env[variable], fallback[0])
  if (fallback.length > 0) return fallback[0]
  throw new Error(`the environment variable ${variable} is not set ("env: DEFAULT" allows that)`)
}

/** Messages never show a value, because it may be a password. */
function toBoolean(input: unknown): boolean {
  const value: unknown = toValue(input)
  const result = ['string', 'number', 'boolean'].includes(typeof value)
    ? parseBoolean(String(value))
    : undefined
  if (result !== undefined) return result
  throw new Error('to_boolean: the value is none of true, yes, on, 1, false, no, off, 0')
}

function requireNumberInput(input: unknown, filter: string): Big {
  const number = toDecimal(input instanceof BooleanParsedFromText ? String(input) : toValue(input))
  if (number === undefined) throw new Error(`${filter}: the value is no decimal number`)
  return number
}

function toNumberOrDecimal(input: unknown): unknown {
  const exact = new Decimal(requireNumberInput(input, 'to_number').toFixed())
  return typeof exact.valueOf() === 'number' ? exact.valueOf() : exact
}

function sortNumeric(input: unknown, path?: unknown): unknown[] {
  if (!Array.isArray(input)) throw new Error('sort_numeric needs a collection before it')
  return input
    .map((element: unknown) => ({
      element,
      by: requireNumberInput(valueAtPath(element, path), 'sort_numeric'),
    }))
    .sort((a, b) => a.by.cmp(b.by))
    .map(({ element }) => element)
}

function parseJson(text: unknown, ...fallback: unknown[]): unknown {
  try {
    if (Array.isArray(text) && text.length > 1) throw new Error('a collection has no text')
    const json = String(toValue(text))
    const data: unknown = JSON.parse(json)
    return /\d{16}/.test(json)
      ? JSON.parse(json.replace(STRING_OR_NUMBER, preserveLargeIntegers))
      : data
  } catch (cause) {
    if (fallback.length > 0) return fallback[0]
    throw new Error(`parse_json: ${(cause as Error).message}`, { cause })
  }
}

/** A JavaScript number would round a 64-bit id. */
function preserveLargeIntegers(token: string): string {
  return /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token)) ? `"${token}"` : token
}
