/** Writes the figures as Markdown tables, and compares builds of hearsay. */
import type { Failure, Summary, Workload } from './bench-run.ts'

/** A build is worse than another if a median differs by more than this factor, and their ranges do not overlap. */
const TOLERANCE = 1.1
/** Units of which less is better. Of a rate more is, and any other figure is not judged. */
const COSTS = ['s', 'ms', 'µs', 'B', 'MiB']

export function shown(value: number): string {
  if (!Number.isFinite(value)) return '–'
  const digits = Math.abs(value) >= 100 ? 0 : Math.abs(value) >= 10 ? 1 : 2
  return value.toLocaleString('en', { minimumFractionDigits: 0, maximumFractionDigits: digits })
}

function cell(summary: Summary | undefined): string {
  if (summary === undefined) return ''
  const { median, min, max } = summary
  if (min === max) return shown(median)
  return `${shown(median)} (${shown(min)}–${shown(max)})`
}

export function row(cells: readonly string[]): string {
  return `| ${cells.join(' | ')} |`
}

/** The summaries of each figure by its name. Cold fleets come last, because daemons run for months. */
export function rowsOf(summaries: readonly Summary[]): Map<string, Summary[]> {
  const cold = ({ setting }: Summary): number => Number(setting.endsWith(', cold'))
  return Map.groupBy(
    summaries.toSorted((a, b) => cold(a) - cold(b)),
    ({ setting, figure, unit }) =>
      [`${setting}: ${figure}`, unit].filter((text) => text !== '').join(', '),
  )
}

export function summaryOf(ofRow: readonly Summary[], name: string): Summary | undefined {
  return ofRow.find(({ system }) => system === name)
}

/**
 * One table for each workload, with a row for each figure and a column for each system. For each of the other `builds` of hearsay
 * another column has the ratio to it.
 */
export function tableOf(
  workload: Workload,
  summaries: readonly Summary[],
  builds: readonly string[] = [],
): string {
  const own = summaries.filter((summary) => summary.workload === workload.id)
  const systems = [...new Set(own.map(({ system }) => system))]
  const compared = builds.filter((build) => systems.includes(build))
  const lines = [...rowsOf(own)].map(([what, ofRow]) => {
    const cells = systems.map((system) => cell(summaryOf(ofRow, system)))
    const ratios = compared.map((build) => {
      const [ours, theirs] = [summaryOf(ofRow, 'hearsay'), summaryOf(ofRow, build)]
      return ours && theirs ? shown(ours.median / theirs.median) : ''
    })
    return row([
      what,
      ...cells,
      ...ratios,
      ofRow.find(({ goal }) => goal !== undefined)?.goal ?? '',
    ])
  })
  const head = ['', ...systems, ...compared.map((build) => `times ${build}`), 'goal']
  const rule = head.map((_, i) => (i === 0 ? '---' : '---:'))
  return [`### ${workload.id}: ${workload.title}`, '', row(head), row(rule), ...lines].join('\n')
}

/** A line for each figure in which hearsay is worse than another build of it. A figure of one repetition proves nothing. */
export function regressions(summaries: readonly Summary[], build: string): string[] {
  return [...rowsOf(summaries)].flatMap(([what, ofRow]) => {
    const [ours, theirs] = [summaryOf(ofRow, 'hearsay'), summaryOf(ofRow, build)]
    if (ours === undefined || theirs === undefined || ours.repetitions === 1) return []
    const isWorse = ours.unit.endsWith('/s')
      ? exceeds(theirs, ours)
      : COSTS.includes(ours.unit) && exceeds(ours, theirs)
    return isWorse
      ? [`WORSE: ${ours.workload}, ${what}: ${cell(ours)}, ${build}: ${cell(theirs)}`]
      : []
  })
}

function exceeds(a: Summary, b: Summary): boolean {
  return a.median > TOLERANCE * b.median && a.min > b.max
}

export function failureText({ workload, setting, system, repetition, reason }: Failure): string {
  return `FAILED: ${workload}, ${setting}, ${system}, repetition ${repetition}: ${reason}`
}
