/** Commands as a person types them in a shell. */
import path from 'node:path'

/** How to type the name of a program of this package: its name if it is installed, its path in a clone. */
export function invocationOf(program: string): string {
  const dir = path.dirname(process.argv[1] ?? '')
  if (dir.endsWith(path.join('node_modules', '.bin'))) return `npx ${program}`
  if ((process.env['PATH'] ?? '').split(path.delimiter).includes(dir)) return program
  const file = path.relative(process.cwd(), path.join(dir, program))
  // A shell looks for a bare name only in PATH.
  return quote(file === program ? `./${file}` : file)
}

export function quote(text: string): string {
  return /^[\w./+:@%=-]+$/.test(text) ? text : `'${text.replaceAll("'", String.raw`'\''`)}'`
}
