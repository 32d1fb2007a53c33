import { Command } from 'commander'

import type { ControlClient } from '../../control/client/client.ts'
import type { AllowView } from '../../api/membership.ts'
import type { AllowChange } from '../../api/requests.ts'
import { withClient, withExamples, withOptions } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { HearsayError } from '../../errors.ts'
import { printJson, printLine, printToStderr } from '../../terminal/output.ts'
import { fetchPeerNameLookup, resolvePeerArgument } from '../options/peer-argument.ts'
import { formatCount } from '../../text/quantities.ts'

interface AddOptions extends GlobalOptions {
  connected?: true
  force?: true
}

export function allowCommand(): Command {
  const command = new Command('allow')
    .description('the allow list: an older way to keep peers out, without a roster')
    .addCommand(listCommand())
    .addCommand(addCommand())
    .addCommand(removeCommand())
    .addCommand(disableAllowListCommand())
    .addHelpText(
      'after',
      `
Without a list every peer that has the network key may connect. With a list only
the peers on it may: others are disconnected at once, and new changes from them
are ignored, also if another peer passes them on. What they wrote before stays.
Each daemon has its own list and keeps it across restarts. To exclude a peer
from the fleet, remove it on every daemon. Then rotate the secret, because the
peer knows it ("hearsay network-key rotate").

With a roster ("hearsay help fleet"), one "hearsay remove --revoke" keeps a
machine out of the whole fleet.`,
    )
  return withExamples(command, [
    'hearsay allow add --connected       # create a list with all connected peers',
    'hearsay allow add 12D3KooW…         # before a new daemon joins',
    'hearsay allow remove 12D3KooW…',
    'hearsay allow list',
  ])
}

function listCommand(): Command {
  return new Command('list').description('print the list').action(withOptions(printAllowList))
}

function addCommand(): Command {
  return new Command('add')
    .description(
      'add peers; the first time this creates a list, and peers that are not on it are disconnected',
    )
    .argument(
      '[peer...]',
      'peer ids, as "hearsay id" prints them, or names that "hearsay members" shows',
    )
    .option('--connected', 'add all peers that are connected now')
    .option('--force', 'create a list although it disconnects peers')
    .action(async (peers: string[], _options: unknown, self: Command) => {
      const { connected, force, ...options } = self.optsWithGlobals<AddOptions>()
      if (peers.length === 0 && connected !== true) {
        throw new HearsayError(
          'BAD_ARGUMENT',
          'name a peer, or use --connected to add all connected peers',
        )
      }
      return changeAllowList(options, {
        add: peers,
        ...(connected === true ? { addLinked: true } : {}),
        ...(force === true ? { force: true } : {}),
      })
    })
}

function removeCommand(): Command {
  return new Command('remove')
    .description('remove peers from the list and disconnect them')
    .argument('<peer...>', 'names or peer ids')
    .action(async (peers: string[], _options: unknown, self: Command) =>
      changeAllowList(self.optsWithGlobals<GlobalOptions>(), { remove: peers }),
    )
}

function disableAllowListCommand(): Command {
  return new Command('off')
    .description('remove the list: every peer that has the network key may connect')
    .action(withOptions((options: GlobalOptions) => changeAllowList(options, { off: true })))
}

async function printAllowList(options: GlobalOptions): Promise<void> {
  await withClient(options, async (client) => {
    const view = await client.allowList()
    const nameOf = await fetchPeerNameLookup(client)
    if (options.json === true) return printJson(view)
    for (const { peer, from } of view.peers) {
      const name = nameOf(peer) === peer ? '' : `  ${nameOf(peer)}`
      await printLine(`${peer}${name}${from === 'configuration' ? '  (configuration)' : ''}`)
    }
    printSummary(view)
    if (view.removed.length > 0) {
      printToStderr(
        `in the configuration, but removed with "hearsay allow remove": ${view.removed.join(', ')}`,
      )
    }
  })
}

async function changeAllowList(options: GlobalOptions, what: AllowChange): Promise<void> {
  await withClient(options, async (client) => {
    // Before the change, because a removed peer is no member afterwards.
    const nameOf = await fetchPeerNameLookup(client)
    const changed = await client.changeAllowList(await resolvePeerNames(client, what))
    if (options.json === true) return printJson(changed)
    for (const peer of changed.hungUp) await printLine(`disconnected ${nameOf(peer)}`)
    printSummary(changed)
  })
}

/** The list has only the ids of peers, not their names. */
async function resolvePeerNames(client: ControlClient, what: AllowChange): Promise<AllowChange> {
  if ('off' in what) return what
  const idsOf = (names: string[]) =>
    Promise.all(names.map((name) => resolvePeerArgument(client, name)))
  return {
    ...what,
    ...(what.add === undefined ? {} : { add: await idsOf(what.add) }),
    ...(what.remove === undefined ? {} : { remove: await idsOf(what.remove) }),
  }
}

function printSummary({ inForce, peers }: AllowView): void {
  if (!inForce)
    printToStderr('there is no allow list: every peer that has the network key may connect')
  else if (peers.length === 0) printToStderr('the allow list is empty: no peer may connect')
  else printToStderr(`${formatCount(peers.length, 'peer')} may connect, and no others`)
}
