import { Command } from 'commander'

import { formOf, parseKey } from '../options/bytes.ts'
import { withExamples } from '../command.ts'
import { parseNumber, withOperationOptions, writeOne } from '../operation.ts'
import type { OperationOptions } from '../operation.ts'
import { printJson, printLine } from '../output/output.ts'

export function hincrCommand(): Command {
  const command = new Command('hincr')
    .description('increment a field of a hash')
    .argument('<key>')
    .argument('<field>')
    .argument('[n]', 'an integer', '1')
    .action(async (key: string, field: string, n: string, _options: unknown, self: Command) =>
      hincr(key, field, parseNumber(n), self.optsWithGlobals<OperationOptions>()),
    )
  return withExamples(withOperationOptions(command), [
    'hearsay hincr users/anna logins',
    'hearsay hincr users/anna credits -- -5',
  ])
}

async function hincr(
  keyText: string,
  fieldText: string,
  by: bigint,
  options: OperationOptions,
): Promise<void> {
  const form = formOf(options)
  const key = parseKey(keyText, form, 'KEY')
  const field = parseKey(fieldText, form, 'FIELD')
  const written = await writeOne(options, { op: 'hincr', key, field, by })
  return options.json === true ? printJson(written) : printLine(written.value ?? '')
}
