import { Command } from 'commander'

import { formatKey, formOf, parseKey } from '../options/bytes.ts'
import { withExamples } from '../command.ts'
import { needFound, withOperationOptions, write } from '../operation.ts'
import type { OperationOptions } from '../operation.ts'
import { printJson, sayOnTerminal } from '../output/output.ts'
import { count } from '../../text/quantities.ts'

export function sremCommand(): Command {
  const command = new Command('srem')
    .description('remove members from a set')
    .argument('<key>')
    .argument('<member...>')
    .action(async (key: string, members: string[], _options: unknown, self: Command) =>
      srem(key, members, self.optsWithGlobals<OperationOptions>()),
    )
    .addHelpText(
      'after',
      `
Exit code 3 when none of them was there. A member that another machine adds at
the same time stays.`,
    )
  return withExamples(withOperationOptions(command), [
    'hearsay srem online anna',
    'hearsay del online    # the whole set',
  ])
}

async function srem(text: string, members: string[], options: OperationOptions): Promise<void> {
  const form = formOf(options)
  const key = parseKey(text, form, 'KEY')
  const all = await write(
    options,
    members.map((member) => ({ op: 'srem', key, member: parseKey(member, form, 'MEMBER') })),
  )
  if (options.json === true) await printJson(all)
  const shown = formatKey(key, form)
  await needFound(options, all, `nothing to remove from ${shown}: ${members.join(', ')}`)
  const removed = all.filter(({ dot }) => dot !== undefined).length
  if (options.json !== true) sayOnTerminal(`removed ${count(removed, 'member')} from ${shown}`)
}
