import { Command } from 'commander'

import type { StoreCheck } from '../../api/daemon.ts'
import { HearsayError } from '../../errors.ts'
import { withClient, withExamples } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { printJson, printLine } from '../output/output.ts'
import { bytesInWords, count, span } from '../../text/quantities.ts'

export function verifyCommand(): Command {
  const command = new Command('verify')
    .description('check the whole store now, while the daemon runs')
    .action(async (_options: unknown, self: Command) => verify(self.optsWithGlobals()))
    .addHelpText(
      'after',
      `
It checks the checksum of every record, the hash of every value, and their sums
and count. If there is damage, the daemon writes the store again from memory,
and nothing is lost. The exit code is then 1: look at the disk. The daemon also
checks its store slowly in the background, once in each store.scrubInterval. The
internal lists of the store are checked only at start.`,
    )
  return withExamples(command, ['hearsay verify', 'hearsay verify --json'])
}

async function verify(options: GlobalOptions): Promise<void> {
  await withClient(
    options,
    async (client) => {
      const check = await client.verify()
      if (options.json === true) await printJson(check)
      else await printLine(checkText(check))
      if (check.damage.length > 0) throw damaged(check)
    },
    'the daemon to read its whole store',
  )
}

function checkText({ records, bytes, durationMs, damage }: StoreCheck): string {
  const read = `${count(records, 'record')}, ${bytesInWords(bytes)}, read in ${span(durationMs)}`
  return damage.length === 0
    ? `OK: ${read}`
    : ['DAMAGED: ' + read, ...damage.map((what) => `  ${what}`)].join('\n')
}

function damaged({ rewritten, failure }: StoreCheck): HearsayError {
  const message = rewritten
    ? 'the store was damaged. The daemon has written it again from memory, and nothing is lost. The damaged store is kept as store.damaged in the data directory. Look at the disk'
    : `the store is damaged, and the daemon could not write it again: ${failure ?? 'no reason given'}. Everything is still in memory, so do not restart hearsayd yet: correct the cause and run "hearsay verify" until it succeeds, or save a copy with "hearsay export"`
  return new HearsayError('STORE_DAMAGED', message)
}
