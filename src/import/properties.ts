/** Java properties, as `Properties.load` reads them. Messages never show a value, because it may be a password. */
import { badFileError, addLineNumberToErrors, keyFromTextPair } from './file-key.ts'
import type { FileKey, SkipReport } from './file-key.ts'

/** A name ends at the first white space, `=` or `:` that is not escaped. */
const NAME = /^((?:[^\\ \t\f=:]|\\[^])*)[ \t\f]*[=:]?[ \t\f]*/
const ESCAPES: Readonly<Record<string, string>> = { t: '\t', n: '\n', f: '\f', r: '\r' }

/** Whether a line has an escape outside of quotation marks that only Java would expand. */
export function hasJavaEscapes(text: string): boolean {
  return /^[^#"'\r\n]*\\(?:u[\da-fA-F]{4}|[:=!#\\]|$)/m.test(text)
}

/** If a name is set twice, the later value counts. */
export function readProperties(text: string, skipReport: SkipReport): FileKey[] {
  const keys = new Map<string, FileKey>()
  for (const { line, content } of logicalLines(text)) {
    addLineNumberToErrors(line, () => {
      const [before, written = ''] = NAME.exec(content)!
      const name = unescapeProperty(written)
      if (keys.delete(name)) skipReport.add('earlier value', ' of a name that is set again')
      keys.set(name, {
        line,
        key: keyFromTextPair(name, unescapeProperty(content.slice(before.length))),
      })
    })
  }
  return [...keys.values()]
}

/** Without blank lines and comments. An odd number of backslashes at the end of a line continues it. */
function* logicalLines(text: string): Generator<{ line: number; content: string }> {
  let line = 0
  let content = ''
  for (const [at, whole] of text.split(/\r\n?|\n/).entries()) {
    const part = whole.replace(/^[ \t\f]+/, '')
    if (content === '') {
      if (/^(?:[#!]|$)/.test(part)) continue
      line = at + 1
    }
    const isContinued = part.replaceAll('\\\\', '').endsWith('\\')
    content += isContinued ? part.slice(0, -1) : part
    if (isContinued) continue
    yield { line, content }
    content = ''
  }
  if (content !== '') yield { line, content }
}

function unescapeProperty(text: string): string {
  return text.replaceAll(/\\(u[\da-fA-F]{4}|[^])/g, (_, escape: string) => {
    if (escape === 'u')
      throw badFileError('\\u needs four hexadecimal digits; write a backslash as \\\\')
    if (escape.length > 1) return String.fromCharCode(Number.parseInt(escape.slice(1), 16))
    return ESCAPES[escape] ?? escape
  })
}
