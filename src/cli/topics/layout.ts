/** Lays out the text of help topics for a terminal. */

export const COLUMNS = 80
export const INDENT = '  '

/** Each row is a term and the paragraphs that explain it. They stand indented below it. */
export function formatDefinitions(rows: readonly (readonly string[])[]): string {
  return rows
    .flatMap(([term = '', ...paragraphs]) => [
      wrapText(term, INDENT),
      ...paragraphs.filter((text) => text !== '').map((text) => wrapText(text, INDENT.repeat(3))),
    ])
    .join('\n')
}

/** Fills lines without splitting a word. The first line begins with `prefix`, and the others are indented as far. */
export function wrapText(text: string, prefix = ''): string {
  const [first = '', ...words] = text.split(' ')
  const lines: string[] = []
  let line = `${prefix}${first}`
  for (const word of words) {
    if (line.length + 1 + word.length <= COLUMNS) line += ` ${word}`
    else {
      lines.push(line)
      line = `${' '.repeat(prefix.length)}${word}`
    }
  }
  return [...lines, line].join('\n')
}
