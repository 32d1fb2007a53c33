import { Command } from 'commander'

import { withClient, withExamples, withOptions } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { printJson, printLine } from '../../terminal/output.ts'
import { fetchPeerNameLookup } from '../options/peer-argument.ts'

export function connectCommand(): Command {
  const command = new Command('connect')
    .description('connect to another daemon, and remember its address')
    .argument('<address>', 'HOST:PORT, or an address as "hearsay id --addresses" prints it')
    .action(withOptions(connect))
  return withExamples(command, [
    'hearsay connect 10.0.0.5:4001',
    'hearsay connect /ip4/10.0.0.5/tcp/4001/p2p/12D3KooW…',
    'hearsay connect "$(ssh other hearsay id --addresses | head -1)"',
  ])
}

async function connect(address: string, options: GlobalOptions): Promise<void> {
  const [peer, nameOf] = await withClient(
    options,
    async (client) => [await client.connect(address), await fetchPeerNameLookup(client)] as const,
    `an answer from ${address}`,
  )
  if (options.json === true) return printJson({ peer })
  const name = nameOf(peer)
  await printLine(`connected to ${name === peer ? peer : `${name} (${peer})`}`)
}
