/** All commands by their names. */
import { toBinaryString } from '../../core/dots/bytes.ts'
import { latin1Of } from '../../util/latin1.ts'
import { ADMINISTRATION } from './administration.ts'
import { wrongArityError } from './arguments.ts'
import { CLIENT_COMMANDS } from './client-commands.ts'
import type { Command, Commands } from './command.ts'
import { COPYING } from './copying.ts'
import { EXPIRY } from './expiry.ts'
import { FLEET } from './fleet.ts'
import { FLOATS } from './floats.ts'
import { HASHES } from './hashes.ts'
import { KEYSPACE } from './keyspace.ts'
import { COMBINATIONS } from './ordered/combinations.ts'
import { LISTS } from './ordered/lists.ts'
import { RANGES } from './ordered/ranges.ts'
import { SORTED_SETS } from './ordered/sorted-sets.ts'
import { PUBSUB } from './pubsub.ts'
import { UnknownCommand, UNSUPPORTED_BY_DESIGN } from '../monitoring/refusals.ts'
import type { Failure } from '../resp/reply.ts'
import { SCRIPTING } from '../scripts/commands.ts'
import { SESSION } from './session.ts'
import { SETS } from './sets.ts'
import { STRINGS } from './strings.ts'

/** A subcommand is called `config|get`. */
export const COMMANDS: Commands = {
  ...SESSION,
  ...CLIENT_COMMANDS,
  ...ADMINISTRATION,
  ...STRINGS,
  ...EXPIRY,
  ...KEYSPACE,
  ...COPYING,
  ...HASHES,
  ...SETS,
  ...SORTED_SETS,
  ...RANGES,
  ...COMBINATIONS,
  ...LISTS,
  ...FLOATS,
  ...PUBSUB,
  ...SCRIPTING,
  ...FLEET,
}

export interface Found {
  name: string
  command: Command
}

/** The commands in lower and in upper case, as clients write them. Other spellings are converted first. */
const FOUND = new Map<string, Found>()
const CONTAINERS = new Set<string>()
for (const [name, command] of Object.entries(COMMANDS)) {
  FOUND.set(name, { name, command }).set(name.toUpperCase(), { name, command })
  const [container = '', sub] = name.split('|')
  if (sub !== undefined) CONTAINERS.add(container)
}

/** How much of an unknown command its error repeats. */
const SHOWN_MAX = 128

export function lookupCommand(args: readonly Uint8Array[]): Found | Failure {
  const typed = toBinaryString(args[0]!)
  const found = FOUND.get(typed) ?? FOUND.get(typed.toLowerCase())
  const name = found?.name ?? typed.toLowerCase()
  if (!CONTAINERS.has(name) || (found !== undefined && args.length === 1)) {
    return found ?? unknownCommandError(typed, args)
  }
  if (args.length === 1) return wrongArityError(name)
  const sub = latin1Of(args[1]!)
  const whole = `${name}|${sub.toLowerCase()}`
  return (
    FOUND.get(whole) ??
    new UnknownCommand(
      whole,
      `ERR unknown subcommand '${truncateAtNul(sub)}'. Try ${name.toUpperCase()} HELP.`,
    )
  )
}

/** A word as Redis repeats it in an error: up to a zero byte. */
function truncateAtNul(word: string, most = SHOWN_MAX): string {
  return word.split('\0', 1)[0]!.slice(0, most)
}

function unknownCommandError(typed: string, args: readonly Uint8Array[]): Failure {
  const name = typed.toLowerCase()
  const why = UNSUPPORTED_BY_DESIGN.get(name)
  if (why !== undefined)
    return new UnknownCommand(name, `ERR unknown command '${typed}': ${why}`, why)
  let rest = ''
  for (let at = 1; at < args.length && rest.length < SHOWN_MAX; at++) {
    rest += `'${truncateAtNul(latin1Of(args[at]!), SHOWN_MAX - rest.length)}' `
  }
  return new UnknownCommand(
    name,
    `ERR unknown command '${truncateAtNul(typed)}', with args beginning with: ${rest}`,
  )
}
