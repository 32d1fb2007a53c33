import { fchmodSync, fstatSync } from 'node:fs'
import { Command } from 'commander'

import { HearsayError } from '../../errors.ts'
import type { HungUp, NetworkKeyView } from '../../api/membership.ts'
import { withClient, withExamples, withOptions } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import {
  print,
  printJson,
  printLine,
  printToStderr,
  printIfTerminal,
} from '../../terminal/output.ts'
import { fetchPeerNameLookup, createPeerNameLookup } from '../options/peer-argument.ts'
import type { PeerNameLookup } from '../options/peer-argument.ts'
import { formatCount } from '../../text/quantities.ts'
import { isMissing } from '../../api/missing-member.ts'

export function networkKeyCommand(): Command {
  const command = new Command('network-key')
    .description('print a key file for a new fleet; the subcommands rotate its secret')
    .action(async () => generateKeyFile())
    .addCommand(rotateCommand())
    .addCommand(statusCommand())
    .addCommand(reloadCommand())
    .addHelpText(
      'after',
      `
All daemons of a fleet have the same key file: make it once, and copy it over a
safe channel. If you redirect it into a file, that file becomes readable by you
alone (mode 0600). hearsayd requires this.

The secret can be rotated while the fleet runs. It takes three rounds: change
the file with "rotate", copy it to every machine, run "reload" there, and check
with "status" that all daemons have it. After the last round, connections that
were made with the old secret are closed and dialled again.`,
    )
  return withExamples(command, [
    'hearsay network-key > fleet.key',
    'hearsayd --network-key fleet.key --listen /ip4/0.0.0.0/tcp/4001',
    'hearsay network-key rotate fleet.key && scp fleet.key other:/etc/hearsay/fleet.key',
    'ssh other hearsay network-key reload',
    'hearsay network-key status',
  ])
}

function rotateCommand(): Command {
  return new Command('rotate')
    .description('take the next of three steps that rotate the secret in a key file')
    .argument('<file>', 'the key file; its comments, owner and mode are kept')
    .action(withOptions(rotate))
}

function statusCommand(): Command {
  return new Command('status')
    .description('which secrets the members accept; exit code 1 if they differ')
    .action(withOptions(runKeyStatus))
}

function reloadCommand(): Command {
  return new Command('reload')
    .description('make the daemon read its key file again, without a restart')
    .action(withOptions(reload))
}

async function generateKeyFile(): Promise<void> {
  restrictOutputPermissions()
  // Loaded only here: the YAML parser would double the start time of all other commands.
  const { formatNetworkKey, newNetworkKey } = await import('../../config/key-file.ts')
  await print(formatNetworkKey(newNetworkKey()))
  printIfTerminal(
    'this key is not saved anywhere; "hearsay network-key > fleet.key" makes one in a file',
  )
}

/**
 * The shell has created the file with the usual mode, which lets other users read it. Change that before the secret is
 * written.
 */
function restrictOutputPermissions(): void {
  const stdout = fstatSync(process.stdout.fd)
  if (!stdout.isFile() || (stdout.mode & 0o077) === 0) return
  try {
    fchmodSync(process.stdout.fd, 0o600)
  } catch {
    printToStderr('other users can read the file that you write to; run chmod 600 on it')
  }
}

async function rotate(file: string, options: GlobalOptions): Promise<void> {
  const { rotateKeyFile } = await import('../../config/key-rotation.ts')
  const taken = await rotateKeyFile(file)
  if (options.json === true) return printJson(taken)
  const { step, fresh, old } = taken
  const done = {
    1: `a new secret, ${fresh}, is accepted; ${old} is still in use`,
    2: `the new secret, ${fresh}, is in use; ${old} is still accepted`,
    3: `the old secret, ${old}, is removed; only ${fresh} is accepted`,
  }[step]
  await printLine(`${file}: step ${step} of 3: ${done}.`)
  await printLine('')
  await printLine('Now copy the file to every machine, and run there:  hearsay network-key reload')
  if (step === 3) return printLine('Then the secret is replaced everywhere.')
  await printLine(
    'When "hearsay network-key status" ends with exit code 0 on every machine, take the next step:',
  )
  await printLine(`  hearsay network-key rotate ${file}`)
}

async function runKeyStatus(options: GlobalOptions): Promise<void> {
  const [view, nameOf, missing] = await withClient(options, async (client) => {
    const members = await client.members().catch(() => [])
    return [
      await client.networkKey(),
      createPeerNameLookup(members),
      members.filter(isMissing),
    ] as const
  })
  if (options.json === true) await printJson(view)
  else await printKeyStatus(view, nameOf)
  const away = missing.flatMap(({ peer }) => (peer === undefined ? [] : [nameOf(peer)]))
  if (away.length > 0) {
    printToStderr(
      `not checked, because not connected: ${away.join(', ')}. Whoever misses all three steps needs the new key file before it can connect again`,
    )
  }
  const unknown = (view.others ?? []).filter(({ labels }) => labels === undefined)
  if (unknown.length > 0) {
    const names = unknown.map(({ peer }) => nameOf(peer)).join(', ')
    printToStderr(
      `not checked, because too old to report it through other daemons: ${names}. Run this command there`,
    )
  }
  const behind = peersWithOtherSecrets(view)
  if (behind.length === 0) return
  throw new HearsayError(
    'BAD_KEY_FILE',
    `${formatCount(behind.length, 'peer')} of ${peersToShowInStatus(view).length} ${behind.length === 1 ? 'does' : 'do'} not have the same secrets as this daemon yet: ` +
      'copy the key file there and reload it before you take the next step',
  )
}

async function reload(options: GlobalOptions): Promise<void> {
  const [view, nameOf] = await withClient(
    options,
    async (client): Promise<[NetworkKeyView & HungUp, PeerNameLookup]> => [
      await client.reloadNetworkKey(),
      await fetchPeerNameLookup(client),
    ],
  )
  if (options.json === true) return printJson(view)
  await printLine('reloaded')
  await printKeyStatus(view, nameOf)
  if (view.hungUp.length > 0) {
    const { length } = view.hungUp
    printToStderr(
      `${formatCount(length, 'connection')} ${length === 1 ? 'was' : 'were'} closed because the secret was removed; members reconnect automatically`,
    )
  }
}

/** Connected peers, and those further away that report their secrets. */
function peersToShowInStatus({ peers, others = [] }: NetworkKeyView): NetworkKeyView['peers'] {
  return [...peers, ...others.filter(({ labels }) => labels !== undefined)]
}

/** Peers whose secrets are not the same as this daemon's, in the same order. */
function peersWithOtherSecrets(view: NetworkKeyView): NetworkKeyView['peers'] {
  return peersToShowInStatus(view).filter((peer) => peer.labels?.join() !== view.labels.join())
}

async function printKeyStatus(view: NetworkKeyView, nameOf: PeerNameLookup): Promise<void> {
  await printLine(`this daemon: ${describeSecrets(view.labels)}`)
  for (const { peer, labels: theirs } of peersToShowInStatus(view)) {
    await printLine(
      `${nameOf(peer)}: ${theirs === undefined ? 'not known yet' : describeSecrets(theirs)}`,
    )
  }
}

function describeSecrets([used, ...others]: readonly string[]): string {
  if (used === undefined) return 'no network key'
  return others.length === 0 ? `uses ${used}` : `uses ${used}, accepts ${others.join(', ')}`
}
