import { Command } from 'commander'

import { formOf, parseKey } from '../options/bytes.ts'
import { withExamples } from '../command.ts'
import { parseFiniteNumber, parseNumber, withOperationOptions, writeOne } from '../operation.ts'
import type { OperationOptions } from '../operation.ts'
import { printJson, printLine } from '../output/output.ts'

export function hincrCommand(): Command {
  const command = new Command('hincr')
    .description('increment a field of a hash')
    .argument('<key>')
    .argument('<field>')
    .argument('[n]', 'an integer', '1')
    .option('--float', 'N and the value may have a fraction')
    .action(async (key: string, field: string, n: string, _options: unknown, self: Command) =>
      hincr(key, field, n, self.optsWithGlobals()),
    )
  return withExamples(withOperationOptions(command), [
    'hearsay hincr users/anna logins',
    'hearsay hincr users/anna credits -- -5',
  ])
}

async function hincr(
  keyText: string,
  fieldText: string,
  n: string,
  options: OperationOptions & { float?: boolean },
): Promise<void> {
  const form = formOf(options)
  const key = parseKey(keyText, form, 'KEY')
  const field = parseKey(fieldText, form, 'FIELD')
  const written = await writeOne(
    options,
    options.float === true
      ? { op: 'hincrfloat', key, field, by: parseFiniteNumber(n) }
      : { op: 'hincr', key, field, by: parseNumber(n) },
  )
  return options.json === true ? printJson(written) : printLine(written.value ?? '')
}
