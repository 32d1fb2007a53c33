import { Command } from 'commander'

import type { LeafList } from '../../api/leaves.ts'
import { formatLeafRow, formatLeafProblem, adviseOnLeafProblem } from '../../text/leaves.ts'
import { formatCount, formatNumber } from '../../text/quantities.ts'
import { formatTruncatedList } from '../../text/some-of.ts'
import { withClient, withExamples, withOptions } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { sanitizeForTerminal } from '../../terminal/bytes.ts'
import { parseDurationFlag } from '../../terminal/durations.ts'
import { printJson, printLine } from '../../terminal/output.ts'
import { formatTable } from '../../terminal/table.ts'

interface Options extends GlobalOptions {
  silent?: string
  problems?: true
}

export function leavesCommand(): Command {
  const command = new Command('leaves')
    .description('every leaf of the fleet: its member, clock, backlog and problems')
    .option('--silent <duration>', 'only those that no member has seen for this long: 10m, 1d')
    .option('--problems', 'only those with a problem')
    .action(withOptions(runLeaves))
    .addHelpText(
      'after',
      `
Any member answers for the whole fleet. For a leaf that is offline, the version,
clock and problems are the last known ones, and nobody knows its backlog.

  MEMBER     the member that it is connected to
  CLOCK      its clock, against that of its member
  BACKLOG    changes that its member lacks (up), and that it lacks (down)
  MAP        how full its own map is

Silence is a problem after a day. With both flags it is one after the time of
--silent, and the other problems are listed too.`,
    )
  return withExamples(command, [
    'hearsay leaves',
    'hearsay leaves --problems --silent 10m',
    "hearsay leaves --silent 30d --json | jq -r '.leaves[].name'",
  ])
}

async function runLeaves(options: Options): Promise<void> {
  const { silent, problems } = options
  const silentMs =
    silent === undefined ? undefined : parseDurationFlag('--silent', silent, { like: '10m or 1d' })
  const list = await withClient(options, (client) => client.leaves({ silentMs, problems }))
  if (options.json === true) return printJson(list)
  for (const line of formatLeafList(list)) await printLine(line)
  if (problems === true && silent === undefined && list.connected < list.listed)
    await printLine('Silence is a problem after a day. To see it earlier, add --silent 10m.')
}

function formatLeafList({ listed, connected, leaves: some, unheard }: LeafList): string[] {
  const rows = some.map((leaf) => {
    const { member, seen, version, clock, backlog, map } = formatLeafRow(leaf)
    const problems = leaf.problems.map(({ kind }) => kind).join(', ')
    return [leaf.name, member, seen, version, clock, backlog, map, problems].map(
      sanitizeForTerminal,
    )
  })
  const header = ['NAME', 'MEMBER', 'SEEN', 'VERSION', 'CLOCK', 'BACKLOG', 'MAP', 'PROBLEMS']
  const causes = some.flatMap(({ name, problems }) =>
    problems.map((problem) => sanitizeForTerminal(`${name}: ${formatLeafProblem(problem)}`)),
  )
  // One advice for each kind, with the names of the first leaf that has it.
  const adviceByKind = new Map<string, string>()
  for (const { name, problems } of some) {
    for (const problem of problems.filter(({ kind }) => !adviceByKind.has(kind)))
      adviceByKind.set(problem.kind, adviseOnLeafProblem(name, problem))
  }
  const advice = [...adviceByKind].map(([kind, text]) => sanitizeForTerminal(`${kind}: ${text}`))
  const shown = some.length < listed ? `, ${formatNumber(some.length)} shown` : ''
  const totals = [
    `${formatCount(listed, 'leaf', 'leaves')}, ${formatNumber(connected)} connected${shown}`,
  ]
  if (unheard.length > 0 && connected < listed) {
    totals.push(
      `Leaves of ${sanitizeForTerminal(formatTruncatedList(unheard))} look offline: a member that is away reports none.`,
    )
  }
  const sections = [some.length > 0 ? formatTable([header, ...rows]) : [], causes, advice, totals]
  return sections
    .filter(({ length }) => length > 0)
    .flatMap((lines, at) => (at > 0 ? ['', ...lines] : lines))
}
