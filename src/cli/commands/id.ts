import { Command } from 'commander'

import { withClient, withExamples, withOptions } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { printJson, printLine } from '../../terminal/output.ts'

interface Options extends GlobalOptions {
  addresses?: boolean
}

export function idCommand(): Command {
  const command = new Command('id')
    .description('print the peer id of the daemon')
    .option('--addresses', 'print its addresses instead, one per line, as --bootstrap takes them')
    .action(withOptions(runId))
  return withExamples(command, [
    'hearsay id',
    'hearsayd --bootstrap "$(hearsay id --addresses | head -1)" --data /tmp/second',
    'hearsay id --json',
  ])
}

async function runId(options: Options): Promise<void> {
  await withClient(options, async (client) => {
    const identity = await client.id()
    if (options.json === true) return printJson(identity)
    for (const line of options.addresses === true ? identity.addresses : [identity.peerId]) {
      await printLine(line)
    }
  })
}
