/** Commands as a person types them in a shell. */
import path from 'node:path'
import { sanitizeForTerminal } from '../../terminal/bytes.ts'

/** How to type the name of a program of this package: its name if it is installed, its path in a clone. */
export function shellCommandFor(programName: string): string {
  const dir = path.dirname(process.argv[1] ?? '')
  if (dir.endsWith(path.join('node_modules', '.bin'))) return `npx ${programName}`
  if ((process.env['PATH'] ?? '').split(path.delimiter).includes(dir)) return programName
  const file = path.relative(process.cwd(), path.join(dir, programName))
  // A shell looks for a bare name only in PATH.
  return shellQuote(file === programName ? `./${file}` : file)
}

/** A name that a daemon has reported, as an argument in advice. */
export function formatShellWord(name: string): string {
  return shellQuote(sanitizeForTerminal(name))
}

export function shellQuote(text: string): string {
  return /^[\w./+:@%=-]+$/.test(text) ? text : `'${text.replaceAll("'", String.raw`'\''`)}'`
}
