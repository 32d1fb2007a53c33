/**
 * `.env` files: NAME=value.
 *
 * This reader accepts what dotenv and Docker Compose read in the same way. Where they differ (variables, most escapes, a #
 * without a space before it) it refuses the line, or with `literal` takes the text literally. Messages never show a value,
 * because it may be a password.
 */
import { BadLine, addLineNumberToErrors, keyFromTextPair } from './file-key.ts'
import type { FileKey, SkipReport } from './file-key.ts'

const ASSIGNMENT = /[ \t]*(?:export[ \t]+)?([\w.-]+)(?:[ \t]*=|:(?=\s|$))([ \t]*)/y
const COMMENT = /[ \t]*(?:#[^\n]*)?(?:\n|$)/y
const REST_OF_LINE = /[^\n]*/y
/** Matches what may be a variable. Other uses of $$, as in `pa$$`, are kept as dotenv keeps them: scripts rely on that. */
const VARIABLE = /\$(?:[A-Za-z_{]|\$[\d(])/
/** Compose expands these inside double quotes, and dotenv does not. Both expand \n and \r, and keep all others. */
const DISPUTED_ESCAPE = /\\(?:[abftv0\\"$]|$)/

const NOT_ENV_BUT_ESCAPES = 'not NAME=value; for Java properties, add --format properties'

export function looksLikeEnvFile(line: string): boolean {
  return /^(?:export[ \t]+)?[\w.-]+[ \t]*=/.test(line)
}

/** If a name is set twice, the later value counts. */
export function readEnvFile(content: string, skipReport: SkipReport, literal: boolean): FileKey[] {
  const text = content.replaceAll(/\r\n?/g, '\n')
  const keys = new Map<string, FileKey>()
  let at = 0
  let line = 1
  while (at < text.length) {
    const start = at
    const blank = matchAt(COMMENT, text, at)
    if (blank === undefined) {
      const [found, name = '', space] = matchAt(ASSIGNMENT, text, at) ?? []
      if (found === undefined)
        throw new BadLine(line, text.includes('\\') ? NOT_ENV_BUT_ESCAPES : 'not NAME=value')
      const value = parseValueAt(text, at + found.length, space !== '')
      if (value.dispute !== undefined && !literal) {
        throw new BadLine(
          line,
          `the value of ${name} ${value.dispute}: dotenv and Docker Compose read it differently. ` +
            'Put it in single quotes, or add --literal to take such values literally',
        )
      }
      if (keys.delete(name)) skipReport.add('earlier value', ' of a name that is set again')
      keys.set(name, {
        line,
        key: addLineNumberToErrors(line, () => keyFromTextPair(name, value.text)),
      })
      at = value.end
    } else at += blank[0].length
    line += text.slice(start, at).split('\n').length - 1
  }
  return [...keys.values()]
}

interface Value {
  text: string
  /** Where the next line begins. */
  end: number
  /** Why dotenv and Compose would read this value differently; undefined if they agree. */
  dispute: string | undefined
}

function parseValueAt(text: string, from: number, isAfterSpace: boolean): Value {
  const quote = text.charAt(from)
  const [line = ''] = matchAt(REST_OF_LINE, text, from) ?? []
  const end = from + line.length + 1
  if (quote === '#') {
    return { text: isAfterSpace ? '' : withoutComment(line), end, dispute: 'begins with #' }
  }
  const isQuote = quote === '"' || quote === "'" || quote === '`'
  const quoted = isQuote ? parseQuotedAt(text, from) : undefined
  if (quoted !== undefined) return quoted
  const bare = withoutComment(line)
  if (quote === '"' || quote === "'") {
    const isClosed = text.includes(quote, from + 1)
    const dispute = isClosed ? `has text after its closing ${quote}` : `has no closing ${quote}`
    return {
      text: bare.length > 1 && bare.endsWith(quote) ? bare.slice(1, -1) : bare,
      end,
      dispute,
    }
  }
  return { text: bare, end, dispute: bare.includes('#') ? 'has a #' : describeVariableUse(bare) }
}

/** Undefined unless only a comment follows the closing quotation mark. */
function parseQuotedAt(text: string, from: number): Value | undefined {
  const quote = text.charAt(from)
  let close = text.indexOf(quote, from + 1)
  while (close !== -1 && text[close - 1] === '\\' && !matchAt(COMMENT, text, close + 1)) {
    close = text.indexOf(quote, close + 1)
  }
  const rest = close === -1 ? undefined : matchAt(COMMENT, text, close + 1)
  if (rest === undefined) return undefined
  const inside = text.slice(from + 1, close)
  const end = close + 1 + rest[0].length
  if (quote === '`') return { text: inside, end, dispute: 'is in backticks' }
  if (quote === "'") {
    return { text: inside, end, dispute: inside.includes("'") ? "has a \\'" : undefined }
  }
  const dispute =
    describeVariableUse(inside) ?? (DISPUTED_ESCAPE.test(inside) ? 'has a backslash' : undefined)
  const expanded = inside.replaceAll(/\\[\\nr]/g, (escape) => ESCAPES[escape] ?? escape)
  return { text: expanded, end, dispute }
}

const ESCAPES: Readonly<Record<string, string>> = { '\\n': '\n', '\\r': '\r' }

function withoutComment(line: string): string {
  return line.replace(/[ \t]#.*$/, '').trim()
}

function describeVariableUse(value: string): string | undefined {
  return VARIABLE.test(value) ? 'has a $, which may stand for a variable' : undefined
}

function matchAt(pattern: RegExp, text: string, at: number): RegExpExecArray | undefined {
  pattern.lastIndex = at
  return pattern.exec(text) ?? undefined
}
