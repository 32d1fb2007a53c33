import { Command } from 'commander'

import { formatKey, formOf, parseKey } from '../options/bytes.ts'
import { withExamples } from '../command.ts'
import { needFound, withOperationOptions, write } from '../operation.ts'
import type { OperationOptions } from '../operation.ts'
import { printJson, sayOnTerminal } from '../output/output.ts'
import { count } from '../../text/quantities.ts'

export function hdelCommand(): Command {
  const command = new Command('hdel')
    .description('delete fields of a hash')
    .argument('<key>')
    .argument('<field...>')
    .action(async (key: string, fields: string[], _options: unknown, self: Command) =>
      hdel(key, fields, self.optsWithGlobals<OperationOptions>()),
    )
    .addHelpText('after', '\nExit code 3 when none of them was there.')
  return withExamples(withOperationOptions(command), [
    'hearsay hdel users/anna city',
    'hearsay del users/anna    # the whole hash',
  ])
}

async function hdel(text: string, fields: string[], options: OperationOptions): Promise<void> {
  const form = formOf(options)
  const key = parseKey(text, form, 'KEY')
  const all = await write(
    options,
    fields.map((field) => ({ op: 'hdel', key, field: parseKey(field, form, 'FIELD') })),
  )
  if (options.json === true) await printJson(all)
  const shown = formatKey(key, form)
  await needFound(options, all, `nothing to delete in ${shown}: ${fields.join(', ')}`)
  const deleted = all.filter(({ dot }) => dot !== undefined).length
  if (options.json !== true) sayOnTerminal(`deleted ${count(deleted, 'field')} of ${shown}`)
}
