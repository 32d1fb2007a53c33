import { Command } from 'commander'

import { withExamples } from '../command.ts'
import { parseNumber, withOperationOptions } from '../operation.ts'
import type { OperationOptions } from '../operation.ts'
import { add } from './incr.ts'

export function decrCommand(): Command {
  const command = new Command('decr')
    .description('decrement a counter, and print its value')
    .argument('<key>')
    .argument('[n]', 'an integer', '1')
    .action(async (key: string, n: string, _options: unknown, self: Command) =>
      add(key, -parseNumber(n), self.optsWithGlobals<OperationOptions>()),
    )
  return withExamples(withOperationOptions(command), [
    'hearsay decr jobs/open',
    'hearsay decr credits/anna 20',
  ])
}
