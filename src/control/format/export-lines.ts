/**
 * The lines of an export: a key with all its values. A line of a hash or a set has at most one chunk of fields or members.
 * The rest is in the next lines, which say `continued`:
 *
 *     {"key":K,"siblings":[{"kind":"hash",…}],"fields":[{"field":F,"value":V}, …]}
 *     {"key":K,"siblings":[{"kind":"set",…}],"members":[{"member":M}, …],"continued":true}
 *
 * Each concurrent value of a field is an entry of its own, and all but the first say `beside`. The one that is shown comes last.
 *
 * The sibling has no value, so `import` of version 0.1.0 refuses the line. Otherwise it would read the key as an empty string.
 */
import type { Daemon, EntryView, PartView, SiblingView } from '../../api/daemon.ts'
import { aboutFields, entryJsonPieces } from './entry-json.ts'
import { bytesField } from './json.ts'
import { CHUNK_BYTES, SCAN_KEYS_MAX } from './limits.ts'
import { memberJson } from './parts.ts'
import type { PartsOf } from './parts.ts'

/** Without the token: it names what this daemon has seen, which means nothing to the reader of the export. */
export function* exportedLines(daemon: Daemon, entry: EntryView): Generator<string> {
  const [shown] = entry.siblings
  if (shown?.size === undefined) {
    // Values of other kinds that a string hides would come back as concurrent strings.
    const siblings = entry.siblings.filter((one) => one === shown || STRINGS.has(one.kind))
    return yield* entryJsonPieces({ key: entry.key, siblings })
  }
  const of = shown.kind === 'hash' ? 'fields' : 'members'
  const key = `${bytesField('key', entry.key)},"siblings":[{${aboutFields(shown)}}]`
  let continued = ''
  for (const parts of chunks(daemon, entry.key, of)) {
    if (continued !== '') yield '\n'
    yield `{${key},"${of}":[${parts}]${continued}}`
    continued = ',"continued":true'
  }
  return undefined
}

const STRINGS: ReadonlySet<SiblingView['kind']> = new Set(['register', 'unknown'])

/** Each of this many fields may have a value of the largest size. */
const SHORT_SIZE_MAX = 8

export function isLong({ siblings }: EntryView): boolean {
  return (siblings[0]?.size ?? 0) > SHORT_SIZE_MAX
}

function* chunks(daemon: Daemon, key: Uint8Array, of: PartsOf): Generator<string> {
  let after: Uint8Array | undefined
  let text = ''
  for (;;) {
    const options = { limit: SCAN_KEYS_MAX, ...(after === undefined ? {} : { after }) }
    const parts = daemon.kinds[of](key, options)
    for (const part of parts) {
      text += `${text === '' ? '' : ','}${of === 'fields' ? fieldsJson(part) : memberJson(part.name)}`
      after = part.name
      if (text.length < CHUNK_BYTES) continue
      yield text
      text = ''
    }
    if (parts.length < SCAN_KEYS_MAX) break
  }
  if (text !== '') yield text
}

function fieldsJson({ name, siblings: [shown, ...others] }: PartView): string {
  // Counts that a string hides would come back as strings.
  const strings = others.filter(({ kind }) => kind === 'register')
  const field = bytesField('field', name)
  return [...strings.reverse(), shown!]
    .map(({ value }, i) => `{${field},${bytesField('value', value)}${i === 0 ? '' : BESIDE}}`)
    .join(',')
}

const BESIDE = ',"beside":true'
