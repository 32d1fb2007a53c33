/** What `--key` does for CSV and JSON alike: each row becomes a hash, under a key that is made of some of its cells. */
import type { ImportedKey } from '../control/format/import-json.ts'
import { formatTruncatedList } from '../text/some-of.ts'

/** How many columns one message names. */
const SHOWN_MAX = 20

export interface Field {
  field: Uint8Array
  value: Uint8Array
}

/** The positions of the columns that `--key` names; undefined if one is missing. A name may have a comma itself. */
export function keyColumns(names: readonly string[], option: string): number[] | undefined {
  const whole = findColumnIndex(names, option)
  if (whole !== -1) return [whole]
  const positions = option.split(',').map((name) => findColumnIndex(names, name.trim()))
  return positions.includes(-1) ? undefined : positions
}

/** The index of a column, or -1. Case is ignored, unless a name matches exactly. */
export function findColumnIndex(names: readonly string[], wanted: string): number {
  if (names.includes(wanted)) return names.indexOf(wanted)
  return names.findIndex((name) => name.toLowerCase() === wanted.toLowerCase())
}

export function formatColumnNames(names: readonly string[]): string {
  const quoted = names.map((name) => JSON.stringify(name))
  return formatTruncatedList(quoted, { shownMax: SHOWN_MAX })
}

/** `fields` is called when the row is written: for all rows at once they would take many times the memory of the file. */
export function rowToHashKey(keyCells: readonly string[], fields: () => Field[]): ImportedKey {
  const key = Buffer.from(keyCells.every((cell) => cell.trim() === '') ? '' : keyCells.join('/'))
  return {
    key,
    siblings: [{ value: new Uint8Array(0) }],
    kind: 'hash',
    get parts() {
      return fields()
    },
  }
}
