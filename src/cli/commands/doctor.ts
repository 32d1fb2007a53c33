import { Command } from 'commander'

import type { ControlClient } from '../../control/client/client.ts'
import type { Status } from '../../api/daemon.ts'
import { formatKey } from '../../terminal/bytes.ts'
import { withClient, withExamples, withOptions } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import type { Finding } from '../../api/web-ui.ts'
import { adminKeyCheck } from '../health/admin-key-check.ts'
import { demoteConsequences } from '../health/consequences.ts'
import type { Probes } from '../health/doctor.ts'
import { lag } from '../health/lag-checks.ts'
import { EXIT } from '../../terminal/exit.ts'
import { printJson, printLine, styleFor } from '../../terminal/output.ts'
import { wrapForTerminal } from '../output/wrap.ts'
import { formatCount } from '../../text/quantities.ts'
import { members } from '../health/member-checks.ts'
import type { Style } from '../../terminal/output.ts'
import { isLeafWithoutDefaultMap } from '../health/map-checks.ts'

interface DoctorOptions extends GlobalOptions {
  all?: boolean
}

export function doctorCommand(): Command {
  const command = new Command('doctor')
    .description('check everything, and say what to do; exit code 1 if something needs attention')
    .option('--all', 'at a terminal: also list the checks that are ok')
    .action(withOptions(runDoctor))
    .addHelpText(
      'after',
      `
Each line is one check: "ok", "note" (good to know, but nothing has to be done),
or "!!" with what is wrong and what to do. A terminal shows problems first, then
notes, and one line for all that is ok. A pipe or a file gets every check.

The checks cover the store and its disk, completeness, peers that do not answer,
replication lag, stuck repairs, lasting differences, clocks, lost changes,
gossip, stalls, memory, bootstrap addresses, siblings, large counters, copied
data directories, and what was dropped. --json prints
{"well", "findings": [{"check", "level", "text"}]}.`,
    )
  return withExamples(command, [
    'hearsay doctor',
    'hearsay doctor --all',
    'hearsay doctor > /dev/null || echo "look at this machine"',
    'hearsay doctor --json | jq -r \'.findings[] | select(.level == "problem") | .text\'',
  ])
}

async function runDoctor(options: DoctorOptions): Promise<void> {
  const isForPeople = process.stdout.isTTY && options.json !== true
  const findings = await withClient(options, (client) => collectFindings(client, isForPeople))
  const problems = findings.filter(({ level }) => level === 'problem')
  if (options.json === true) await printJson({ well: problems.length === 0, findings })
  else {
    await printFindings(isForPeople ? arrangeForTerminal(findings, options) : findings)
    await printLine('')
    await printLine(formatVerdict(findings, styleFor(process.stdout)))
  }
  // No error message: the lines above have said what is wrong.
  if (problems.length > 0) process.exitCode = EXIT.failed
}

export async function collectFindings(
  client: ControlClient,
  isForPeople = false,
): Promise<Finding[]> {
  const status = await client.status()
  // Loaded only here: the parser of addresses takes longer to load than the other commands take to run.
  const { diagnose, probeBootstrapAddresses } = await import('../health/doctor.ts')
  const [reach, crowded] = await Promise.all([
    probeBootstrapAddresses(status),
    findKeysNearSiblingLimit(client, status),
  ])
  const findings = diagnose(status, { reach, keysNearSiblingLimit: crowded }, Date.now())
  return isForPeople ? demoteConsequences(findings, status) : findings
}

/** A key with more than this share of the allowed siblings is near the limit. */
const NEAR_BOUND = 0.9

async function findKeysNearSiblingLimit(
  client: ControlClient,
  status: Status,
): Promise<Probes['keysNearSiblingLimit']> {
  const near = Math.max(2, Math.floor(status.siblingsMax * NEAR_BOUND))
  // With so few siblings in total, no key can have that many: the map need not be listed.
  if (isLeafWithoutDefaultMap(status) || status.digest.items - status.keys < near - 1) return []
  const crowded: Probes['keysNearSiblingLimit'] = []
  for await (const { key, siblingCount } of await client.list({})) {
    if (siblingCount >= near) crowded.push({ key: formatKey(key, 'text'), siblings: siblingCount })
  }
  return crowded.sort((a, b) => b.siblings - a.siblings)
}

const MARKS = {
  ok: ['green', 'ok  '],
  note: ['cyan', 'note'],
  problem: ['yellow', '!!  '],
} as const

/** Problems, then notes, then the checks that are ok: as one line, unless `all` is set. */
function arrangeForTerminal(findings: readonly Finding[], { all }: DoctorOptions): Finding[] {
  const at = (wanted: Finding['level']) => findings.filter(({ level }) => level === wanted)
  const ok = at('ok')
  const folded: Finding = {
    level: 'ok',
    check: formatCount(ok.length, 'check'),
    text: '--all lists them',
  }
  return [...at('problem'), ...at('note'), ...(all === true || ok.length < 2 ? ok : [folded])]
}

async function printFindings(findings: readonly Finding[]): Promise<void> {
  const style = styleFor(process.stdout)
  const width = Math.max(...findings.map(({ check }) => check.length))
  for (const { check, level, text } of findings) {
    const [colour, mark] = MARKS[level]
    await printLine(wrapForTerminal(`${style(colour, mark)}  ${check.padEnd(width)}  ${text}`))
  }
}

function formatVerdict(findings: readonly Finding[], style: Style): string {
  const problems = findings.filter(({ level }) => level === 'problem').length
  if (problems > 0) {
    const verdict = `${formatCount(problems, 'check')} of ${findings.length} ${problems === 1 ? 'needs' : 'need'} you.`
    return style(['bold', 'yellow'], verdict)
  }
  const notes = new Set(findings.filter(({ level }) => level === 'note').map(({ check }) => check))
  if (notes.has(members.name)) return 'No check has failed, but members are missing.'
  if (notes.has(lag.name)) return 'Nothing needs you, but not all have caught up.'
  if (notes.has(adminKeyCheck.name))
    return 'No check has failed, but read the note on the admin key.'
  return style('green', 'All is well.')
}
