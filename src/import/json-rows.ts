/** JSON objects with `--key`, in a list or one after another. Each becomes a hash, whose fields are named as settings are. */
import { parseExactJson } from '../control/format/json-path.ts'
import { HearsayError } from '../errors.ts'
import { BadLine, badFileError, SkipReport } from './file-key.ts'
import type { FileKey } from './file-key.ts'
import { binaryKeyHint, keyPartsAtJsonPaths } from './json-objects.ts'
import { readJsonSettings } from './json-settings.ts'
import { splitJsonValues } from './json-values.ts'
import { rowToHashKey, keyColumns, formatColumnNames } from './rows.ts'
import type { Field } from './rows.ts'
import { parseJson } from '../control/format/json-fault.ts'

export function readJsonRows(text: string, skipReport: SkipReport, keyOption: string): FileKey[] {
  return Array.from(splitJsonValues(text), ({ line, column, text: row }) => {
    try {
      parseJson(row, { line, column })
      const cells = keyColumnValues(row, parseRowFields(row, skipReport), keyOption)
      return { line, key: rowToHashKey(cells, () => parseRowFields(row, new SkipReport())) }
    } catch (error) {
      if (!(error instanceof HearsayError)) throw error
      throw new BadLine(line, error.message, error)
    }
  })
}

function parseRowFields(row: string, skipReport: SkipReport): Field[] {
  if (!row.startsWith('{')) throw badFileError('--key needs JSON objects, and this is none')
  return readJsonSettings(row, skipReport).map(({ key }) => ({
    field: key.key,
    value: key.siblings[0]!.value,
  }))
}

function keyColumnValues(row: string, fields: readonly Field[], keyOption: string): string[] {
  const names = fields.map(({ field }) => Buffer.from(field).toString())
  const texts = fields.map(({ value }) => Buffer.from(value).toString())
  if (new Set(names).size < names.length) {
    const twice = names.toSorted().find((name, at, all) => name === all[at + 1])
    throw badFileError(`two fields are called ${JSON.stringify(twice)}`)
  }
  const positions = keyColumns(names, keyOption)
  if (positions !== undefined) return positions.map((at) => texts[at]!)
  const nested = keyPartsAtJsonPaths(parseExactJson(row), keyOption)
  if (nested !== undefined) return nested
  const hasList = texts.some((text) => text.startsWith('[{'))
  throw badFileError(
    `this object has no field ${JSON.stringify(keyOption)}; its fields are ${formatColumnNames(names)}` +
      binaryKeyHint(parseExactJson(row), keyOption) +
      (hasList ? '. If the rows are a list inside it, take that out first: jq .NAME' : ''),
  )
}
