import { Command } from 'commander'

import { daemonAddress, withClient, withExamples } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { createDisplayNameLookup } from '../output/names.ts'
import { printJson, printLine, printToStderr, styleFor } from '../../terminal/output.ts'
import { formatPeerTable } from '../output/peer-lines.ts'
import { formatTimeSpan } from '../../text/quantities.ts'
import { formatTable } from '../../terminal/table.ts'

interface Options extends GlobalOptions {
  known?: true
}

export function peersCommand(): Command {
  const command = new Command('peers')
    .description('the daemons this one is connected to, and whether they agree with it')
    .option('--known', 'instead: every daemon in the address book, connected or not')
    .action(async (_options: unknown, self: Command) => {
      const options = self.optsWithGlobals<Options>()
      return options.known === true ? listKnownPeers(options) : runPeers(options)
    })
  return withExamples(command, [
    'hearsay peers',
    'hearsay peers --known',
    "hearsay peers --json | jq -r '.[] | select(.dotsBehind > 0) | .peer'",
  ])
}

async function runPeers(options: GlobalOptions): Promise<void> {
  await withClient(options, async (client) => {
    const isOfAMap = daemonAddress(options).map !== undefined
    const connected = isOfAMap ? (await client.status()).peers : await client.peers()
    if (options.json === true) return printJson(connected)
    if (connected.length === 0)
      printToStderr('no peer is connected; "hearsay members" says who is missing')
    const lines = formatPeerTable(
      connected,
      createDisplayNameLookup(connected),
      Date.now(),
      styleFor(process.stdout),
    )
    for (const line of lines) await printLine(line)
  })
}

async function listKnownPeers(options: GlobalOptions): Promise<void> {
  await withClient(options, async (client) => {
    const book = await client.knownPeers()
    if (options.json === true) return printJson(book)
    if (book.length === 0)
      return printToStderr('no daemon is known; "hearsay connect ADDRESS" connects to one')
    const rows = book
      .sort((a, b) => b.lastSeen - a.lastSeen)
      .map(({ peer, addresses, lastSeen, linked }) => [
        peer,
        linked ? 'connected' : `seen ${formatTimeSpan(Date.now() - lastSeen)} ago`,
        addresses.join(' '),
      ])
    for (const line of formatTable([['PEER', 'STATE', 'ADDRESSES'], ...rows])) await printLine(line)
  })
}
