/**
 * `hearsay` with only the command that was typed, if that reads or writes keys. Scripts run these
 * in loops, and loading all commands would cost more than the start of Node.
 */
import type { Command } from 'commander'

import { COUNTER_COMMANDS } from './commands/counters.ts'
import { delCommand } from './commands/del.ts'
import { getCommand } from './commands/get.ts'
import { HASH_COMMANDS } from './commands/hashes.ts'
import { KEY_COMMANDS } from './commands/keys.ts'
import { listCommand } from './commands/list.ts'
import { LIST_COMMANDS } from './commands/lists.ts'
import { putCommand } from './commands/put.ts'
import { SET_COMMANDS } from './commands/sets.ts'
import { SORTED_SET_COMMANDS } from './commands/sorted-sets.ts'
import { addCommand, rootCommand } from './root-command.ts'
import { installUsageErrorHandler } from './usage.ts'

/** They are built until one has the name, so the most common come first. */
const COMMANDS = [
  getCommand,
  putCommand,
  delCommand,
  listCommand,
  ...COUNTER_COMMANDS,
  ...KEY_COMMANDS,
  ...HASH_COMMANDS,
  ...SET_COMMANDS,
  ...SORTED_SET_COMMANDS,
  ...LIST_COMMANDS,
]

/** Undefined if `args` need the whole program. */
export function buildSingleCommandCli(args: readonly string[]): Command | undefined {
  const hearsay = rootCommand()
  const name = firstArgumentAfterGlobalOptions(hearsay, args) ?? ''
  for (const make of COMMANDS) {
    const command = make()
    if (command.name() !== name && !command.aliases().includes(name)) continue
    addCommand(hearsay, command)
    installUsageErrorHandler(hearsay)
    return hearsay
  }
  return undefined
}

function firstArgumentAfterGlobalOptions(
  root: Command,
  args: readonly string[],
): string | undefined {
  for (let at = 0; at < args.length; at++) {
    const word = args[at]!
    const option = root.options.find(({ long }) => long === word.split('=', 1)[0])
    if (option === undefined) return word
    if (option.required && word === option.long) at++
    else if (!option.required && word !== option.long) return word
  }
  return undefined
}
