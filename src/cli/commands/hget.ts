import { Command } from 'commander'

import { HearsayError } from '../../errors.ts'
import { formOf, parseKey, withFormOptions } from '../options/bytes.ts'
import type { FormOptions } from '../options/bytes.ts'
import { withClient, withExamples } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { fieldJson } from '../../control/format/parts.ts'
import { printLine, say, warnIfIncomplete } from '../output/output.ts'
import { printValue } from '../output/printed-value.ts'

type Options = GlobalOptions & FormOptions

export function hgetCommand(): Command {
  const command = new Command('hget')
    .description('read one field of a hash')
    .argument('<key>')
    .argument('<field>')
    .action(async (key: string, field: string, _options: unknown, self: Command) =>
      hget(key, field, self.optsWithGlobals<Options>()),
    )
    .addHelpText('after', '\nExit code 3 when the field is not there.')
  return withExamples(withFormOptions(command), ['hearsay hget users/anna name'])
}

async function hget(keyText: string, fieldText: string, options: Options): Promise<void> {
  const form = formOf(options)
  const key = parseKey(keyText, form, 'KEY')
  const field = parseKey(fieldText, form, 'FIELD')
  const found = await withClient(options, (client) => client.kinds.field(key, field))
  if (!found.found) throw new HearsayError('NOT_FOUND', found.message)
  warnIfIncomplete(found.completeness)
  if (options.json === true) return printLine(fieldJson({ ...found, field }))
  if (found.siblingCount > 1) {
    say(`${found.siblingCount} concurrent values; this is the latest; "get --all" shows all`)
  }
  await printValue(found.value, form)
}
