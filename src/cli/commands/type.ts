import { Command } from 'commander'

import { HearsayError } from '../../errors.ts'
import { formOf, parseKey, withFormOptions } from '../options/bytes.ts'
import type { FormOptions } from '../options/bytes.ts'
import { withClient, withExamples } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { printJson, printLine, warnIfIncomplete } from '../output/output.ts'

type Options = GlobalOptions & FormOptions

export function typeCommand(): Command {
  const command = new Command('type')
    .description('print the data type of a key')
    .argument('<key>')
    .action(async (key: string, _options: unknown, self: Command) =>
      type(key, self.optsWithGlobals<Options>()),
    )
    .addHelpText('after', '\nPrints string, counter, hash, set, zset (a sorted set) or list.')
  return withExamples(withFormOptions(command), ['hearsay type visits'])
}

async function type(text: string, options: Options): Promise<void> {
  const key = parseKey(text, formOf(options), 'KEY')
  const found = await withClient(options, (client) => client.kinds.about(key))
  warnIfIncomplete(found.completeness)
  if (!found.found) throw new HearsayError('NOT_FOUND', found.message)
  const { kind, size } = found
  const name = kind === 'register' ? 'string' : kind
  return options.json === true ? printJson({ type: name, size }) : printLine(name)
}
