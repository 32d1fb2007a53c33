import { Command } from 'commander'

import { withClient, withExamples, withOptions } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { fetchTimedOutMembers } from '../options/peer-argument.ts'
import { formatMemberTable } from '../output/member-lines.ts'
import { printJson, printLine, styleFor } from '../../terminal/output.ts'
import { formatRosterLines } from '../../text/roster.ts'

export function membersCommand(): Command {
  const command = new Command('members')
    .description('every known daemon of the fleet, and who is missing')
    .action(withOptions(runMembers))
    .addHelpText(
      'after',
      `
Missing daemons come first, with the reason below the table. BEHIND is the
number of changes that this daemon has and the other one lacks, by their last
comparison, and from 5s on the age of the oldest. For this daemon it is what
it lacks itself, and since when.

  connected        connected to this daemon
  known            reached through other daemons: normal behind a hub, and in a
                   fleet that is larger than connections.wanted
  away             it was here before, and no path leads to it now
  refused          it runs, but it refuses this daemon, or this daemon refuses
                   it
  never reached    no daemon has answered yet at this configured address
  replaced         it is away, and a newer daemon has the same setting name

A daemon that has left is not listed. One that stays away is listed until
"hearsay remove", or for members.forgetAfter if that is set.
With --json the state "linked" means
connected, and "unreached" means never reached.

With a roster, the last lines say who is invited or removed, and who has not
confirmed a removal. "hearsay fleet status --json" has that for programs.`,
    )
  return withExamples(command, [
    'hearsay members',
    'hearsay members --json | jq -r \'.[] | select(.state == "away") | .name\'',
  ])
}

async function runMembers(options: GlobalOptions): Promise<void> {
  await withClient(options, async (client) => {
    const { members: all, roster } = await client.membersAndRoster()
    if (options.json === true) return printJson(all)
    const silent = await fetchTimedOutMembers(client, all)
    for (const line of formatMemberTable(all, Date.now(), styleFor(process.stdout), silent))
      await printLine(line)
    for (const line of roster === undefined ? [] : formatRosterLines(roster, Date.now()))
      await printLine(line)
  })
}
