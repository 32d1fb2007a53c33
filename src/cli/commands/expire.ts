import { Command } from 'commander'

import { formatKey, formOf, parseKey } from '../options/bytes.ts'
import { withExamples } from '../command.ts'
import { parseDurationFlag } from '../options/durations.ts'
import { needFound, withOperationOptions, writeOne } from '../operation.ts'
import type { OperationOptions } from '../operation.ts'
import { printJson, sayOnTerminal, warnOfClock } from '../output/output.ts'
import { span } from '../../text/quantities.ts'

export function expireCommand(): Command {
  const command = new Command('expire')
    .description('set the TTL of a key')
    .argument('<key>')
    .argument('<time>', '500ms, 90s, 10m, 24h, 7d')
    .action(async (key: string, time: string, _options: unknown, self: Command) =>
      expire(key, time, self.optsWithGlobals<OperationOptions>()),
    )
  return withExamples(withOperationOptions(command), [
    'hearsay expire sessions/42 30m',
    'hearsay persist sessions/42    # it does not expire any more',
  ])
}

async function expire(text: string, time: string, options: OperationOptions): Promise<void> {
  const form = formOf(options)
  const key = parseKey(text, form, 'KEY')
  const ms = parseDurationFlag('TIME', time, { like: '90s or 24h', least: 1 })
  const written = await writeOne(options, { op: 'expire', key, expiresAt: Date.now() + ms })
  warnOfClock(written.clockDoubt)
  if (options.json === true) await printJson(written)
  const shown = formatKey(key, form)
  await needFound(options, [written], `the key is not there: ${shown}`)
  if (options.json !== true) sayOnTerminal(`${shown} expires in ${span(ms)}`)
}
