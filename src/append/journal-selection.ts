/** Applies the filters to the entries of a round, with a second listing. Only journalctl knows what they mean. */
import path from 'node:path'

import { spans } from './journal-continuity.ts'
import type { Loss } from './journal-continuity.ts'
import type { Mark } from './journal-cursor.ts'
import type { FileHeader } from './journal-files.ts'
import { selectionArguments } from './journal-filters.ts'
import type { JournalFilters } from './journal-filters.ts'
import type { JournalEntry, Journalctl, Outcome } from './journalctl.ts'

export interface Step {
  mark: Mark
  /** Absent if it does not pass the filters. */
  entry?: JournalEntry | undefined
  /** What is missing just before it. */
  loss?: Loss | undefined
  /** Without an entry it may still pass the filters: damage or its length hides that. */
  isDoubted?: boolean
}

/**
 * Gives the steps the entries that pass the filters. In a damaged file a match may fail in silence, so all its steps are
 * doubted. `damaged` has the paths of such files, and gets new ones. A power cut can tear an index without any error in a
 * listing, so the files of earlier boots are verified.
 */
export async function selectEntries(
  journalctl: Journalctl,
  filters: JournalFilters,
  all: Step[],
  { damaged, currentBoot }: { damaged: Set<string>; currentBoot: string },
): Promise<Step[]> {
  if (all.length === 0) return all
  const steps = all.map(({ mark, loss }): Step => ({ mark, loss }))
  let outcome = await listSelected(journalctl, filters, steps, [])
  const seemsIntact = damaged.size + outcome.abandoned.size === 0 && !outcome.isAborted
  if (seemsIntact && steps[0]!.mark.cursor.boot === currentBoot) return steps
  const holds = (file: FileHeader) => (step: Step) => spans(file, step.mark.cursor)
  const files = (await journalctl.headers()).filter((file) => steps.some(holds(file)))
  // Damage in an unrelated file can make journalctl fail to expand a pattern.
  const chosen = files
    .filter((file) => isChosen(filters, file))
    .map((file) => `--file=${file.path}`)
  if (outcome.isAborted && chosen.length > 0)
    outcome = await listSelected(journalctl, filters, steps, chosen)
  for (const file of outcome.abandoned) damaged.add(file)
  for (const file of files.filter(({ boot }) => boot !== currentBoot))
    if (await journalctl.failsVerification(file)) damaged.add(file.path)
  for (const file of files.filter((one) => outcome.isAborted || damaged.has(one.path)))
    for (const step of steps.filter(holds(file))) step.isDoubted = true
  // A listing ends at a damaged page. The next round seeks beyond it.
  const hole = steps.findIndex(({ loss, isDoubted }, at) => at > 0 && loss && isDoubted)
  return hole > 0 ? steps.slice(0, hole) : steps
}

async function listSelected(
  journalctl: Journalctl,
  filters: JournalFilters,
  steps: Step[],
  files: string[],
): Promise<Outcome> {
  const cursors = steps.map(({ mark }) => mark.cursor)
  const indexes = new Map(cursors.map(({ text }, at) => [text, at]))
  const [first, last] = [cursors[0]!, cursors.at(-1)!]
  const latest = cursors.reduce((most, { realtime }) => Math.max(most, realtime), 0)
  const args = [
    ...files,
    ...selectionArguments(filters, first.boot),
    `--cursor=${first.text}`,
    // Otherwise a rare match would be sought up to the end of the boot, in each round.
    `--until=@${Math.floor(latest / 1e6) + 1}`,
    ...journalctl.storedFields,
  ]
  let next = 0
  let hasSkipped = false
  const passTo = (end: number): void => {
    if (hasSkipped) for (const step of steps.slice(next, end)) step.isDoubted = true
    hasSkipped = false
    next = end + 1
  }
  const outcome = await journalctl.list(args, (entry) => {
    const at = entry && indexes.get(entry.cursor.text)
    if (at !== undefined) {
      steps[at]!.entry = entry
      passTo(at)
    }
    hasSkipped ||= entry === undefined
    return (entry?.cursor.monotonic ?? 0) <= last.monotonic
  })
  passTo(steps.length)
  return outcome
}

/** journalctl does not apply --system and --user to named files. */
function isChosen(filters: JournalFilters, file: FileHeader): boolean {
  const owners = { '--system': 'system', '--user': `user-${process.getuid!()}` }
  const chosen = Object.entries(owners).filter(([option]) => filters.journal.includes(option))
  const [owner] = path.basename(file.path).split(/[@.]/)
  return chosen.length === 0 || chosen.some(([, name]) => name === owner)
}
