/**
 * Updates the tables of docs/reference/performance.md. The page selects the figures: a section belongs to the
 * workload that its command names, a row has the label of a figure, and a column that of a system.
 */
import type { Summary } from './bench-run.ts'
import { row, rowsOf, shown, summaryOf } from './tables.ts'

const SECTION_START = /^(?=#+ )/m
const TABLE = /^\|.*(?:\n\|.*)+/gm

function cellsOf(line: string): string[] {
  return line
    .split('|')
    .slice(1, -1)
    .map((cell) => cell.trim())
}

/** A cell without a figure in this run gets a dash, so that no table mixes two runs. */
function filled(table: string, summaries: readonly Summary[]): string {
  const figures = rowsOf(summaries)
  const [head, rule, ...lines] = table.split('\n') as [string, string, ...string[]]
  const systems = cellsOf(head).slice(1)
  const rows = lines.map((line) => {
    const label = cellsOf(line)[0]!
    const medians = systems.map((system) => summaryOf(figures.get(label) ?? [], system)?.median)
    return row([label, ...medians.map((median) => shown(median ?? NaN))])
  })
  return [head, rule, ...rows].join('\n')
}

/** The page with the medians of a workload in the tables of its sections. */
export function withFigures(page: string, workload: string, summaries: readonly Summary[]): string {
  const command = new RegExp(`^ +npm run bench -- --only ${workload}( |$)`, 'm')
  return page
    .split(SECTION_START)
    .map((section) =>
      command.test(section) ? section.replace(TABLE, (table) => filled(table, summaries)) : section,
    )
    .join('')
}
