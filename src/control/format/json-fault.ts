/**
 * Says where a text stops being JSON, and shows only the one wrong character.
 *
 * The message of the engine quotes the text around it. That may be a password, and messages are written to logs.
 * The client must not import this file: the default build of jsonc-parser breaks the bundle of an application.
 */
import { printParseErrorCode, visit } from 'jsonc-parser'
import type { ParseErrorCode } from 'jsonc-parser'
import { HearsayError } from '../../errors.ts'

/** In a longer text the exact place is not searched for. */
const EXPLAINED_CHARACTERS_MAX = 1024 * 1024

/** The parser reports these at the start of their string. */
const FAULTS_IN_STRINGS: Partial<Record<string, string>> = {
  InvalidEscapeCharacter: 'a backslash that begins no escape, in the string',
  InvalidUnicode: 'a \\u without four hexadecimal digits, in the string',
  InvalidCharacter: 'a control character, which JSON writes with a backslash, in the string',
  UnexpectedEndOfString: 'a line break, which JSON writes as \\n, in the string',
}

/** Where a text begins in the file that it is a part of; both numbers count from 1. */
export interface TextPlace {
  line: number
  column: number
}

/** Throws BAD_REQUEST without showing the text. */
export function parseJson(text: string, start?: TextPlace): unknown {
  try {
    return JSON.parse(text)
  } catch (cause) {
    throw new HearsayError('BAD_REQUEST', `not JSON: ${explainSyntaxError(text, start)}`, { cause })
  }
}

function explainSyntaxError(text: string, start: TextPlace = { line: 1, column: 1 }): string {
  const fault = text.length > EXPLAINED_CHARACTERS_MAX ? undefined : findFirstFault(text)
  if (fault === undefined) return 'it is incomplete or damaged'
  const { name, at, end } = fault
  if (at === text.length || (name === 'UnexpectedEndOfString' && end === text.length))
    return 'it ends too early'
  const before = text.slice(0, at)
  const further = before.split('\n').length - 1
  const column = at - before.lastIndexOf('\n') + (further === 0 ? start.column - 1 : 0)
  const place =
    further === 0 ? `column ${column}` : `line ${start.line + further}, column ${column}`
  return `${FAULTS_IN_STRINGS[name] ?? describeCharacter(text, at)} at ${place}`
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

/** The first wrong token. Undefined if the text is nested too deeply for the parser, which is recursive. */
function findFirstFault(text: string): { name: string; at: number; end: number } | undefined {
  let fault: ReturnType<typeof findFirstFault>
  const onError = (code: ParseErrorCode, at: number, length: number): never => {
    fault = { name: printParseErrorCode(code), at, end: at + length }
    throw new SyntaxError()
  }
  try {
    visit(text, { onError }, { disallowComments: true })
  } catch {
    // The parser would go on after a fault, so the exception ends it.
  }
  return fault
}
