/** Pretty-prints JSON. Only white space changes, so large numbers, escapes and repeated names stay as they were written. */
import { isJson } from '../../util/is-json.ts'

/** Indentation grows with the square of the depth. */
const DEPTH_MAX = 40
const TOKEN = /"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s"{}[\],:]+/g

/** Undefined unless the text is a JSON object or array. */
export function prettyPrintJson(text: string): string | undefined {
  if (!/^\s*[{[]/.test(text) || !isJson(text)) return undefined
  let result = ''
  let depth = 0
  const line = (): string => `\n${'  '.repeat(depth)}`
  for (const [token] of text.matchAll(TOKEN)) {
    if (token === '{' || token === '[') {
      if (++depth > DEPTH_MAX) return undefined
      result += token + line()
    } else if (token === '}' || token === ']') {
      depth--
      result += line() + token
    } else if (token === ',') result += token + line()
    else result += token === ':' ? ': ' : token
  }
  return result
}
