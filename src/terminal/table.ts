/** Tables are apart from `output.ts`, so that the commands for keys start without the tables of Unicode. */
import stringWidth from 'string-width'

/** Columns aligned to their widest cell, as a terminal shows it: a character of Chinese takes two columns, a colour none. */
export function formatTable(rows: string[][], indent = ''): string[] {
  const widths: number[] = []
  for (const row of rows) {
    row.forEach((cell, i) => (widths[i] = Math.max(widths[i] ?? 0, stringWidth(cell))))
  }
  const pad = (cell: string, i: number): string => cell + ' '.repeat(widths[i]! - stringWidth(cell))
  return rows.map((row) => indent + row.map(pad).join('  ').trimEnd())
}
