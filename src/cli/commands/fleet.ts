import { Command } from 'commander'

import type { ControlClient } from '../../control/client/client.ts'
import { formatJoinCommand } from '../../config/roster-settings.ts'
import { HearsayError } from '../../errors.ts'
import type { Initialised, Removed } from '../../api/roster.ts'
import type { Launch } from '../../api/launch.ts'
import { CONFIRM_MS, MAP_BYTES, TICKET_TTL_MS } from '../../api/limits.ts'
import { withClient, withExamples, withOptions } from '../command.ts'
import { parseCount, parseSizeFlag } from '../options/numbers.ts'
import type { GlobalOptions } from '../command.ts'
import { parseDurationFlag, parseTimeout } from '../../terminal/durations.ts'
import { printJson, printLine, printToStderr, printIfTerminal } from '../../terminal/output.ts'
import { formatRosterView } from '../output/roster-lines.ts'
import { appendSystemdHints, RESTART, settingsFileOf } from '../output/systemd-advice.ts'
import { LACKS_LINEAGE, RECOVERY_KEY_ADVICE } from '../../text/roster.ts'
import { shellQuote, shellCommandFor } from '../output/shell-words.ts'
import { formatByteSize, formatCount, formatTimeSpan } from '../../text/quantities.ts'
import { formatTruncatedList } from '../../text/some-of.ts'
import { describeMapCapacity } from '../output/map-capacity.ts'
import { warnIfSkippingValues } from '../output/skipped-values.ts'
import { recoveryKeyCommand, rotateKeyCommand } from './admin-key.ts'
import { grantCommand } from './grant.ts'
import { reviewCommand } from './review.ts'

export function fleetCommand(): Command {
  const command = new Command('fleet')
    .description('the roster: who may connect, and tickets for new machines')
    .action(withOptions(runFleetStatus))
    .addCommand(initCommand())
    .addCommand(inviteCommand())
    .addCommand(grantCommand())
    .addCommand(recoveryKeyCommand())
    .addCommand(rotateKeyCommand())
    .addCommand(reviewCommand())
    .addCommand(
      new Command('status')
        .description('who is listed, invited or removed, and what leaves are granted')
        .option('--all', 'in a fleet with leaves or maps: show more than ten of each kind')
        .action(withOptions(runFleetStatus)),
    )
    .addHelpText(
      'after',
      `
The roster is a signed list of the daemons that may connect. Every member has a
copy. Only the admin key can change it: the file admin.key in the data directory
of the daemon where "init" ran. Copy it to a second machine, or to a safe place.
Reads, writes and restarts never need it. "init" uses an admin.key that is there
already: so a new machine takes the place of a dead one that had the key.

A ticket is a secret. Only the daemon that made it can redeem it, or one that
has taken its place, so the new machine must be able to reach that one. A ticket
of several uses is also redeemed by any other member that has the admin key.

A member holds every map, and may change it. A leaf holds only its own map and
those that it is granted, and talks only to members.

"hearsay remove --revoke" takes a machine off the roster.`,
    )
  return withExamples(command, [
    'hearsay fleet init',
    'hearsay fleet invite pump-7',
    'hearsay fleet invite pump --uses 20 --ttl 7d',
    'hearsay fleet invite shop --leaf --uses 500',
    "hearsay fleet grant 'shop-*' --read default",
    'hearsay fleet invite pump --leaf --own-map --uses 200',
    'hearsay fleet status',
  ])
}

function initCommand(): Command {
  return new Command('init')
    .description('make a roster of the known members, and an admin key if there is none')
    .option(
      '--new-key',
      'without a recovery key: replace the admin key; every machine must join again',
    )
    .action(withOptions(init))
}

function inviteCommand(): Command {
  return new Command('invite')
    .description('print the command with which a machine joins')
    .argument('<name>', 'what the new daemon is called')
    .option('--uses <n>', 'for this many machines; each name gets the end of the peer id')
    .option('--ttl <duration>', 'how long the ticket is valid', '1h')
    .option('--leaf', 'it is no member, and holds only the maps that it is granted')
    .option('--own-map', 'with --leaf: it writes a map of its own name')
    .option('--size <size>', 'with --own-map: how large that map may grow (1MiB)')
    .option(
      '--address <address>',
      'where the new machine reaches this one, if NAT hides that; repeatable',
      (value: string, before: string[] | undefined) => [...(before ?? []), value],
    )
    .option(
      '--refused <id>',
      'make no new ticket: let in this id of "fleet review", or this whole ticket',
    )
    .action(withOptions(runInvite))
}

async function init(options: GlobalOptions & { newKey?: boolean }): Promise<void> {
  const newKey = options.newKey === true
  const [made, { launch }] = await withClient(
    options,
    async (client) => [await client.initRoster({ newKey }), await client.status()] as const,
  )
  if (made.lacksLineage === true) printToStderr(`warning: ${LACKS_LINEAGE}`)
  if (options.json === true) return printJson(made)
  const hearsay = shellCommandFor('hearsay') + formatSocketOrDataFlag(options)
  for (const line of formatInitResult(made, hearsay, launch)) await printLine(line)
}

/** The flag that chose the daemon, to repeat it in a proposed command. */
function formatSocketOrDataFlag({ socket, data }: GlobalOptions): string {
  if (socket !== undefined) return ` --socket ${shellQuote(socket)}`
  return data === undefined ? '' : ` --data ${shellQuote(data)}`
}

function formatInitResult(
  {
    members,
    maps = [],
    adminKeyFile,
    keptAdminKey,
    restartWith,
    needsRestart,
    recoveryKey,
  }: Initialised,
  hearsay: string,
  launch: Launch | undefined,
) {
  const lines = [
    `The roster has ${formatCount(members.length, 'member')}: ${members.map(({ name }) => name).join(', ')}.`,
    keptAdminKey === true
      ? `The admin key ${adminKeyFile} was there already, and is kept. Members of its roster accept this daemon.`
      : `The admin key is ${adminKeyFile}. Keep a copy in a safe place.`,
  ]
  if (maps.length > 0) {
    const sized = maps.map(({ name, bytesMax }) => `${name} (${formatByteSize(bytesMax)})`)
    lines.splice(
      1,
      0,
      `It has ${formatCount(maps.length, 'named map')}: ${formatTruncatedList(sized)}.`,
    )
  }
  if (members.length > 1 && keptAdminKey !== true) {
    lines.push(
      'The other members work as before. Each enforces the roster after it has joined with a ticket.',
    )
  }
  if (recoveryKey === undefined) lines.push(`${RECOVERY_KEY_ADVICE}.`)
  if (restartWith === undefined)
    return [...lines, '', 'To add a machine:', '', `  ${hearsay} fleet invite NAME`]
  const why = needsRestart
    ? 'The daemon needs a restart for its new network key, and keeps its data.'
    : 'Other machines cannot reach this daemon.'
  if (launch?.systemd === true) {
    const listen = `If ${settingsFileOf(launch)} sets "listen" to loopback, change that to [0.0.0.0:4001].`
    return [...lines, '', `${why} ${listen} Then type:`, '', `  ${RESTART}`]
  }
  const command = [shellCommandFor('hearsayd'), ...restartWith.map(shellQuote)].join(' ')
  return [...lines, '', `${why} Stop it, then type:`, '', `  ${command}`]
}

interface InviteOptions extends GlobalOptions {
  uses?: string
  ttl: string
  address?: string[]
  leaf?: boolean
  ownMap?: boolean
  size?: string
  refused?: string
}

async function runInvite(name: string, options: InviteOptions): Promise<void> {
  const { leaf = false, ownMap = false, size, refused } = options
  if (ownMap && !leaf) throw new HearsayError('BAD_ARGUMENT', '--own-map: works only with --leaf')
  if (size !== undefined && !ownMap)
    throw new HearsayError('BAD_ARGUMENT', '--size: works only with --own-map')
  const request = {
    name,
    uses: parseCount(options.uses ?? '1', '--uses'),
    ttlMs: parseDurationFlag('--ttl', options.ttl, { like: '30m or 7d', ...TICKET_TTL_MS }),
    addresses: options.address ?? [],
    ...(leaf && { leaf, ownMap }),
    ...(size !== undefined && { bytesMax: parseSizeFlag(size, '--size') }),
    ...(refused !== undefined && { refused }),
  }
  const [{ members, leaves = [], maps = [], refused: refusals = [] }, made] = await withClient(
    options,
    async (client) => [await client.roster(), await client.invite(request)] as const,
  )
  if (options.json === true) return printJson(made)
  if (refused !== undefined) {
    // A device shows only the id of its ticket, so the member cannot tell which key has derived the secret.
    const isUnknown = refusals.some(
      (one) => one.id === refused && one.kind === 'ticket' && one.name === undefined,
    )
    const condition = isUnknown
      ? ', if its ticket was made with the present admin key. Otherwise repeat this with the whole ticket in place of its id'
      : ''
    return printLine(`${made.name} is let in when it next connects${condition}`)
  }
  const times = request.uses === 1 ? 'once' : `${request.uses} times`
  printIfTerminal(
    `run this on the new machine, with the flag --service if that has the systemd unit; it works ${times}, within ${formatTimeSpan(request.ttlMs)}. Keep it secret`,
  )
  await printLine(formatJoinCommand(made.ticket, request.uses))
  const namesake = [...members, ...leaves].find((one) => one.name === name && one.joined)
  if (request.uses === 1 && namesake !== undefined) {
    printToStderr(
      `${name} is a ${leaf ? 'leaf' : 'member'} already, so the ticket works only with its present data directory. For a new disk, ` +
        `run "hearsay remove --revoke --keep-tickets ${namesake.peer}" first, and invite it again`,
    )
  }
  if (
    request.uses === 1 &&
    ownMap &&
    namesake === undefined &&
    maps.some((map) => map.name === name)
  )
    printToStderr(`the map ${name} exists: the new leaf gets it with its keys, and may change them`)
  if (ownMap) {
    const existing =
      request.uses === 1 ? maps.find((map) => map.name === name)?.bytesMax : undefined
    printToStderr(
      describeMapCapacity(Math.max(existing ?? 0, request.bytesMax ?? existing ?? MAP_BYTES.own)),
    )
  }
  if (made.addresses.every((address) => /^\/(ip4\/127\.|ip6\/::1\/)/.test(address))) {
    const { launch } = await withClient(options, (client) => client.status())
    const advice =
      'this daemon listens on loopback, so the ticket works only on this machine; for others, restart it with --listen 0.0.0.0:4001'
    printToStderr(appendSystemdHints(advice, launch))
  }
}

/** Takes a member or a leaf off the roster, or revokes only its tickets. Throws TOO_FEW_PEERS unless every member confirms in time. */
export async function revoke(
  member: string,
  options: GlobalOptions & { timeout?: string; ticket?: boolean; keepTickets?: boolean },
): Promise<void> {
  const timeoutMs = parseTimeout(options.timeout, CONFIRM_MS.most) ?? CONFIRM_MS.usual
  const keepTickets = options.keepTickets === true
  const task = (client: ControlClient): Promise<Removed> =>
    client.removeMember({
      member,
      timeoutMs,
      ticketsOnly: options.ticket === true,
      ...(keepTickets && { keepTickets }),
    })
  const result = await withClient(options, task, 'the members to confirm')
  const { removed, ticketsRevoked, ticketsTakenOver, ticketsOrphaned, unconfirmed } = result
  if (options.json === true) await printJson(result)
  else {
    if (ticketsRevoked > 0)
      await printLine(
        `revoked ${formatCount(ticketsRevoked, 'ticket')} of ${removed?.name ?? member}`,
      )
    if (ticketsRevoked > 0 && removed !== undefined)
      printIfTerminal(
        'it knows the ticket with which it joined, so other machines need a new one too',
      )
    if (ticketsTakenOver !== undefined)
      await printLine(
        `this daemon now redeems ${formatCount(ticketsTakenOver, 'ticket')} of ${removed?.name}`,
      )
    if (ticketsOrphaned !== undefined) {
      const cure = keepTickets
        ? 'This daemon lacks the secrets: make new tickets'
        : 'Unless the machine is in other hands, repeat this with --keep-tickets to redeem them here'
      printToStderr(
        `nobody redeems ${formatCount(ticketsOrphaned, 'ticket')} of ${removed?.name} now. ${cure}`,
      )
    }
    const confirmed = unconfirmed.length === 0 ? '; every member has confirmed' : ''
    if (removed !== undefined) await printLine(`removed ${removed.name}${confirmed}`)
  }
  if (removed !== undefined)
    await warnIfSkippingValues(options, 'let the removed daemon join with a new ticket')
  if (unconfirmed.length === 0) return
  const names = unconfirmed.map(({ name, joined }) => (joined ? name : `${name} (has not joined)`))
  throw new HearsayError(
    'TOO_FEW_PEERS',
    `not confirmed yet by ${formatTruncatedList(names)}, where ${removed?.name} may still connect. A member that has joined learns of the ` +
      `removal as soon as it meets one that knows. To wait again: "hearsay remove --revoke ${keepTickets ? '--keep-tickets ' : ''}${removed?.peer}"`,
  )
}

async function runFleetStatus(options: GlobalOptions & { all?: boolean }): Promise<void> {
  const view = await withClient(options, (client) => client.roster())
  if (options.json === true) return printJson(view)
  for (const line of formatRosterView(view, options.all === true, Date.now())) await printLine(line)
  if (view.needsRestart)
    printToStderr(
      'the roster is in force only after a restart; "hearsay fleet init" prints the command',
    )
}
