import { Command } from 'commander'

import type { Drained } from '../../api/daemon.ts'
import { HearsayError } from '../../errors.ts'
import { withClient, withExamples, withOptions } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { printJson, printLine } from '../../terminal/output.ts'
import { createPeerNameLookup } from '../options/peer-argument.ts'
import { formatCount } from '../../text/quantities.ts'
import { formatTruncatedNames } from '../output/names.ts'

export function leaveCommand(): Command {
  const command = new Command('leave')
    .description('hand over the last writes, leave the fleet, and stop the daemon')
    .action(withOptions(runLeave))
    .addHelpText(
      'after',
      `
For a machine that is retired. The daemon refuses writes, waits until a peer has
stored all it has, tells the fleet, and exits with code 0. The others no longer
list it, dial it or wait for it. Its data directory stays: if it is started
again, it joins with its data.

Exit code 5: it has stopped, but no running peer confirmed within drainTimeout.
Keep its disk, start it again, and repeat this when it is connected. That also
holds if it has forgotten the other members because of their silence.

The setting members.leaveOnStop does the same at every stop. For a machine that
is dead already: "hearsay remove NAME" on any other one.`,
    )
  return withExamples(command, ['hearsay leave', 'hearsay leave && poweroff'])
}

async function runLeave(options: GlobalOptions): Promise<void> {
  const [{ members, roster }, result] = await withClient(
    options,
    async (client) => [await client.membersAndRoster(), await client.leave()] as const,
    'a peer to store the last writes',
  )
  const isLeaf = roster?.isLeaf === true
  const isAlone = members.length === 1 && result.hasFleet !== true
  const peers = result.peers.map(createPeerNameLookup(members)).join(', ')
  if (options.json === true) await printJson(result)
  if (result.outcome !== 'stored' && !(result.outcome === 'no-peer' && isAlone)) {
    throw handoverFailedError(result, peers)
  }
  if (options.json === true) return
  if (isLeaf)
    return printLine(
      'this leaf stops now. The roster lists it until "hearsay remove --revoke" is run on a member',
    )
  if (peers === '') return printLine('no other daemon is known. The daemon stops now')
  await printLine(`left the fleet; all changes are on ${peers}. The daemon stops now`)
}

function handoverFailedError({ outcome, unconfirmed, maps }: Drained, peers: string): HearsayError {
  const why =
    outcome === 'no-peer'
      ? 'no peer was connected'
      : outcome === 'exchanged'
        ? `all its peers (${peers}) are stopping too`
        : `${peers} did not confirm in time`
  const what = unconfirmed === 0 ? 'changes' : `up to ${formatCount(unconfirmed, 'change')}`
  const where =
    maps === undefined
      ? ''
      : ` of the ${maps.length === 1 ? 'map' : 'maps'} ${formatTruncatedNames(maps.map((name) => ({ peer: name, name })))}`
  return new HearsayError(
    'TOO_FEW_PEERS',
    `the daemon stops, but ${why}: ${what}${where} may be on no running daemon, and the fleet may still expect it. Start it again, and repeat this when it is connected`,
  )
}
