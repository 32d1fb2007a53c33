/** The options of journalctl that `append --journal` takes. Any other would move its position, or change its output. */
import { parseArgs } from 'node:util'

import { HearsayError } from '../errors.ts'

const OPTIONS = {
  unit: { type: 'string', short: 'u' },
  'user-unit': { type: 'string' },
  identifier: { type: 'string', short: 't' },
  'exclude-identifier': { type: 'string', short: 'T' },
  priority: { type: 'string', short: 'p' },
  facility: { type: 'string' },
  grep: { type: 'string', short: 'g' },
  'case-sensitive': { type: 'boolean' },
  dmesg: { type: 'boolean', short: 'k' },
  system: { type: 'boolean' },
  user: { type: 'boolean' },
  namespace: { type: 'string' },
  since: { type: 'string', short: 'S' },
  'output-fields': { type: 'string' },
} as const
const JOURNAL_OPTIONS = new Set(['system', 'user', 'namespace'])
const MATCH = /^[A-Z_][A-Z\d_]*=/

export interface JournalFilters {
  /** Options that choose the journal. */
  journal: string[]
  /** Options that choose its entries. */
  options: string[]
  /** Alternatives, which `+` separates, of matches such as `_UID=0`. There is at least one, which may be empty. */
  matches: string[][]
  /** Where a first run begins. */
  since?: string
  /** The fields to store. All if empty. */
  fields: string[]
}

/** Throws BAD_ARGUMENT. */
export function parseJournalFilters(args: string[]): JournalFilters {
  const filters: JournalFilters = { journal: [], options: [], matches: [[]], fields: [] }
  for (const token of parseArgs({ args, options: OPTIONS, strict: false, tokens: true }).tokens) {
    if (token.kind === 'positional') {
      if (token.value === '+') filters.matches.push([])
      else if (MATCH.test(token.value)) filters.matches.at(-1)!.push(token.value)
      else throw refusal(`${token.value} is no match such as _UID=0, and it stores no value`)
    } else if (token.kind === 'option') {
      const { name, rawName, value } = token
      if (!Object.hasOwn(OPTIONS, name))
        throw refusal(`it does not take ${rawName}, only --${Object.keys(OPTIONS).join(', --')}`)
      if (OPTIONS[name as keyof typeof OPTIONS].type === 'string' && (value ?? '') === '')
        throw refusal(`${rawName} needs a value`)
      const word = value === undefined ? `--${name}` : `--${name}=${value}`
      if (name === 'since') filters.since = value!
      else if (name === 'output-fields') filters.fields.push(value!)
      else filters[JOURNAL_OPTIONS.has(name) ? 'journal' : 'options'].push(word)
    }
  }
  if (filters.matches.length > 1 && filters.matches.some(({ length }) => length === 0))
    throw refusal('+ must stand between two matches')
  return filters
}

export function selectsAll({ journal, options, matches }: JournalFilters): boolean {
  return journal.every(isNamespace) && options.length === 0 && matches[0]!.length === 0
}

/** The other options that choose the journal leave out some of its files. */
export function isNamespace(option: string): boolean {
  return option.startsWith('--namespace=')
}

/** The arguments of journalctl that select the entries of one boot. */
export function selectionArguments(filters: JournalFilters, boot: string): string[] {
  const { journal, options, matches } = filters
  // --dmesg implies the current boot, and systemd 239 has no --boot=all to undo that.
  const kernel = options.includes('--dmesg') ? ['_TRANSPORT=kernel'] : []
  return [
    ...journal.filter((option) => !isNamespace(option)),
    ...options.filter((option) => option !== '--dmesg'),
    ...matches.flatMap((all) => ['+', ...all, ...kernel, `_BOOT_ID=${boot}`]).slice(1),
  ]
}

function refusal(problem: string): HearsayError {
  return new HearsayError('BAD_ARGUMENT', `--journal: ${problem}`)
}
