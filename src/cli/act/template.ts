/** Liquid templates that read the map, with the filters `list`, `get` and `parse_json`. Values are data, never templates. */
import { isUtf8 } from 'node:buffer'
import { readFile } from 'node:fs/promises'
import { ForTag, Liquid, LiquidError, toValue } from 'liquidjs'

import { COLLECTIONS, columnsOf, isCollection } from '../../core/data-types/table.ts'
import { textOf } from '../../client/text.ts'
import { reasonOf } from '../../config/yaml-file.ts'
import { isOutage } from '../../control/client/follow.ts'
import { HearsayError } from '../../errors.ts'
import { formatKey } from '../options/bytes.ts'
import type { Item, View } from './view.ts'

const RENDER_MS_MAX = 60_000
/** Characters and array elements that one rendering may create. */
const RENDER_MEMORY_MAX = 500_000_000
/** In valid JSON. */
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g

/** The text, or why this state of the map gives none. It throws if the daemon could not be read. */
export type Template = (view: View) => Promise<string | HearsayError>

/** Throws BAD_TEMPLATE. A template renders one view at a time. */
export async function loadTemplate(file: string): Promise<Template> {
  let view: View
  const liquid = new Liquid({
    // A misspelt name must not become an empty place in a configuration.
    strictVariables: true,
    strictFilters: true,
    lenientIf: true,
    // As in the original Liquid, `{%-` and `-%}` take all white space on their side.
    greedy: true,
    outputEscape: refuseObject,
    renderLimit: RENDER_MS_MAX,
    memoryLimit: RENDER_MEMORY_MAX,
  })
  // A template is one file: the time limit does not stop one that includes itself.
  for (const tag of ['include', 'render', 'layout']) delete liquid.tags[tag]
  liquid.registerTag('for', StrictForTag)
  liquid.registerFilter('list', (prefix: unknown) => list(view, bytesOf(prefix, 'list')))
  liquid.registerFilter('get', (key: unknown, ...fallback: unknown[]) =>
    get(view, bytesOf(key, 'get'), fallback),
  )
  liquid.registerFilter('parse_json', parseJson)
  const bad = (cause: unknown): HearsayError => {
    const reason = cause instanceof LiquidError ? cause.message : reasonOf(cause)
    return new HearsayError('BAD_TEMPLATE', `${file}: ${reason}`, { cause })
  }
  let parsed: ReturnType<Liquid['parse']>
  try {
    const source = await readFile(file)
    if (!isUtf8(source)) throw new Error('is not UTF-8 text')
    parsed = liquid.parse(source.toString())
  } catch (error) {
    throw bad(error)
  }
  return async (current) => {
    view = current
    try {
      return String(await liquid.render(parsed))
    } catch (error) {
      const cause = error instanceof LiquidError ? error.originalError : undefined
      const isSyncing = cause instanceof HearsayError && cause.code === 'NOT_HERE_YET'
      if (isSyncing || isOutage(cause)) throw cause
      return bad(error)
    }
  }
}

/** Liquid ignores a filter here, and would loop once over the prefix itself. */
class StrictForTag extends ForTag {
  constructor(...args: ConstructorParameters<typeof ForTag>) {
    super(...args)
    const { input, begin, end } = this.collection
    const contentEnd = this.token.contentRange[1]
    if (!input.slice(end, contentEnd).trimStart().startsWith('|')) return
    const value = input.slice(begin, contentEnd).trim()
    throw new Error(
      `"for" takes no filter: write {% assign items = ${value} %}, and loop over items`,
    )
  }
}

/** Liquid would write "[object Object]". It makes the text of everything else itself. */
function refuseObject(value: unknown): string {
  if (Array.isArray(value)) value.forEach(refuseObject)
  else if (value instanceof Object && Object.getPrototypeOf(value) === Object.prototype) {
    throw new Error('an object has no text: name one of its fields, or add "| json"')
  }
  return value as string
}

function bytesOf(input: unknown, filter: string): Uint8Array {
  const text: unknown = toValue(input)
  if (typeof text === 'string') return Buffer.from(text)
  throw new Error(`${filter} needs a text before it, as in "services/" | ${filter}`)
}

async function list(view: View, prefix: Uint8Array): Promise<object[]> {
  const items = await view.list(prefix)
  return items
    .filter(({ key }) => isUtf8(key))
    .map((item) => ({
      key: textOf(item.key),
      name: textOf(item.key.subarray(prefix.length)),
      // A binary value is an error only where it is used.
      get value() {
        return valueOf(item)
      },
    }))
}

async function get(view: View, key: Uint8Array, fallback: unknown[]): Promise<unknown> {
  const item = await view.get(key)
  if (item !== undefined) return valueOf(item)
  if (fallback.length > 0) return fallback[0]
  throw new Error(`${formatKey(key, 'text')} is not in the map ("get: DEFAULT" allows that)`)
}

function valueOf({ key, kind, value, parts = [] }: Item): unknown {
  const text = (bytes: Uint8Array): string => {
    if (isUtf8(bytes)) return textOf(bytes)
    throw new Error(`the value of ${formatKey(key, 'text')} is not UTF-8 text`)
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

function parseJson(text: unknown, ...fallback: unknown[]): unknown {
  try {
    const json = String(toValue(text))
    const data: unknown = JSON.parse(json)
    return /\d{16}/.test(json) ? JSON.parse(json.replace(STRING_OR_NUMBER, keepDigits)) : data
  } catch (cause) {
    if (fallback.length > 0) return fallback[0]
    throw new Error(`parse_json: ${(cause as Error).message}`, { cause })
  }
}

/** A JavaScript number would round a 64-bit id. */
function keepDigits(token: string): string {
  return /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token)) ? `"${token}"` : token
}
