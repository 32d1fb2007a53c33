/** JSON objects with `--key`, in a list or one after another. Each becomes a hash, whose fields are named as settings are. */
import { parseExactJson } from '../control/format/json-path.ts'
import { parseJson } from '../control/format/json.ts'
import { HearsayError } from '../errors.ts'
import { BadLine, badFileError, LeftOut } from './file-key.ts'
import type { FileKey } from './file-key.ts'
import { keyCellsAtPaths } from './json-objects.ts'
import { readJsonSettings } from './json-settings.ts'
import { splitJsonValues } from './json-values.ts'
import { rowToHashKey, keyColumns, formatColumnNames } from './rows.ts'
import type { Field } from './rows.ts'

export function readJsonRows(text: string, leftOut: LeftOut, option: string): FileKey[] {
  return Array.from(splitJsonValues(text), ({ line, column, text: row }) => {
    try {
      parseJson(row, { line, column })
      const cells = keyCellsOf(row, parseRowFields(row, leftOut), option)
      return { line, key: rowToHashKey(cells, () => parseRowFields(row, new LeftOut())) }
    } catch (error) {
      if (!(error instanceof HearsayError)) throw error
      throw new BadLine(line, error.message, error)
    }
  })
}

function parseRowFields(row: string, leftOut: LeftOut): Field[] {
  if (!row.startsWith('{')) throw badFileError('--key needs JSON objects, and this is none')
  return readJsonSettings(row, leftOut).map(({ key }) => ({
    field: key.key,
    value: key.siblings[0]!.value,
  }))
}

function keyCellsOf(row: string, fields: readonly Field[], option: string): string[] {
  const names = fields.map(({ field }) => Buffer.from(field).toString())
  const texts = fields.map(({ value }) => Buffer.from(value).toString())
  if (new Set(names).size < names.length) {
    const twice = names.toSorted().find((name, at, all) => name === all[at + 1])
    throw badFileError(`two fields are called ${JSON.stringify(twice)}`)
  }
  const positions = keyColumns(names, option)
  if (positions !== undefined) return positions.map((at) => texts[at]!)
  const nested = keyCellsAtPaths(parseExactJson(row), option)
  if (nested !== undefined) return nested
  const hasList = texts.some((text) => text.startsWith('[{'))
  throw badFileError(
    `this object has no field ${JSON.stringify(option)}; its fields are ${formatColumnNames(names)}` +
      (hasList ? '. If the rows are a list inside it, take that out first: jq .NAME' : ''),
  )
}
