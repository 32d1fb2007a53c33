/** `hearsay` with its global options, and without commands. */
import { Command } from 'commander'

import { VERSION } from '../version.ts'
import { warnOfRepeatedOptions } from './usage.ts'

export function rootCommand(): Command {
  return new Command('hearsay')
    .description(
      'Reads and writes a leaderless, eventually consistent key-value map, through the hearsayd on this machine or at a URL.',
    )
    .version(VERSION, '-v, --version', 'print the version')
    .helpOption('-h, --help', 'explain, with examples')
    .helpCommand(false)
    .option('--data <dir>', 'use the daemon with this data directory (or HEARSAY_DATA)')
    .option('--socket <path>', 'use the daemon at this socket (or HEARSAY_SOCKET)')
    .option('--url <url>', 'use the daemon at this HTTP port (or HEARSAY_URL)')
    .option('--token-file <file>', 'the token for --url (or HEARSAY_TOKEN_FILE)')
    .option('--ca-file <file>', 'the CA to trust for --url (or HEARSAY_CA_FILE)')
    .option('--plain-http', 'allow an http:// URL of another machine')
    .option('--map <name>', 'use this map instead of default (or HEARSAY_MAP)')
    .option('--session <file>', 'see all that earlier commands with this file saw or wrote')
    .option('--json', 'write JSON, for programs')
    .configureHelp({ showGlobalOptions: true, subcommandTerm: shortUsage })
}

export function addCommand(root: Command, command: Command): void {
  command.copyInheritedSettings(root)
  for (const part of command.commands) part.copyInheritedSettings(command)
  root.addCommand(command)
  warnOfRepeatedOptions(command)
}

/** The name and the arguments of a command, without options and aliases, so that most fit on one line. */
function shortUsage(command: Command): string {
  // The command after `--` would widen the whole column.
  const own = command.registeredArguments.filter((argument) => argument.name() !== 'command')
  const names = own.map((argument) => {
    const name = `${argument.name()}${argument.variadic ? '...' : ''}`
    return argument.required ? `<${name}>` : `[${name}]`
  })
  return [command.name(), ...names].join(' ')
}
