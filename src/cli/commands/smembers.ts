import { Command } from 'commander'

import { withFormOptions } from '../options/bytes.ts'
import { withExamples } from '../command.ts'
import { printParts } from '../output/printed-parts.ts'
import type { PartsOptions } from '../output/printed-parts.ts'

export function smembersCommand(): Command {
  const command = new Command('smembers')
    .description('print the members of a set')
    .argument('<key>')
    .action(async (key: string, _options: unknown, self: Command) =>
      printParts(key, 'set', self.optsWithGlobals<PartsOptions>()),
    )
  return withExamples(withFormOptions(command), [
    'hearsay smembers online',
    'hearsay smembers online | wc -l',
  ])
}
