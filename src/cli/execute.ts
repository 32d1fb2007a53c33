/** Gives a command line to a program, and says why it was refused. */
import { CommanderError } from 'commander'
import type { Command } from 'commander'

import { HearsayError } from '../errors.ts'
import { EXIT, exitCodeOf, formatErrorLine } from '../terminal/exit.ts'
import { rejectFlagsAsValues } from './options/flag-values.ts'
import { printToStderr } from '../terminal/output.ts'

/** Returns the exit code. */
export async function execute(hearsay: Command, args: readonly string[]): Promise<number> {
  try {
    rejectFlagsAsValues(hearsay, args)
    await hearsay.parseAsync(args, { from: 'user' })
    return Number(process.exitCode ?? EXIT.done)
  } catch (error) {
    reportError(error, hearsay.opts<{ json?: boolean }>().json === true)
    return exitCodeOf(error)
  }
}

function reportError(error: unknown, json: boolean): void {
  // Commander has printed the message already.
  if (error instanceof CommanderError) return
  if (!(error instanceof HearsayError)) {
    printToStderr(
      `a bug in hearsay: ${error instanceof Error ? (error.stack ?? error.message) : String(error)}`,
    )
  } else if (json) {
    const { code, message } = error
    process.stderr.write(`${JSON.stringify({ error: { code, message } })}\n`)
  } else printToStderr(formatErrorLine(error))
}
