import { Command } from 'commander'

import { formOf, parseKey } from '../options/bytes.ts'
import { withExamples } from '../command.ts'
import { parseDecimal, parseNumber, withOperationOptions, writeOne } from '../operation.ts'
import type { OperationOptions } from '../operation.ts'
import { printJson, printLine } from '../output/output.ts'

export function incrCommand(): Command {
  const command = new Command('incr')
    .description('increment a counter, and print its value')
    .argument('<key>')
    .argument('[n]', 'an integer', '1')
    .option('--float', 'N and the value may have a fraction')
    .action(async (key: string, n: string, _options: unknown, self: Command) =>
      incr(key, n, self.optsWithGlobals()),
    )
    .addHelpText(
      'after',
      `
A missing key starts at 0. The counter is a CRDT: increments on both sides of a
partition all count. The value is what this daemon knows: two machines can print
the same number, so do not use it as a unique id.`,
    )
  return withExamples(withOperationOptions(command), [
    'hearsay incr visits',
    'hearsay incr bytes/sent 1500',
    'hearsay incr energy/kwh 0.25 --float',
    'hearsay incr visits --wait 1    # done when another daemon has it on disk, too',
  ])
}

async function incr(
  text: string,
  n: string,
  options: OperationOptions & { float?: boolean },
): Promise<void> {
  if (options.float !== true) return add(text, parseNumber(n), options)
  const key = parseKey(text, formOf(options), 'KEY')
  const written = await writeOne(options, { op: 'incrfloat', key, by: parseDecimal(n) })
  return options.json === true ? printJson(written) : printLine(written.value ?? '')
}

export async function add(text: string, by: bigint, options: OperationOptions): Promise<void> {
  const key = parseKey(text, formOf(options), 'KEY')
  const written = await writeOne(options, { op: 'incr', key, by })
  return options.json === true ? printJson(written) : printLine(written.value ?? '')
}
