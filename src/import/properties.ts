/** Java properties, as `Properties.load` reads them. Messages never show a value, because it may be a password. */
import { Properties } from 'properties-file/parser'
import { BadLine, addLineNumberToErrors, keyFromTextPair } from './file-key.ts'
import type { FileKey, SkipReport } from './file-key.ts'

/** Whether a line has an escape outside of quotation marks that only Java would expand. */
export function hasJavaEscapes(text: string): boolean {
  return /^[^#"'\r\n]*\\(?:u[\da-fA-F]{4}|[:=!#\\]|$)/m.test(text)
}

/** If a name is set twice, the later value counts. */
export function readProperties(text: string, skipReport: SkipReport): FileKey[] {
  const keys = new Map<string, FileKey>()
  for (const { key, value, startingLineNumber: line } of parseProperties(text)) {
    if (keys.delete(key)) skipReport.add('earlier value', ' of a name that is set again')
    keys.set(key, { line, key: addLineNumberToErrors(line, () => keyFromTextPair(key, value)) })
  }
  return [...keys.values()]
}

function parseProperties(text: string) {
  try {
    return new Properties(text).getProperties()
  } catch {
    // The parser's only error names no line, and quotes the value.
    const lines = text.split(/\r\n?|\n/).map((line) => line.replaceAll('\\\\', ''))
    const at = lines.findIndex((line) => /^(?!\s*[#!]).*\\u(?![\da-fA-F]{4})/.test(line))
    throw new BadLine(at + 1 || 1, '\\u needs four hexadecimal digits; write a backslash as \\\\')
  }
}
