import { Command } from 'commander'

import { withClient, withExamples, withOptions } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { print, printJson, styleFor } from '../../terminal/output.ts'
import { wrapForTerminal } from '../output/wrap.ts'
import { formatStatus } from '../health/status-text.ts'

export function statusCommand(): Command {
  const command = new Command('status')
    .description('show the health of this daemon, and whether it agrees with its peers')
    .action(withOptions(runStatus))
  return withExamples(command, [
    'hearsay status',
    'watch -n 1 hearsay status',
    'hearsay status --json | jq .completeness.state',
  ])
}

async function runStatus(options: GlobalOptions): Promise<void> {
  await withClient(options, async (client) => {
    const current = await client.status()
    if (options.json === true) await printJson(current)
    else await print(wrapForTerminal(formatStatus(current, Date.now(), styleFor(process.stdout))))
  })
}
