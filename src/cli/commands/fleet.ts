import { Command } from 'commander'

import type { ControlClient } from '../../control/client/client.ts'
import { HearsayError } from '../../errors.ts'
import type { Initialised, Removed } from '../../api/roster.ts'
import { CONFIRM_MS, TICKET_TTL_MS } from '../../api/limits.ts'
import { withClient, withExamples } from '../command.ts'
import { parseCount } from '../options/numbers.ts'
import type { GlobalOptions } from '../command.ts'
import { olderWaitOption, parseDurationFlag, parseTimeout } from '../options/durations.ts'
import type { TimeoutOptions } from '../options/durations.ts'
import { printJson, printLine, say, styleFor, table, sayOnTerminal } from '../output/output.ts'
import { memberState, namesOf, ticketState } from '../../text/roster.ts'
import { quote, invocationOf } from '../output/shell-words.ts'
import { count, span } from '../../text/quantities.ts'

export function fleetCommand(): Command {
  const command = new Command('fleet')
    .description('the roster: who may connect, and tickets for new machines')
    .action(async (_options: unknown, self: Command) => status(self.optsWithGlobals()))
    .addCommand(initCommand())
    .addCommand(inviteCommand())
    .addCommand(olderRemoveCommand(), { hidden: true })
    .addCommand(
      new Command('status')
        .description('who is a member, invited or removed, and who has not confirmed')
        .action(async (_options: unknown, self: Command) => status(self.optsWithGlobals())),
    )
    .addHelpText(
      'after',
      `
The roster is a signed list of the daemons that may connect. Every member has a
copy. Only the admin key can change it: the file admin.key in the data directory
of the daemon where "init" ran. Copy it to a second machine, or to a safe place.
Reads, writes and restarts never need it. "init" uses an admin.key that is there
already: so a new machine takes the place of a dead one that had the key.

A ticket is a secret. Only the daemon that made it can redeem it, so the new
machine must be able to reach that one.

"hearsay remove --revoke" takes a machine off the roster.`,
    )
  return withExamples(command, [
    'hearsay fleet init',
    'hearsay fleet invite pump-7',
    'hearsay fleet invite pump --uses 20 --ttl 7d',
    'hearsay fleet status',
  ])
}

function initCommand(): Command {
  return new Command('init')
    .description('make a roster of the known members, and an admin key if there is none')
    .option('--new-key', 'replace a lost or stolen admin key; every member must join again')
    .action(async (_options: unknown, self: Command) => init(self.optsWithGlobals()))
}

function inviteCommand(): Command {
  return new Command('invite')
    .description('print the command with which a machine joins')
    .argument('<name>', 'what the new daemon is called')
    .option('--uses <n>', 'for this many machines; each name gets the end of the peer id')
    .option('--ttl <duration>', 'how long the ticket is valid', '1h')
    .option(
      '--address <address>',
      'where the new machine reaches this one, if NAT hides that; repeatable',
      (value: string, before: string[] | undefined) => [...(before ?? []), value],
    )
    .action(async (name: string, _options: unknown, self: Command) =>
      invite(name, self.optsWithGlobals()),
    )
}

function olderRemoveCommand(): Command {
  return new Command('remove')
    .description('the older spelling of "hearsay remove --revoke"')
    .argument('<name>', 'its name, or its peer id')
    .option('--ticket', 'only revoke the tickets of this name; remove no member')
    .option('--timeout <duration>', 'how long to wait for the members to confirm (10s)')
    .addOption(olderWaitOption('--wait <duration>'))
    .action(async (name: string, _options: unknown, self: Command) =>
      revoke(name, self.optsWithGlobals()),
    )
}

/** Like `withClient`, but refuses a daemon before 0.3.0, which has no roster. */
function withRoster<T>(
  options: GlobalOptions,
  task: (client: ControlClient) => Promise<T>,
  awaited?: string,
): Promise<T> {
  const checked = async (client: ControlClient): Promise<T> => {
    const { version } = await client.id()
    if (!/^0\.[12]\./.test(version)) return task(client)
    const message = `the daemon runs version ${version}, which has no roster: upgrade and restart it`
    throw new HearsayError('UNKNOWN_VERSION', message)
  }
  return withClient(options, checked, awaited)
}

async function init(options: GlobalOptions & { newKey?: boolean }): Promise<void> {
  const newKey = options.newKey === true
  const made = await withRoster(options, (client) => client.initRoster({ newKey }))
  if (options.json === true) return printJson(made)
  const hearsay = invocationOf('hearsay') + daemonFlag(options)
  for (const line of initLines(made, hearsay)) await printLine(line)
}

/** The flag that chose the daemon, to repeat it in a proposed command. */
function daemonFlag({ socket, data }: GlobalOptions): string {
  if (socket !== undefined) return ` --socket ${quote(socket)}`
  return data === undefined ? '' : ` --data ${quote(data)}`
}

function initLines(
  { members, adminKeyFile, keptAdminKey, restartWith, needsRestart }: Initialised,
  hearsay: string,
) {
  const lines = [
    `The roster has ${count(members.length, 'member')}: ${members.map(({ name }) => name).join(', ')}.`,
    keptAdminKey === true
      ? `The admin key ${adminKeyFile} was there already, and is kept. Members of its roster accept this daemon.`
      : `The admin key is ${adminKeyFile}. Keep a copy in a safe place.`,
  ]
  if (members.length > 1 && keptAdminKey !== true) {
    lines.push(
      'The other members work as before. Each enforces the roster after it has joined with a ticket.',
    )
  }
  if (restartWith === undefined)
    return [...lines, '', 'To add a machine:', '', `  ${hearsay} fleet invite NAME`]
  const why = needsRestart
    ? 'The daemon needs a restart for its new network key, and keeps its data.'
    : 'Other machines cannot reach this daemon.'
  const command = [invocationOf('hearsayd'), ...restartWith.map(quote)].join(' ')
  return [...lines, '', `${why} Stop it, then type:`, '', `  ${command}`]
}

async function invite(
  name: string,
  options: GlobalOptions & { uses?: string; ttl: string; address?: string[] },
): Promise<void> {
  const request = {
    name,
    uses: parseCount(options.uses ?? '1', '--uses'),
    ttlMs: parseDurationFlag('--ttl', options.ttl, { like: '30m or 7d', ...TICKET_TTL_MS }),
    addresses: options.address ?? [],
  }
  const [{ members }, made] = await withRoster(
    options,
    async (client) => [await client.roster(), await client.invite(request)] as const,
  )
  if (options.json === true) return printJson(made)
  const times = request.uses === 1 ? 'once' : `${request.uses} times`
  sayOnTerminal(
    `run this on the new machine; it works ${times}, within ${span(request.ttlMs)}. Keep it secret`,
  )
  await printLine(`hearsayd --join ${made.ticket}`)
  const namesake = members.find((member) => member.name === name && member.joined)
  if (request.uses === 1 && namesake !== undefined) {
    say(
      `${name} is a member already, so the ticket works only with its present data directory. For a new disk, ` +
        `run "hearsay remove --revoke ${namesake.peer}" first, and invite it again`,
    )
  }
  if (made.addresses.every((address) => /^\/(ip4\/127\.|ip6\/::1\/)/.test(address))) {
    say(
      'this daemon listens on loopback, so the ticket works only on this machine; for others, restart it with --listen 0.0.0.0:4001',
    )
  }
}

/** Takes a member off the roster, or revokes only its tickets. Throws TOO_FEW_PEERS unless every member confirms in time. */
export async function revoke(
  member: string,
  options: GlobalOptions & TimeoutOptions & { ticket?: boolean },
): Promise<void> {
  const timeoutMs = parseTimeout(options, CONFIRM_MS.most) ?? CONFIRM_MS.usual
  const task = (client: ControlClient): Promise<Removed> =>
    client.removeMember({ member, timeoutMs, ticketsOnly: options.ticket === true })
  const result = await withRoster(options, task, 'the members to confirm')
  const { removed, ticketsRevoked, unconfirmed } = result
  if (options.json === true) await printJson(result)
  else {
    if (ticketsRevoked > 0)
      await printLine(`revoked ${count(ticketsRevoked, 'ticket')} of ${removed?.name ?? member}`)
    const confirmed = unconfirmed.length === 0 ? '; every member has confirmed' : ''
    if (removed !== undefined) await printLine(`removed ${removed.name}${confirmed}`)
  }
  if (unconfirmed.length === 0) return
  const names = unconfirmed.map(({ name, joined }) => ({
    name: joined ? name : `${name} (has not joined)`,
  }))
  throw new HearsayError(
    'TOO_FEW_PEERS',
    `not confirmed yet by ${namesOf(names)}, where ${removed?.name} may still connect. A member that has joined learns of the ` +
      `removal as soon as it meets one that knows. To wait again: "hearsay remove --revoke ${removed?.peer}"`,
  )
}

async function status(options: GlobalOptions): Promise<void> {
  const view = await withRoster(options, (client) => client.roster())
  if (options.json === true) return printJson(view)
  const now = Date.now()
  const [head = '', ...rows] = table([
    ['NAME', 'STATE', 'PEER ID'],
    ...view.members.map((member) => [member.name, memberState(member), member.peer]),
    ...view.invited.map((ticket) => [ticket.name, `invited, ${ticketState(ticket, now)}`, '-']),
    ...view.removed.map(({ name, peer, at, unconfirmed }) => [
      name,
      `removed ${span(now - at)} ago${unconfirmed === 0 ? '' : `, not confirmed by ${unconfirmed}`}`,
      peer,
    ]),
  ])
  const key = `admin key ${view.admin} is ${view.isAdmin ? '' : 'not '}on this machine`
  const last = `${count(view.members.length, 'member')}; ${key}`
  for (const line of [styleFor(process.stdout)('dim', head), ...rows, '', last])
    await printLine(line)
  if (view.needsRestart)
    say('the roster is in force only after a restart; "hearsay fleet init" prints the command')
}
