/** Turns the lines of an export into rows. JSON is passed on as text, so that numbers keep their digits. */
import { COLLECTIONS, isCollection } from '../../api/data-types.ts'
import type { Collection } from '../../api/data-types.ts'
import type { SiblingView } from '../../api/daemon.ts'
import { requireBytesField } from '../../control/format/json.ts'
import type { JsonObject } from '../../control/format/json.ts'
import { isJson } from '../../util/is-json.ts'
import type { TextRule } from '../postgres/sql.ts'

/** A row is held in memory as a whole. Every string fits. */
export const ROW_BYTES_MAX = 64 * 2 ** 20

export interface Row {
  key: Buffer
  /** Absent if the key is. */
  type?: string
  siblings?: number
  expiresAt?: number | undefined
  /** A row has one of these three, unless it is too large. */
  json?: Buffer
  text?: Buffer
  bytes?: Buffer
  isTooLarge?: true
}

export function sizeOf({ key, json, text, bytes }: Row): number {
  return key.length + ((json ?? text ?? bytes)?.length ?? 0)
}

/** One row for each of `keys`. `lines` have those that exist, in the same order. */
export async function* toRows(
  keys: readonly Buffer[],
  lines: AsyncIterable<JsonObject>,
  rule: TextRule,
): AsyncGenerator<Row> {
  let at = 0
  let collection: CollectionRow | undefined
  for await (const line of lines) {
    if (line['continued'] !== true) {
      if (collection !== undefined) yield collection.finish()
      const key = requireBytesField(line, 'key')
      while (!keys[at++]!.equals(key)) yield { key: keys[at - 1]! }
      const siblings = line['siblings'] as (JsonObject & Pick<SiblingView, 'kind' | 'expiresAt'>)[]
      const { kind, expiresAt } = siblings[0]!
      const type = kind === 'register' ? 'string' : kind
      const row = { key, type, expiresAt, siblings: siblings.length }
      collection = isCollection(kind) ? new CollectionRow(row, kind, rule) : undefined
      if (collection === undefined)
        yield withValue(row, requireBytesField(siblings[0]!, 'value'), rule)
    }
    collection?.add(line)
  }
  if (collection !== undefined) yield collection.finish()
  for (const key of keys.slice(at)) yield { key }
}

function withValue(row: Row, bytes: Buffer, rule: TextRule): Row {
  if (row.type === 'unknown' || !rule.isText(bytes)) return Object.assign(row, { bytes })
  return Object.assign(row, isJsonb(bytes.toString(), rule) ? { json: bytes } : { text: bytes })
}

/** A hash or a sorted set as an object, a set or a list as an array. */
class CollectionRow {
  readonly #row: Row
  readonly #kind: Collection
  readonly #rule: TextRule
  readonly #parts: string[] = []
  #bytes = 0
  /** Of the latest field. */
  #fieldSiblings = 0

  constructor(row: Row, kind: Collection, rule: TextRule) {
    this.#row = row
    this.#kind = kind
    this.#rule = rule
  }

  add(line: JsonObject): void {
    for (const part of line[COLLECTIONS[this.#kind].parts] as JsonObject[]) {
      if (this.#bytes > ROW_BYTES_MAX) return
      // Of the concurrent values of a field, the one that is shown comes last.
      const isBeside = part['beside'] === true
      if (isBeside) this.#bytes -= Buffer.byteLength(this.#parts.pop()!)
      this.#fieldSiblings = isBeside ? this.#fieldSiblings + 1 : 1
      this.#row.siblings = Math.max(this.#row.siblings!, this.#fieldSiblings)
      const json = this.#format(part)
      this.#parts.push(json)
      this.#bytes += Buffer.byteLength(json)
    }
  }

  finish(): Row {
    if (this.#bytes > ROW_BYTES_MAX) return { ...this.#row, isTooLarge: true }
    const parts = this.#parts.join()
    const isObject = this.#kind === 'hash' || this.#kind === 'zset'
    return Object.assign(this.#row, { json: Buffer.from(isObject ? `{${parts}}` : `[${parts}]`) })
  }

  #format(part: JsonObject): string {
    if (this.#kind === 'list') return this.#value(requireBytesField(part, 'value'))
    if (this.#kind === 'hash')
      return `${this.#string(requireBytesField(part, 'field'))}:${this.#value(requireBytesField(part, 'value'))}`
    const member = this.#string(requireBytesField(part, 'member'))
    return this.#kind === 'set' ? member : `${member}:${JSON.stringify(part['score'])}`
  }

  #value(bytes: Buffer): string {
    const text = this.#rule.isText(bytes) ? bytes.toString() : ''
    if (!isJsonb(text, this.#rule)) return this.#string(bytes)
    // A JSON string that looks like `bytea` gets that notation too, so that a reader can tell it from bytes.
    const embedded = /^\s*"\\/.test(text) ? (JSON.parse(text) as string) : ''
    return embedded.startsWith('\\x') ? this.#string(Buffer.from(embedded)) : text
  }

  /** Other bytes get the notation of `bytea`. So does text that looks like it, or two names could become one. */
  #string(bytes: Buffer): string {
    const isPlain = this.#rule.isText(bytes) && bytes.toString('latin1', 0, 2) !== '\\x'
    return JSON.stringify(isPlain ? bytes.toString() : `\\x${bytes.toString('hex')}`)
  }
}

/** `jsonb` takes no NUL and no lone surrogate, and its numbers have limits. */
function isJsonb(text: string, { isUnicode }: TextRule): boolean {
  // Most plain text ends here, which spares the cost of an exception.
  if (!/^\s*(?:["[{]|-?\d|true|false|null)/.test(text) || !isJson(text)) return false
  if (!/\\u|\de[+-]?\d{5}/i.test(text)) return true
  if (!isUnicode && /\\u(?!00[0-7])/.test(text.replaceAll('\\\\', ''))) return false
  const rest = text.replaceAll(/\\[^u]|\\ud[89ab]..\\ud[c-f]../gi, '')
  return (
    !/\\u(?:0000|d[89a-f])/i.test(rest) && !/e[+-]?\d{5}/i.test(rest.replaceAll(/"[^"]*"/g, ''))
  )
}

/** A line of `--dry-run`, with the names of the columns. */
export function formatRow(map: string, row: Row, rule: TextRule): string {
  const { key, type, siblings, expiresAt, json, text, bytes } = row
  const hex = (some?: Buffer) => some && `\\x${some.toString('hex')}`
  const columns = JSON.stringify({
    map,
    ...(rule.isText(key) ? { key: key.toString() } : { key_bytes: hex(key) }),
    type,
    siblings,
    expires_at: expiresAt && new Date(expiresAt),
    value_text: text?.toString(),
    value_bytes: hex(bytes),
  })
  if (json === undefined) return `${columns}\n`
  // In JSON, a line break can only be white space.
  return `${columns.slice(0, -1)},"value":${json.toString().replaceAll(/[\r\n]/g, ' ')}}\n`
}
