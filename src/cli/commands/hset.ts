import { Command } from 'commander'

import { HearsayError } from '../../errors.ts'
import { formatKey, formOf, parseBytes, parseKey } from '../options/bytes.ts'
import { withExamples } from '../command.ts'
import { withOperationOptions, write } from '../operation.ts'
import type { OperationOptions } from '../operation.ts'
import { printJson, sayOnTerminal } from '../output/output.ts'
import { count } from '../../text/quantities.ts'

export function hsetCommand(): Command {
  const command = new Command('hset')
    .description('write fields of a hash')
    .argument('<key>')
    .argument('<field>')
    .argument('<value...>', 'the value; more fields and values may follow')
    .action(async (key: string, field: string, rest: string[], _options: unknown, self: Command) =>
      hset(key, [field, ...rest], self.optsWithGlobals<OperationOptions>()),
    )
    .addHelpText('after', '\nAll of them are written atomically.')
  return withExamples(withOperationOptions(command), [
    'hearsay hset users/anna name Anna',
    'hearsay hset users/anna name Anna city Bern',
  ])
}

async function hset(text: string, pairs: string[], options: OperationOptions): Promise<void> {
  const form = formOf(options)
  const key = parseKey(text, form, 'KEY')
  if (pairs.length % 2 !== 0) {
    throw new HearsayError('BAD_ARGUMENT', `the field ${pairs.at(-1)} has no value`)
  }
  const mutations = Array.from({ length: pairs.length / 2 }, (_, i) => ({
    op: 'hset' as const,
    key,
    field: parseKey(pairs[2 * i]!, form, 'FIELD'),
    value: parseBytes(pairs[2 * i + 1]!, form, 'VALUE'),
  }))
  const all = await write(options, mutations)
  if (options.json === true) return printJson(all)
  const added = all.filter((written) => written.added === true).length
  sayOnTerminal(`wrote ${count(all.length, 'field')} of ${formatKey(key, form)}, ${added} new`)
}
