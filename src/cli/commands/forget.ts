import { Command } from 'commander'

import type { ControlClient } from '../../control/client/client.ts'
import { HearsayError } from '../../errors.ts'
import type { Member } from '../../api/membership.ts'
import { withClient, withExamples } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { parseDurationFlag } from '../options/durations.ts'
import { memberNames } from '../output/member-lines.ts'
import { printJson, printLine, say } from '../output/output.ts'
import { findPeer, isPeerIdText } from '../options/peer-argument.ts'

interface Options extends GlobalOptions {
  away?: string
  fleet?: boolean
}

export function forgetCommand(): Command {
  const command = new Command('forget')
    .description('forget a daemon that will not return, and disconnect it')
    .argument('[peer]', 'its name, or its peer id, as "hearsay members" shows it')
    .option(
      '--away <duration>',
      'instead of a peer: forget all daemons that have been away for at least this long',
    )
    .option('--fleet', 'on every member, not only on this daemon')
    .action(async (peer: string | undefined, _options: unknown, self: Command) => {
      const options = self.optsWithGlobals<Options>()
      if ((peer === undefined) === (options.away === undefined)) {
        throw new HearsayError('BAD_ARGUMENT', 'name one daemon, or say --away DURATION')
      }
      return peer === undefined ? forgetAway(options) : forgetOne(peer, options)
    })
    .addHelpText(
      'after',
      `
For a machine that will not return: this daemon stops connecting to it, and no
longer counts it as missing. With --fleet every member does, also one that is
offline now. If it still runs, it comes back by itself: use "hearsay leave"
there, or keep it out with "hearsay allow". If its address is in the setting
bootstrap, remove it there, too.

After members.forgetAfter a silent daemon is no longer listed, but it may still
exist. So a daemon without a peer is not converged, fresh or drained until you
forget the silent ones, too. "hearsay doctor" names them.`,
    )
  return withExamples(command, [
    'hearsay forget --fleet edge-7',
    'hearsay forget 12D3KooW…',
    'hearsay forget --away 7d',
  ])
}

async function forget(
  client: ControlClient,
  peer: string,
  { fleet = false }: Options,
): Promise<void> {
  // An older daemon would ignore the option, and forget only by itself.
  const { version } = fleet ? await client.id() : { version: '' }
  if (/^0\.[12]\./.test(version)) {
    const message = `the daemon runs version ${version}, which cannot tell the fleet: upgrade and restart it, or run this on another member`
    throw new HearsayError('UNKNOWN_VERSION', message)
  }
  await client.forget(peer, { fleet })
}

async function forgetOne(text: string, options: Options): Promise<void> {
  const peer = await withClient(options, async (client) => {
    const isId = isPeerIdText(text)
    // A daemon of version 0.1.0 does not list its members.
    const members = await (isId ? client.members().catch(() => []) : client.members())
    // A listed daemon may have the name of a silent one.
    const silent = members.some(({ name }) => name === text) || isId ? [] : await silentOf(client)
    const found = isId ? text : findPeer([...members, ...silent], text)
    const member = members.find((one) => one.peer === found)
    await forget(client, found, options)
    if (member !== undefined) sayWhatIsDialled(member)
    return found
  })
  if (options.json === true) await printJson({ peer })
  else await printLine(`forgot ${text}`)
}

async function forgetAway(options: Options): Promise<void> {
  const awayMs = parseDurationFlag('--away', options.away ?? '', { like: '7d or 12h' })
  const [members, gone] = await withClient(options, async (client) => {
    const all = [...(await client.members()), ...(await silentOf(client))]
    const dead = all.filter((member) => isAway(member, awayMs))
    for (const { peer } of dead) await forget(client, peer, options)
    return [all, dead]
  })
  if (options.json === true) return printJson(gone.map(({ peer, name }) => ({ peer, name })))
  if (gone.length === 0) say(`no daemon has been away for ${options.away}`)
  for (const member of gone) {
    await printLine(`forgot ${memberNames(members)(member)}`)
    sayWhatIsDialled(member)
  }
}

async function silentOf(client: ControlClient): Promise<Member[]> {
  return (await client.status()).members?.silent ?? []
}

function sayWhatIsDialled({ configuredAt = [] }: Member): void {
  for (const address of configuredAt) {
    say(
      `${address} is in the setting bootstrap, so hearsayd continues to connect to it. If the daemon will not return, remove the address there and restart hearsayd`,
    )
  }
}

function isAway(member: Member, forMs: number): member is Member & { peer: string } {
  const { state, lastSeen, peer } = member
  const isGone = state === 'away' || state === 'replaced'
  return isGone && peer !== undefined && Date.now() - (lastSeen ?? 0) >= forMs
}
