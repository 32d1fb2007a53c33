import { Command } from 'commander'

import { formOf, parseKey, withFormOptions } from '../options/bytes.ts'
import type { FormOptions } from '../options/bytes.ts'
import { withClient, withExamples } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { EXIT } from '../exit.ts'
import { printJson, printLine, warnIfIncomplete } from '../output/output.ts'

type Options = GlobalOptions & FormOptions

export function sismemberCommand(): Command {
  const command = new Command('sismember')
    .description('whether a set has a member')
    .argument('<key>')
    .argument('<member>')
    .action(async (key: string, member: string, _options: unknown, self: Command) =>
      sismember(key, member, self.optsWithGlobals<Options>()),
    )
    .addHelpText('after', '\nPrints yes, or no with exit code 3.')
  return withExamples(withFormOptions(command), [
    'hearsay sismember online anna',
    'hearsay sismember online anna > /dev/null && echo online',
  ])
}

async function sismember(keyText: string, memberText: string, options: Options): Promise<void> {
  const form = formOf(options)
  const key = parseKey(keyText, form, 'KEY')
  const member = parseKey(memberText, form, 'MEMBER')
  const { isMember, completeness } = await withClient(options, (client) =>
    client.kinds.has(key, member),
  )
  if (!isMember) {
    warnIfIncomplete(completeness)
    process.exitCode = EXIT.notFound
  }
  if (options.json === true) return printJson({ member: isMember, completeness })
  return printLine(isMember ? 'yes' : 'no')
}
