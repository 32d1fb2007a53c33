/** The writes that take effect only if a key, a field, a member or a TTL is absent. */
import type { Arguments } from './arguments.ts'
import type { Command } from './command.ts'
import { COPYING } from './copying.ts'
import { EXPIRY } from './expiry.ts'
import { HASHES } from './hashes.ts'
import { parseZaddFlags, SORTED_SETS } from './ordered/sorted-sets.ts'
import { STRINGS } from './strings.ts'

type ArgumentsPredicate = (args: Arguments) => boolean

/** The options of SET, COPY and EXPIRE follow two operands. */
function hasOption(args: Arguments, option: string): boolean {
  for (let at = 3; at < args.length; at++) if (args.upperCase(at) === option) return true
  return false
}

const alwaysTrue: ArgumentsPredicate = () => true
const hasNxOption: ArgumentsPredicate = (args) => hasOption(args, 'NX')

const OF_STRINGS = new Map<Command | undefined, ArgumentsPredicate>([
  [STRINGS['set'], hasNxOption],
  [STRINGS['setnx'], alwaysTrue],
  [STRINGS['msetnx'], alwaysTrue],
])

const ALL = new Map<Command | undefined, ArgumentsPredicate>([
  ...OF_STRINGS,
  [HASHES['hsetnx'], alwaysTrue],
  [SORTED_SETS['zadd'], (args) => parseZaddFlags(args).includes('NX')],
  [COPYING['renamenx'], alwaysTrue],
  [COPYING['copy'], (args) => !hasOption(args, 'REPLACE')],
  ...Object.values(EXPIRY).map((command) => [command, hasNxOption] as const),
])

export function isWriteIfAbsent(command: Command, args: Arguments): boolean {
  return ALL.get(command)?.(args) === true
}

/** SET NX, SETNX or MSETNX: each value follows its key. */
export function isSetIfAbsent(command: Command, args: Arguments): boolean {
  return OF_STRINGS.get(command)?.(args) === true
}
