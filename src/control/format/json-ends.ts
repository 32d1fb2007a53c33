/** Where a string or a value of JSON ends. Nothing is checked here: that is left to `JSON.parse`. */

/** A text that is longer than a string can be stays in bytes. */
type Json = string | Buffer

const QUOTE = 0x22
const BACKSLASH = 0x5c

const codeAt = (json: Json, at: number): number =>
  typeof json === 'string' ? json.charCodeAt(at) : json[at]!

const nextQuote = (json: Json, from: number): number =>
  typeof json === 'string' ? json.indexOf('"', from) : json.indexOf(QUOTE, from)

/** The position after the string that begins at `from`; undefined if the string does not end. */
export function findStringEnd(json: Json, from: number): number | undefined {
  for (let at = nextQuote(json, from + 1); at !== -1; at = nextQuote(json, at + 1)) {
    let backslashes = 0
    while (codeAt(json, at - backslashes - 1) === BACKSLASH) backslashes++
    if (backslashes % 2 === 0) return at + 1
  }
  return undefined
}

/** The position after the value that begins at `from`; undefined if the value does not end. */
export function findValueEnd(json: Json, from: number): number | undefined {
  let depth = 0
  for (let at = from; at < json.length; at++) {
    const character = String.fromCharCode(codeAt(json, at))
    if (character === '"') {
      const end = findStringEnd(json, at)
      if (end === undefined || depth === 0) return end
      at = end - 1
    } else if (character === '{' || character === '[') depth++
    else if (character === '}' || character === ']') {
      if (--depth <= 0) return depth === 0 ? at + 1 : Math.max(at, from + 1)
    } else if (depth === 0 && at > from && /[\s,]/.test(character)) return at
  }
  return depth === 0 ? json.length : undefined
}
