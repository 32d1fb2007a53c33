import { Command } from 'commander'

import { formOf, parseKey } from '../options/bytes.ts'
import { withExamples } from '../command.ts'
import { parseFiniteNumber, parseNumber, withOperationOptions, writeOne } from '../operation.ts'
import type { OperationOptions } from '../operation.ts'
import { printJson, printLine } from '../output/output.ts'

export function incrCommand(): Command {
  const command = new Command('incr')
    .description('increment a counter, and print its value')
    .argument('<key>')
    .argument('[n]', 'an integer', '1')
    .option('--float', 'N and the value may have a fraction')
    .action(async (key: string, n: string, _options: unknown, self: Command) =>
      add(key, 1n, n, self.optsWithGlobals()),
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

export interface CounterOptions extends OperationOptions {
  float?: boolean
}

export async function add(
  text: string,
  sign: 1n | -1n,
  n: string,
  options: CounterOptions,
): Promise<void> {
  const key = parseKey(text, formOf(options), 'KEY')
  const written = await writeOne(
    options,
    options.float === true
      ? { op: 'incrfloat', key, by: signed(sign, parseFiniteNumber(n)) }
      : { op: 'incr', key, by: sign * parseNumber(n) },
  )
  return options.json === true ? printJson(written) : printLine(written.value ?? '')
}

/** As text, so that every digit stays. */
function signed(sign: 1n | -1n, decimal: string): string {
  if (sign > 0) return decimal
  return decimal.startsWith('-') ? decimal.slice(1) : decimal.replace(/^\+?/, '-')
}
