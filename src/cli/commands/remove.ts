import { Command, Option } from 'commander'

import type { ControlClient } from '../../control/client/client.ts'
import { HearsayError } from '../../errors.ts'
import type { Member } from '../../api/membership.ts'
import { withClient, withExamples, withOptions } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { parseDurationFlag } from '../../terminal/durations.ts'
import { createMemberNameLookup } from '../output/member-lines.ts'
import { printJson, printLine, printToStderr } from '../../terminal/output.ts'
import { warnIfSkippingValues } from '../output/skipped-values.ts'
import { findPeer, isPeerIdText } from '../options/peer-argument.ts'
import { describeRemoval } from '../../text/roster.ts'
import { revoke } from './fleet.ts'

interface Options extends GlobalOptions {
  away?: string
  local?: boolean
  revoke?: boolean
  ticket?: boolean
  keepTickets?: boolean
  timeout?: string
}

const AWAY_ABOUT = 'instead of a peer: all daemons that have been away for at least this long'
const BRING_BACK = 'start the removed daemon once more'

export function removeCommand(): Command {
  const command = new Command('remove')
    .description('remove another machine from the fleet')
    .argument('[peer]', 'its name, or its peer id, as "hearsay members" shows it')
    .addOption(new Option('--away <duration>', AWAY_ABOUT).conflicts(['revoke', 'ticket']))
    .addOption(new Option('--local', 'only this daemon forgets it').conflicts(['revoke', 'ticket']))
    .option('--revoke', 'keep it out permanently; needs a roster and the admin key')
    .option('--ticket', 'only revoke the tickets of this name; remove no member')
    .addOption(
      new Option(
        '--keep-tickets',
        'with --revoke: the tickets that it knows stay usable',
      ).conflicts('ticket'),
    )
    .option('--timeout <duration>', 'with --revoke: how long to wait for the members (10s)')
    .action(withOptions(runRemovePeer))
    .addHelpText(
      'after',
      `
For a machine that will not return. Every member stops dialling it and waiting
for it, also a member that is offline now. If its address is in the setting
bootstrap, remove it there, too. A daemon that still runs comes back by itself:
use "hearsay leave" on its machine, or --revoke if you cannot trust it.

--revoke takes it off the roster ("hearsay help fleet"). The exit code is 5 if a
member has not confirmed: until it has, the machine may still connect there. The
revocation stays, and spreads by itself.

--revoke also ends the ticket with which the machine joined, for its whole
batch, and the tickets that it made. If it is broken or reflashed, and not in
other hands, add --keep-tickets. This daemon then redeems those that it made.

After members.forgetAfter a silent daemon is no longer listed, but it may still
exist. So a daemon without a peer is not converged, fresh or drained until you
remove the silent ones, too. "hearsay doctor" names them. A daemon that was
restored from the backup of a fleet waits in the same way, until it meets a
member or you run --away 0s.`,
    )
  return withExamples(command, [
    'hearsay remove edge-7',
    'hearsay remove --away 7d',
    'hearsay remove --revoke pump-7    # it was stolen',
    'hearsay remove --revoke --keep-tickets pump-7    # it was reflashed',
    'hearsay remove --ticket pump',
  ])
}

async function runRemovePeer(peer: string | undefined, options: Options): Promise<void> {
  if (options.revoke === true || options.ticket === true) {
    if (peer === undefined) throw new HearsayError('BAD_ARGUMENT', 'name what to revoke')
    return revoke(peer, options)
  }
  if (options.timeout !== undefined) {
    throw new HearsayError('BAD_ARGUMENT', '--timeout: works only with --revoke')
  }
  if (options.keepTickets === true) {
    throw new HearsayError('BAD_ARGUMENT', '--keep-tickets: works only with --revoke')
  }
  if ((peer === undefined) === (options.away === undefined)) {
    throw new HearsayError('BAD_ARGUMENT', 'name one daemon, or say --away DURATION')
  }
  if (peer === undefined) return forgetAbsentMembers(options)
  await forgetPeerByNameOrId(peer, options)
  if (options.json === true || options.local === true) return
  const { roster } = await withClient(options, (client) => client.status())
  if (roster !== undefined)
    printToStderr('the roster is unchanged; to keep the machine out, add --revoke')
}

async function forgetPeerByNameOrId(text: string, options: Options): Promise<void> {
  const peer = await withClient(options, async (client) => {
    const isId = isPeerIdText(text)
    const members = await client.members()
    // A listed daemon may have the name of a silent one.
    const isListed = isId || members.some(({ name }) => name === text)
    const { silent = [] } = isListed ? {} : (await client.status()).members
    const known = [...members, ...silent]
    if (!known.some(({ name, peer: id }) => name === text || id === text))
      await rejectLeaf(client, text)
    const found = isId ? text : findPeer(known, text)
    const member = members.find((one) => one.peer === found)
    await client.forget(found, { fleet: options.local !== true })
    if (member !== undefined) warnIfBootstrapPeer(member)
    return found
  })
  if (options.json === true) await printJson({ peer })
  else await printLine(`forgot ${text}`)
  await warnIfSkippingValues(options, BRING_BACK)
}

async function rejectLeaf(client: ControlClient, text: string): Promise<void> {
  // A leaf lists no leaves.
  const { leaves } = await client.leaves().catch(() => ({ leaves: [] }))
  if (!leaves.some(({ name, peer }) => name === text || peer === text)) return
  throw new HearsayError('UNKNOWN_PEER', `${text} is a leaf: run ${describeRemoval(text, true)}`)
}

async function forgetAbsentMembers(options: Options): Promise<void> {
  const awayMs = parseDurationFlag('--away', options.away ?? '', { like: '7d or 12h' })
  const [members, gone, hadUnknown] = await withClient(options, async (client) => {
    const { silent = [], unknown = false } = (await client.status()).members
    const all = [...(await client.members()), ...silent]
    const dead = all.filter((member) => isAbsentFor(member, awayMs))
    for (const { peer } of dead) await client.forget(peer, { fleet: options.local !== true })
    // Nobody knows for how long those have been away.
    if (unknown && awayMs === 0) await client.forgetUnknown()
    return [all, dead, unknown && awayMs === 0]
  })
  if (gone.length > 0) await warnIfSkippingValues(options, BRING_BACK)
  if (options.json === true) return printJson(gone.map(({ peer, name }) => ({ peer, name })))
  if (hadUnknown) await printLine('forgot the other members of the restored backup')
  else if (gone.length === 0) printToStderr(`no daemon has been away for ${options.away}`)
  for (const member of gone) {
    await printLine(`forgot ${createMemberNameLookup(members)(member)}`)
    warnIfBootstrapPeer(member)
  }
}

function warnIfBootstrapPeer({ configuredAt = [] }: Member): void {
  for (const address of configuredAt) {
    printToStderr(
      `${address} is in the setting bootstrap, so hearsayd continues to connect to it. If the daemon will not return, remove the address there and restart hearsayd`,
    )
  }
}

function isAbsentFor(member: Member, forMs: number): member is Member & { peer: string } {
  const { state, lastSeen, peer } = member
  const isGone = state === 'away' || state === 'replaced'
  return isGone && peer !== undefined && Date.now() - (lastSeen ?? 0) >= forMs
}
