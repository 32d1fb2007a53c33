/** Asks the user a question. */
import { createInterface } from 'node:readline'

/** Asks on standard error. Anything but yes is no, also the end of the input. */
export async function confirm(question: string): Promise<boolean> {
  process.stderr.write(`hearsay: ${question} [y/N] `)
  for await (const line of createInterface({ input: process.stdin }))
    return /^y(es)?$/i.test(line.trim())
  process.stderr.write('\n')
  return false
}
