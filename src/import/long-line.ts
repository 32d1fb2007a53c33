/**
 * A line of an export that is too long to be parsed at once: a key with many concurrent values, or with very large ones.
 * Its values are separated as bytes, and parsed one by one.
 */
import { isUtf8 } from 'node:buffer'

import type { ImportedKey, ImportedValue } from '../control/format/import-json.ts'
import { badFileError } from './file-key.ts'
import type { JsonForm, SkipReport } from './file-key.ts'
import { readKeyInFormat } from './json-document.ts'
import { findValueEnd } from '../control/format/json-ends.ts'
import { parseJson } from '../control/format/json-fault.ts'

/** The first long value begins after it. Inside a key, its quotation marks would have backslashes. */
const VALUES = '"siblings":['

/** The key and the version token come before the values. */
const HEAD_BYTES_MAX = 64 * 1024

const COMMA = 0x2c
const END_OF_LIST = 0x5d
const OPEN = 0x7b

export function parseOversizedExportLine(
  line: Buffer,
  format: JsonForm,
  skipReport: SkipReport,
): ImportedKey {
  const found = line.subarray(0, HEAD_BYTES_MAX).indexOf(VALUES)
  if (found === -1)
    throw badFileError(`the line has ${line.length} bytes: no value can be that long`)
  const siblings: ImportedValue[] = []
  let key: Uint8Array = new Uint8Array(0)
  let at = found + VALUES.length
  const head = decodeUtf8Slice(line, 0, at)
  while (line[at] !== END_OF_LIST) {
    const end = findValueEnd(line, at)
    if (end === undefined) throw badFileError('the line is truncated')
    // Each value is read like a separate key, so that the same code checks all of them.
    const one = readKeyInFormat(
      format,
      parseJson(`${head}${decodeUtf8Slice(line, at, end)}]}`),
      skipReport,
    )
    key = one.key
    siblings.push(...one.siblings)
    if (line[end] === COMMA && line[end + 1] === OPEN) at = end + 1
    else if (line[end] === END_OF_LIST) at = end
    else throw badFileError('not JSON: two values need one comma between them')
  }
  parseJson(head + decodeUtf8Slice(line, at, line.length))
  return { key, siblings }
}

function decodeUtf8Slice(line: Buffer, from: number, to: number): string {
  const part = line.subarray(from, to)
  if (isUtf8(part)) return part.toString('utf8')
  throw badFileError('not UTF-8 text')
}
