/**
 * The values of a JSON document, each with its line: the elements of a list, or a series of values as `jq .` writes them.
 * The text is divided first, and each part is parsed by itself, so that an error can name the line.
 */
import { BadLine } from './file-key.ts'

export interface JsonValue {
  line: number
  column: number
  text: string
}

const QUOTE = 0x22
const BACKSLASH = 0x5c

export function* splitJsonValues(text: string): Generator<JsonValue> {
  const lines = new Lines(text)
  let at = skipWhitespace(text, 0)
  const listAt = text[at] === '[' ? at : undefined
  if (listAt !== undefined) at = skipWhitespace(text, at + 1)
  const listLine = lines.lineNumberAt(listAt ?? 0)
  let closed = listAt === undefined
  let separated = true
  while (at < text.length) {
    if (closed && listAt !== undefined)
      throw new BadLine(lines.lineNumberAt(at), 'there is more text after the list')
    if (listAt !== undefined && text[at] === ']') {
      closed = true
      at = skipWhitespace(text, at + 1)
      continue
    }
    const line = lines.lineNumberAt(at)
    if (!separated) throw new BadLine(line, 'a comma is missing before this element of the list')
    const end = findValueEnd(text, at)
    if (end === undefined)
      throw new BadLine(line, 'the value that begins here does not end: is the file incomplete?')
    yield { line, column: at - text.lastIndexOf('\n', at), text: text.slice(at, end) }
    at = skipWhitespace(text, end)
    if (listAt === undefined) continue
    separated = text[at] === ','
    if (separated) at = skipWhitespace(text, at + 1)
  }
  if (!closed) {
    throw new BadLine(listLine, 'the list that begins here does not end: is the file incomplete?')
  }
}

/** Line numbers for rising positions, each counted from the one before. */
class Lines {
  readonly #text: string
  #line = 1
  #from = 0

  constructor(text: string) {
    this.#text = text
  }

  lineNumberAt(place: number): number {
    for (;;) {
      const next = this.#text.indexOf('\n', this.#from)
      if (next === -1 || next >= place) return this.#line
      this.#line++
      this.#from = next + 1
    }
  }
}

function skipWhitespace(text: string, from: number): number {
  let at = from
  while (at < text.length && /\s/.test(text.charAt(at))) at++
  return at
}

/**
 * The position after the value that begins at `from`; undefined if the value does not end. The JSON parser checks the value
 * itself.
 */
function findValueEnd(text: string, from: number): number | undefined {
  let depth = 0
  let at = from
  while (at < text.length) {
    const code = text.charCodeAt(at)
    if (code === QUOTE) {
      const end = findStringEnd(text, at)
      if (end === undefined) return undefined
      at = end
      if (depth === 0) return at
      continue
    }
    const character = text.charAt(at)
    if (character === '{' || character === '[') depth++
    else if (character === '}' || character === ']') {
      if (--depth <= 0) return depth === 0 ? at + 1 : Math.max(at, from + 1)
    } else if (depth === 0 && at > from && /[\s,]/.test(character)) return at
    at++
  }
  return depth === 0 ? at : undefined
}

function findStringEnd(text: string, from: number): number | undefined {
  let end = text.indexOf('"', from + 1)
  while (end !== -1) {
    let before = end
    while (text.charCodeAt(before - 1) === BACKSLASH) before--
    if ((end - before) % 2 === 0) return end + 1
    end = text.indexOf('"', end + 1)
  }
  return undefined
}
