import { Command } from 'commander'

import { PIPED_VALUES, withFormOptions } from '../options/bytes.ts'
import { withExamples } from '../command.ts'
import { printParts } from '../output/printed-parts.ts'
import type { PartsOptions } from '../output/printed-parts.ts'

export function hgetallCommand(): Command {
  const command = new Command('hgetall')
    .description('read all fields of a hash')
    .argument('<key>')
    .action(async (key: string, _options: unknown, self: Command) =>
      printParts(key, 'hash', self.optsWithGlobals<PartsOptions>()),
    )
    .addHelpText('after', `\n${PIPED_VALUES}`)
  return withExamples(withFormOptions(command), [
    'hearsay hgetall users/anna',
    'hearsay hgetall users/anna --json | jq -r .value',
  ])
}
