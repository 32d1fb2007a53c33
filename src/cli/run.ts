/** Runs one command of `hearsay`. */
import { execute } from './execute.ts'
import { buildSingleCommandCli } from './key-program.ts'

/**
 * @param args as typed after `hearsay`
 * @returns the exit code
 */
export async function run(args: readonly string[]): Promise<number> {
  const hearsay = buildSingleCommandCli(args)
  if (hearsay !== undefined) return execute(hearsay, args)
  // Bundled, it has its own error classes, so it must report its errors itself.
  return (await import('./program.ts')).runProgram(args)
}
