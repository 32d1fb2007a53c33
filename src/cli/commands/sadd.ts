import { Command } from 'commander'

import { formatKey, formOf, parseKey } from '../options/bytes.ts'
import { withExamples } from '../command.ts'
import { withOperationOptions, write } from '../operation.ts'
import type { OperationOptions } from '../operation.ts'
import { printJson, sayOnTerminal } from '../output/output.ts'

export function saddCommand(): Command {
  const command = new Command('sadd')
    .description('add members to a set')
    .argument('<key>')
    .argument('<member...>')
    .action(async (key: string, members: string[], _options: unknown, self: Command) =>
      sadd(key, members, self.optsWithGlobals<OperationOptions>()),
    )
  return withExamples(withOperationOptions(command), [
    'hearsay sadd online anna',
    'hearsay sadd online anna ben carla',
  ])
}

async function sadd(text: string, members: string[], options: OperationOptions): Promise<void> {
  const form = formOf(options)
  const key = parseKey(text, form, 'KEY')
  const all = await write(
    options,
    members.map((member) => ({ op: 'sadd', key, member: parseKey(member, form, 'MEMBER') })),
  )
  if (options.json === true) return printJson(all)
  const added = all.filter((written) => written.added === true).length
  const others = added < all.length ? '; the others were there' : ''
  sayOnTerminal(`added ${added} of ${all.length} to ${formatKey(key, form)}${others}`)
}
