/**
 * The values of a JSON document, each with its line: the elements of a list, or a series of values as `jq .` writes them.
 * The text is divided first, and each part is parsed by itself, so that an error can name the line.
 */
import { BadLine } from './file-key.ts'
import { findValueEnd } from '../control/format/json-ends.ts'

export interface JsonValue {
  line: number
  column: number
  text: string
}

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
