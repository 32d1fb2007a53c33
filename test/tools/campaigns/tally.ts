/** Counts what happened, for a table at the end: a row for each kind, a column for each outcome. */

const ROW_WIDTH = 36
const GAP = 2

export class Tally {
  readonly #columns: Set<string>
  readonly #rows = new Map<string, Map<string, number>>()

  /** Other columns follow these. */
  constructor(...columns: string[]) {
    this.#columns = new Set(columns)
  }

  add(row: string, column: string): void {
    this.#columns.add(column)
    const counts = this.#rows.get(row) ?? new Map<string, number>()
    this.#rows.set(row, counts.set(column, (counts.get(column) ?? 0) + 1))
  }

  text(): string {
    const columns = [...this.#columns]
    const line = (name: string, cells: readonly (string | number)[]): string =>
      name.padEnd(ROW_WIDTH) +
      cells.map((cell, i) => String(cell).padStart((columns[i] ?? 'all').length + GAP)).join('')
    const rows = [...this.#rows].map(([name, counts]) => {
      const all = [...counts.values()].reduce((sum, count) => sum + count)
      return line(name, [...columns.map((column) => counts.get(column) ?? '–'), all])
    })
    return [line('', [...columns, 'all']), ...rows].join('\n')
  }
}
