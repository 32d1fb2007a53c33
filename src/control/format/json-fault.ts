/**
 * Says where a text stops being JSON, and shows only the one wrong character.
 *
 * The message of the engine quotes the text around it. That may be a password, and messages are written to logs.
 */
import { HearsayError } from '../../errors.ts'

/** In a longer text the exact place is not searched for. */
const EXPLAINED_CHARACTERS_MAX = 1024 * 1024

// Space between two tokens, then a token. `endOfString` finds the end of a string.
const TOKEN =
  /[ \t\r\n]*(?:([[\]{},:])|(")|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false|null)/y
const BLANK = /[ \t\r\n]*/y

/** Where a text begins in the file that it is a part of; both numbers count from 1. */
export interface TextPlace {
  line: number
  column: number
}

export function invalidJsonError(text: string, cause: unknown, start?: TextPlace): HearsayError {
  return new HearsayError('BAD_REQUEST', `not JSON: ${explainSyntaxError(text, start)}`, { cause })
}

function explainSyntaxError(text: string, start: TextPlace = { line: 1, column: 1 }): string {
  if (text.length > EXPLAINED_CHARACTERS_MAX) return 'it is incomplete or damaged'
  const at = findSyntaxErrorOffset(text)
  if (at === undefined) return 'it ends too early'
  const before = text.slice(0, at)
  const further = before.split('\n').length - 1
  const column = at - before.lastIndexOf('\n') + (further === 0 ? start.column - 1 : 0)
  const place =
    further === 0 ? `column ${column}` : `line ${start.line + further}, column ${column}`
  return `${describeCharacter(text, at)} at ${place}`
}

function describeCharacter(text: string, at: number): string {
  const character = String.fromCodePoint(text.codePointAt(at) ?? 0)
  const number = `U+${(text.codePointAt(at) ?? 0).toString(16).toUpperCase().padStart(4, '0')}`
  if (/[\u201c-\u201f\u2018-\u201b\u00ab\u00bb]/.test(character)) {
    return `a typographic quotation mark (${number}), where JSON has "`
  }
  if (character === "'") return 'a single quotation mark, where JSON has "'
  if (/[\p{Z}\uFEFF\u200B]/u.test(character)) {
    return `an unusual space (${number}), where JSON has an ordinary one`
  }
  if (/\p{Cc}/u.test(character)) {
    return `a control character (${number}), which JSON writes with a backslash`
  }
  return /[[\]{},:"]/.test(character) ? `an unexpected ${character}` : 'an unexpected character'
}

/** The index of the first wrong character; undefined if the text ends too early. */
function findSyntaxErrorOffset(text: string): number | undefined {
  const open: string[] = []
  /** What may come next: a value, a name, or a separator. */
  let expected = 'value'
  let at = 0
  for (;;) {
    BLANK.lastIndex = at
    BLANK.exec(text)
    at = BLANK.lastIndex
    if (at >= text.length) return undefined
    TOKEN.lastIndex = at
    const found = TOKEN.exec(text)
    if (found === null) return at
    const [, mark, quote] = found
    let end = TOKEN.lastIndex
    if (quote !== undefined) {
      const closed = endOfString(text, end)
      if (typeof closed === 'object') return closed.fault
      end = closed
    }
    const next = nextExpectedToken(
      mark ?? (quote === undefined ? 'scalar' : 'string'),
      expected,
      open,
    )
    if (next === undefined) return at
    expected = next
    at = end
  }
}

/** What may follow `token`, if `wants` was expected; undefined if `token` is wrong there. */
function nextExpectedToken(token: string, expected: string, open: string[]): string | undefined {
  const inside = open.at(-1)
  const ends = (): string => {
    open.pop()
    return 'separator'
  }
  if (token === '}' && inside === '{' && (expected === 'first name' || expected === 'separator'))
    return ends()
  if (token === ']' && inside === '[' && (expected === 'first value' || expected === 'separator'))
    return ends()
  if (expected === 'separator') {
    if (token !== ',' || inside === undefined) return undefined
    return inside === '{' ? 'name' : 'value'
  }
  if (expected === 'colon') return token === ':' ? 'value' : undefined
  if (expected.endsWith('name')) return token === 'string' ? 'colon' : undefined
  if (token === '{' || token === '[') {
    open.push(token)
    return token === '{' ? 'first name' : 'first value'
  }
  return token === 'string' || token === 'scalar' ? 'separator' : undefined
}

/** The position after the closing quotation mark. Without one, a fault that has no position. */
function endOfString(text: string, from: number): number | { fault: number | undefined } {
  for (let at = from; at < text.length; at++) {
    const code = text.charCodeAt(at)
    if (code === 0x22) return at + 1
    if (code < 0x20) return { fault: at }
    if (code !== 0x5c) continue
    const escape = text.slice(at + 1, at + 6)
    // The text ends within the escape.
    if (/^(?:u[0-9a-fA-F]{0,3})?$/.test(escape)) return { fault: undefined }
    if (!/^(?:["\\/bfnrt]|u[0-9a-fA-F]{4})/.test(escape)) return { fault: at }
    at += escape.startsWith('u') ? 5 : 1
  }
  return { fault: undefined }
}
