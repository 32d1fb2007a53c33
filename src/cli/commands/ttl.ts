import { Command } from 'commander'

import { HearsayError } from '../../errors.ts'
import { formOf, parseKey, withFormOptions } from '../options/bytes.ts'
import type { FormOptions } from '../options/bytes.ts'
import { withClient, withExamples } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { printJson, printLine, warnIfIncomplete } from '../output/output.ts'
import { span } from '../../text/quantities.ts'

type Options = GlobalOptions & FormOptions

export function ttlCommand(): Command {
  const command = new Command('ttl')
    .description('print the remaining TTL of a key')
    .argument('<key>')
    .action(async (key: string, _options: unknown, self: Command) =>
      ttl(key, self.optsWithGlobals<Options>()),
    )
    .addHelpText('after', '\nPrints a duration, or "never expires".')
  return withExamples(withFormOptions(command), [
    'hearsay ttl sessions/42',
    'hearsay ttl sessions/42 --json    # in milliseconds',
  ])
}

async function ttl(text: string, options: Options): Promise<void> {
  const key = parseKey(text, formOf(options), 'KEY')
  const found = await withClient(options, (client) => client.kinds.about(key))
  warnIfIncomplete(found.completeness)
  if (!found.found) throw new HearsayError('NOT_FOUND', found.message)
  const { expiresAt } = found
  const ms = expiresAt === undefined ? undefined : Math.max(0, expiresAt - Date.now())
  if (options.json === true) return printJson({ ttlMs: ms ?? null, expiresAt })
  return printLine(ms === undefined ? 'never expires' : span(ms))
}
