/** `fleet review`. */
import { Command } from 'commander'

import { matchesMapPattern } from '../../api/maps.ts'
import type { LostChangeView, RosterView } from '../../api/roster.ts'
import { HearsayError } from '../../errors.ts'
import { describeRefusal } from '../../text/roster.ts'
import { withClient, withExamples, withOptions } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { printJson, printLine, printToStderr } from '../../terminal/output.ts'
import { formatTable } from '../../terminal/table.ts'

interface Options extends GlobalOptions {
  accept?: string[]
  dismiss?: string[]
  all?: boolean
}

export function reviewCommand(): Command {
  const command = new Command('review')
    .description('list what a restore or a change of the admin key has lost, and decide about it')
    .option('--accept <change...>', "sign it again: an id, a name, or machines such as 'pump-*'")
    .option('--dismiss <change...>', 'silence it: the same, or "all"')
    .option('--all', 'also list the dismissed changes, and let a pattern match them')
    .action(withOptions(review))
    .addHelpText(
      'after',
      `
A new roster has what its signer knew. Machines that knew more report it when
they connect: removals, revoked tickets, undone grants and drops, and machines,
maps and grants that were added. "doctor" fails until you have decided each.

Accept what you have done yourself. A machine that you accept connects again by
itself, with its writes. Dismiss what a thief has done. A report is only the
word of its machine. A dismissed change can still be accepted, by its id or its
name. Deciding needs the admin key.`,
    )
  return withExamples(command, [
    'hearsay fleet review',
    'hearsay fleet review --accept pump-9',
    'hearsay fleet review --dismiss all',
  ])
}

async function review(options: Options): Promise<void> {
  const { accept = [], dismiss = [], json = false } = options
  const { decided, view } = await withClient(options, async (client) => {
    const before = await client.roster()
    const all = before.lostChanges ?? []
    if (accept.length + dismiss.length === 0) return { decided: [], view: before }
    const withDismissed = [...all, ...(before.dismissedChanges ?? [])]
    // An open change comes first, and a pattern must not let a dismissed machine in by accident.
    const among = (text: string): LostChangeView[] => {
      const isOpenOnly = text.endsWith('*')
        ? options.all !== true
        : all.some(({ name }) => name === text)
      return isOpenOnly ? all : withDismissed
    }
    const accepted = new Set(accept.flatMap((text) => findChanges(among(text), text)))
    const dismissed = new Set(
      dismiss.flatMap((text) =>
        text === 'all' ? all.filter((one) => !accepted.has(one)) : findChanges(all, text),
      ),
    )
    const request = {
      accept: Array.from(accepted, ({ id }) => id),
      dismiss: Array.from(dismissed, ({ id }) => id),
    }
    const lines = [
      ...Array.from(accepted, ({ text }) => `accepted ${text}`),
      ...Array.from(dismissed, ({ text }) => `dismissed ${text}`),
    ]
    return { decided: lines, view: await client.reviewRoster(request) }
  })
  const { lostChanges = [], refused = [], dismissedChanges = [] } = view
  if (json) return printJson({ lostChanges, refused, ...(options.all && { dismissedChanges }) })
  for (const line of [...decided, ...formatReview(view)]) await printLine(line)
  if (dismissedChanges.length === 0) return
  if (options.all === true)
    for (const line of ['', ...formatChanges('DISMISSED', dismissedChanges)]) await printLine(line)
  else if (dismiss.length > 0)
    printToStderr(
      '"hearsay fleet review --all" lists what is dismissed, and --accept still takes it',
    )
}

/** A name must mean one change, and a pattern only machines, so that no drop or removal is signed by accident. Throws BAD_ARGUMENT. */
function findChanges(all: readonly LostChangeView[], text: string): LostChangeView[] {
  const isPattern = text.endsWith('*')
  const found = all.filter(({ id, kind, name }) =>
    isPattern ? kind === 'machine' && matchesMapPattern(text, name) : [id, name].includes(text),
  )
  if (found.length === 1 || (isPattern && found.length > 0)) return found
  if (found.length === 0 && text === 'all')
    throw new HearsayError(
      'BAD_ARGUMENT',
      'only --dismiss takes "all", because a report may be a lie: give --accept the id or name of each change',
    )
  const message =
    found.length === 0
      ? `no lost change is called ${JSON.stringify(text)}. A pattern matches only lost machines, and a grant has the name of its map. "hearsay fleet review --all" lists the ids`
      : `${JSON.stringify(text)} is ambiguous, so nothing was changed. Give an id: ${found.map((one) => `${one.id} for ${one.text}`).join(', ')}`
  throw new HearsayError('BAD_ARGUMENT', message)
}

function formatChanges(title: string, changes: readonly LostChangeView[]): string[] {
  const rows = changes.map(({ id, text, knownBy }) => [id, text, knownBy ?? '-'])
  return formatTable([['ID', title, 'REPORTED BY'], ...rows])
}

function formatReview({ lostChanges = [], refused = [] }: RosterView): string[] {
  const lost =
    lostChanges.length === 0
      ? ['No lost change is left to decide.']
      : [
          ...formatChanges('THE ROSTER LACKS', lostChanges),
          '',
          'Give --accept ID for what you have done yourself, and --dismiss ID for the rest.',
        ]
  return [...lost, ...refused.map(describeRefusal)]
}
