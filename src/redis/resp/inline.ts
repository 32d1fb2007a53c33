/** Splits a line as a person types it: words between spaces, and quotes as in Redis. */

const ESCAPES: Record<string, string> = { n: '\n', r: '\r', t: '\t', b: '\b', a: '\x07' }
// Each character is a byte: \s would include one that is a part of many letters.
const QUOTED = /"((?:[^"\\]|\\[^])*)"|'((?:[^'\\]|\\[^])*)'|([^"' \t-\r\0]+)/y
const BLANKS = /[ \t-\r\0]*/y

/** The words of a line. Undefined if a quote does not end, or if text follows it directly. */
export function splitInline(line: string): string[] | undefined {
  const words: string[] = []
  let at = skipBlanks(line, 0)
  while (at < line.length) {
    let word = ''
    for (;;) {
      QUOTED.lastIndex = at
      const match = QUOTED.exec(line)
      if (match === null) return undefined
      const [all, double, single, plain = ''] = match
      at += all.length
      word += plain + unescape(double) + (single?.replaceAll("\\'", "'") ?? '')
      const isEnd = skipBlanks(line, at) > at || at === line.length
      if (isEnd) break
      if (plain === '') return undefined
    }
    words.push(word)
    at = skipBlanks(line, at)
  }
  return words
}

function skipBlanks(line: string, at: number): number {
  BLANKS.lastIndex = at
  return at + (BLANKS.exec(line)?.[0].length ?? 0)
}

function unescape(text = ''): string {
  return text.replace(/\\(?:x([0-9a-fA-F]{2})|([^]))/g, (_all, hex?: string, letter = '') =>
    hex === undefined ? (ESCAPES[letter] ?? letter) : String.fromCharCode(Number.parseInt(hex, 16)),
  )
}
