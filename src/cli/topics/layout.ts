/** Lays out the text of help topics for a terminal. */
import stringWidth from 'string-width'
import wrapAnsi from 'wrap-ansi'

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
export function wrapText(text: string, prefix = '', columns = COLUMNS): string {
  const indent = ' '.repeat(stringWidth(prefix))
  return prefix + wrapAnsi(text, columns - indent.length).replaceAll('\n', `\n${indent}`)
}
