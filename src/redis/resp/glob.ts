/**
 * Patterns of KEYS, SCAN and PSUBSCRIBE: `*`, `?`, `[a-c]`, `[^a]`, and a backslash before a character that stands for
 * itself.
 */

type Part = '*' | '?' | ((character: string) => boolean)

/** The time is proportional to the length of the text times that of the pattern, whatever they are. */
export function compileGlob(pattern: string): (text: string) => boolean {
  const parts = parseGlob(pattern)
  return (text) => matches(parts, text)
}

/** The common prefix of all matches. */
export function literalPrefix(pattern: string): string {
  return /^[^*?[\\]*/.exec(pattern)?.[0] ?? ''
}

function matches(parts: readonly Part[], text: string): boolean {
  let at = 0
  let part = 0
  let star = -1
  let starAt = 0
  while (at < text.length) {
    const next = parts[part]
    if (next === '*') {
      star = part++
      starAt = at
    } else if (next !== undefined && (next === '?' || next(text[at]!))) {
      part++
      at++
    } else if (star === -1) return false
    else {
      part = star + 1
      at = ++starAt
    }
  }
  while (parts[part] === '*') part++
  return part === parts.length
}

function parseGlob(pattern: string): Part[] {
  const parts: Part[] = []
  let at = 0
  while (at < pattern.length) {
    const character = pattern[at]!
    if (character === '*' || character === '?') parts.push(character)
    else if (character === '[') {
      const { part, end } = parseCharacterClass(pattern, at + 1)
      parts.push(part)
      at = end
    } else {
      if (character === '\\' && at + 1 < pattern.length) at++
      const literal = pattern[at]!
      parts.push((one) => one === literal)
    }
    at++
  }
  return parts
}

/** Like Redis: a class without its end reaches to the end of the pattern. */
function parseCharacterClass(pattern: string, from: number): { part: Part; end: number } {
  let at = from
  const isNot = pattern[at] === '^'
  if (isNot) at++
  const ranges: [string, string][] = []
  for (; at < pattern.length && pattern[at] !== ']'; at++) {
    if (pattern[at] === '\\' && at + 1 < pattern.length) {
      at++
      ranges.push([pattern[at]!, pattern[at]!])
    } else if (pattern[at + 1] === '-' && at + 2 < pattern.length) {
      const [a, b] = [pattern[at]!, pattern[at + 2]!]
      ranges.push(a < b ? [a, b] : [b, a])
      at += 2
    } else ranges.push([pattern[at]!, pattern[at]!])
  }
  const part = (one: string): boolean =>
    ranges.some(([first, last]) => one >= first && one <= last) !== isNot
  return { part, end: at }
}
