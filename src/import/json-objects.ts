/** JSON objects with `--key`, and `--as-json` or `--as-record`. A string or a field gets the bytes that it has in the file. */
import type { ImportedKey } from '../control/format/import-json.ts'
import { parseExactJson, parseJsonPath, toScalar, valuesAt } from '../control/format/json-path.ts'
import { findStringEnd, findValueEnd } from '../control/format/json-ends.ts'
import { parseUtf8Bytes } from '../control/format/json.ts'
import { parseJson } from '../control/format/json-fault.ts'
import type { TextPlace } from '../control/format/json-fault.ts'
import { badFileError, keyFromTextPair } from './file-key.ts'
import { formatColumnNames, rowToHashKey } from './rows.ts'

/** The keys that are remembered to find a repeated one. It bounds the memory of a file that is streamed. */
export const REMEMBERED_KEYS_MAX = 2_000_000

/** Returns a reader for the objects of one file, in their order. It throws BAD_REQUEST or BAD_IMPORT_LINE. */
export function createObjectReader(
  keyOption: string,
  asRecord: boolean,
): (text: string, start: TextPlace) => ImportedKey {
  const lines = new Map<string, number>()
  return (text, start) => {
    // The second parser only runs to explain the error.
    const object = parseExactJson(text) ?? parseJson(text, start)
    if (!text.startsWith('{')) throw badFileError('--key needs JSON objects, and this is none')
    const cells = keyPartsAtJsonPaths(object, keyOption)
    if (cells === undefined) {
      const names = formatColumnNames(Object.keys(object as object))
      throw badFileError(
        `this object has no text or number at ${JSON.stringify(keyOption)}; its fields are ${names || 'none'}${binaryKeyHint(object, keyOption)}`,
      )
    }
    if (cells.every((cell) => cell.trim() === '')) throw badFileError('the key is empty')
    const key = cells.join('/')
    if (lines.has(key)) {
      throw badFileError(
        `the key ${JSON.stringify(key)} is already on line ${lines.get(key)}; keep one of them, or make the key of several fields: --key A,B`,
      )
    }
    if (lines.size < REMEMBERED_KEYS_MAX) lines.set(key, start.line)
    return keyFromObject(key, text, asRecord)
  }
}

/** `text` is a valid JSON object. Of two members with one name the later counts, as in `JSON.parse`. */
export function keyFromObject(key: string, text: string, asRecord: boolean): ImportedKey {
  if (!asRecord) return keyFromTextPair(key, text)
  const members = new Map<string, string>()
  const separator = /\s*:\s*/y
  for (let at = text.indexOf('"'); at !== -1; at = text.indexOf('"', at)) {
    separator.lastIndex = findStringEnd(text, at)!
    const name = JSON.parse(text.slice(at, separator.lastIndex)) as string
    separator.test(text)
    at = findValueEnd(text, separator.lastIndex)!
    members.set(name, text.slice(separator.lastIndex, at))
  }
  const fields = Array.from(members, ([name, json]) => ({
    field: parseUtf8Bytes(name, 'field'),
    value: Buffer.from(json),
  }))
  return { ...rowToHashKey([key], () => fields), key: parseUtf8Bytes(key, 'key') }
}

/** mongoexport writes a UUID as {"$binary":{"base64":…,"subType":"04"}}. */
export function binaryKeyHint(object: unknown, keyOption: string): string {
  const paths = keyOption.split(',').map((name) => {
    const inner = `${name.trim()}.$binary.base64`
    return keyPartsAtJsonPaths(object, inner) === undefined ? name : inner
  })
  if (keyPartsAtJsonPaths(object, paths.join()) === undefined) return ''
  return `. The key is binary, as a UUID of MongoDB is: --key '${paths.join()}' takes its base64 text`
}

/** The texts at the dotted paths of `--key`. Undefined unless each path has exactly one value, which is not null. */
export function keyPartsAtJsonPaths(object: unknown, keyOption: string): string[] | undefined {
  const cells: string[] = []
  for (const name of keyOption.split(',')) {
    const path = parseJsonPath(name.trim())
    const values = path === undefined ? [] : valuesAt(object, path)
    const scalar = values.length === 1 && values[0] !== null ? toScalar(values[0]) : undefined
    if (scalar === undefined) return undefined
    cells.push(scalar.text)
  }
  return cells
}
