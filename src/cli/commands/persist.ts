import { Command } from 'commander'

import { formatKey, formOf, parseKey } from '../options/bytes.ts'
import { withExamples } from '../command.ts'
import { needFound, withOperationOptions, writeOne } from '../operation.ts'
import type { OperationOptions } from '../operation.ts'
import { printJson, sayOnTerminal } from '../output/output.ts'

export function persistCommand(): Command {
  const command = new Command('persist')
    .description('remove the TTL of a key')
    .argument('<key>')
    .action(async (key: string, _options: unknown, self: Command) =>
      persist(key, self.optsWithGlobals<OperationOptions>()),
    )
  return withExamples(withOperationOptions(command), ['hearsay persist sessions/42'])
}

async function persist(text: string, options: OperationOptions): Promise<void> {
  const form = formOf(options)
  const key = parseKey(text, form, 'KEY')
  const written = await writeOne(options, { op: 'persist', key })
  if (options.json === true) await printJson(written)
  const shown = formatKey(key, form)
  await needFound(options, [written], `the key is not there: ${shown}`)
  if (options.json !== true) sayOnTerminal(`${shown} does not expire`)
}
