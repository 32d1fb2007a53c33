/** One JSON object of settings. `JSON.parse` would round 12345678901234567890 and drop the zero of 1.50. */
import { visit } from 'jsonc-parser'

import { badFileError, addLineNumberToErrors } from './file-key.ts'
import type { FileKey, SkipReport } from './file-key.ts'
import { DEPTH_MAX, flattenSettings, stringSetting, nestingTooDeepError } from './settings.ts'
import type { Setting } from './settings.ts'
import { parseJson } from '../control/format/json-fault.ts'

export const JSON_SETTINGS = 'JSON settings'

/** If an object has a name twice, the later value counts, as in every common parser. */
export function readJsonSettings(content: string, skipReport: SkipReport): FileKey[] {
  // The library continues after errors, and takes comments.
  addLineNumberToErrors(1, () => parseJson(content))
  let root: Setting | undefined
  /** For each open object or array: takes its next value. */
  const open: ((value: Setting) => void)[] = [(value) => (root = value)]
  let member = { name: '', line: 1 }
  const add = (value: Setting): void => open.at(-1)!(value)
  const begin = (value: Setting, take: (value: Setting) => void): void => {
    if (open.length > DEPTH_MAX) throw nestingTooDeepError(member.line)
    add(value)
    open.push(take)
  }
  visit(content, {
    onObjectBegin: () => {
      const members = new Map<string, { line: number; value: Setting }>()
      begin({ type: 'object', members }, (value) =>
        members.set(member.name, { line: member.line, value }),
      )
    },
    onArrayBegin: () => {
      const items: Setting[] = []
      begin({ type: 'array', items }, (value) => items.push(value))
    },
    onObjectEnd: () => void open.pop(),
    onArrayEnd: () => void open.pop(),
    onObjectProperty: (name, _offset, _length, line) => void (member = { name, line: line + 1 }),
    onLiteralValue: (value: unknown, offset, length) => {
      const json = content.slice(offset, offset + length)
      if (value === null) add({ type: 'null' })
      else
        add(typeof value === 'string' ? stringSetting(value) : { type: 'scalar', text: json, json })
    },
  })
  if (root?.type !== 'object') throw badFileError('settings must be one JSON object')
  return flattenSettings(root.members, skipReport)
}
