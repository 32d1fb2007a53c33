import { Command } from 'commander'

import { withExamples } from '../command.ts'
import { withOperationOptions } from '../operation.ts'
import { add } from './incr.ts'
import type { CounterOptions } from './incr.ts'

export function decrCommand(): Command {
  const command = new Command('decr')
    .description('decrement a counter, and print its value')
    .argument('<key>')
    .argument('[n]', 'an integer', '1')
    .option('--float', 'N and the value may have a fraction')
    .action(async (key: string, n: string, _options: unknown, self: Command) =>
      add(key, -1n, n, self.optsWithGlobals<CounterOptions>()),
    )
  return withExamples(withOperationOptions(command), [
    'hearsay decr jobs/open',
    'hearsay decr credits/anna 20',
  ])
}
