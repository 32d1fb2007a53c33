/** A terminal breaks a long line in the middle of a word. Reports are wrapped before that, but not for a pipe, which `grep` may read. */
import stringWidth from 'string-width'
import { wrapText } from '../topics/layout.ts'

export function wrapForTerminal(
  text: string,
  { isTTY, columns }: { isTTY?: boolean; columns?: number } = process.stdout,
): string {
  // A pseudo-terminal without a size says 0.
  if (isTTY !== true || !columns) return text
  return text.replaceAll(/^.+$/gm, (line) => wrapLine(line, columns))
}

/** The rest of a row goes below the last column that begins in the left half. */
function wrapLine(line: string, columns: number): string {
  const starts = Array.from(line.matchAll(/(?<= {2}|^! )\S/g), ({ index }) => line.slice(0, index))
  const prefix = starts.findLast((start) => stringWidth(start) <= columns / 2) ?? ''
  return wrapText(line.slice(prefix.length), prefix, columns)
}
