/** Nested settings, from JSON or YAML, as keys: {"db": {"host": "a"}} becomes db/host. An array stays one value, as JSON text. */
import { BadLine, addLineNumberToErrors, keyFromTextPair } from './file-key.ts'
import type { FileKey, SkipReport } from './file-key.ts'

/** YAML can use one node in many places, so this is a graph without cycles, and may be far larger than its file. */
export type Setting =
  | { type: 'null' }
  /** `text`: as it was written, without quotes and escapes. `json`: inside an array. */
  | { type: 'scalar'; text: string; json: string }
  | { type: 'array'; items: readonly Setting[] }
  | { type: 'object'; members: Members }

export type Members = ReadonlyMap<string, { line: number; value: Setting }>

export const DEPTH_MAX = 100

/** The limits of one document, with all aliases expanded. */
const NODES_MAX = 4_000_000
const CHARACTERS_MAX = 256 * 1024 * 1024

export function nestingTooDeepError(line: number): BadLine {
  return new BadLine(line, `the settings are nested more than ${DEPTH_MAX} levels deep`)
}

export function stringSetting(text: string): Setting {
  return { type: 'scalar', text, json: JSON.stringify(text) }
}

/** Flattens settings into keys, in the order of their lines, so that an import can resume at a line. */
export function flattenSettings(root: Members, skipReport: SkipReport): FileKey[] {
  const keys: FileKey[] = []
  let line = 1
  let nodes = 0
  let characters = 0
  const spend = (text: string, depth: number): string => {
    if (depth > DEPTH_MAX) throw nestingTooDeepError(line)
    characters += text.length
    if (++nodes <= NODES_MAX && characters <= CHARACTERS_MAX) return text
    throw new BadLine(
      line,
      `the settings expand to more than ${NODES_MAX} parts or ${CHARACTERS_MAX} characters`,
    )
  }
  const jsonOf = (value: Setting, depth: number): string => {
    const own = spend(value.type === 'scalar' ? value.json : 'null', depth)
    if (value.type === 'array')
      return `[${value.items.map((item) => jsonOf(item, depth + 1)).join(',')}]`
    if (value.type !== 'object') return own
    const members = Array.from(
      value.members,
      ([name, one]) => `${spend(JSON.stringify(name), depth)}:${jsonOf(one.value, depth + 1)}`,
    )
    return `{${members.join(',')}}`
  }
  const add = (members: Members, prefix: string, depth: number): void => {
    for (const [name, { line: own, value }] of members) {
      line = own
      const path = spend(prefix + name, depth)
      if (value.type === 'null') skipReport.add('setting', ' without a value')
      else if (value.type !== 'object') {
        const text = value.type === 'scalar' ? spend(value.text, depth) : jsonOf(value, depth)
        keys.push({ line, key: addLineNumberToErrors(line, () => keyFromTextPair(path, text)) })
      } else if (value.members.size === 0) skipReport.add('empty object')
      else add(value.members, `${path}/`, depth + 1)
    }
  }
  add(root, '', 1)
  return keys.sort((a, b) => a.line - b.line)
}
