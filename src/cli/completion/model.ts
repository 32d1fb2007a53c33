/**
 * What a shell must know about the command line. It is read from the commands themselves, so a new command or option is
 * completed without any further change.
 */
import type { Argument, Command, Option } from 'commander'

import { TOPICS } from '../topics/index.ts'

/** What a place may have: given words, keys of the map, connected peers, files, or anything. */
export type CompletionKind = 'keys' | 'peers' | 'files' | 'any' | readonly string[]

export interface OptionModel {
  /** `--ttl` */
  flag: string
  about: string
  /** The argument after it; absent if there is none. */
  value?: CompletionKind
}

export interface CommandModel {
  name: string
  /** Accepted but not offered, so that each command is offered once. */
  aliases: readonly string[]
  about: string
  options: OptionModel[]
  /** One for each argument, in order. */
  places: CompletionKind[]
  /** The index of the argument that may be given many times; -1 if there is none. */
  repeated: number
  commands: CommandModel[]
}

const PLACES: Record<string, CompletionKind> = {
  key: 'keys',
  prefix: 'keys',
  peer: 'peers',
  file: 'files',
  template: 'files',
}

export function buildCommandModel(command: Command): CommandModel {
  const root = rootOf(command)
  // Commander adds a help command to commands with subcommands; --help shows the same.
  const added = (one: Command): boolean => command.parent !== null && one.name() === 'help'
  const visible = command
    .createHelp()
    .visibleCommands(command)
    .filter((one) => !added(one))
  return {
    name: command.name(),
    aliases: command.aliases(),
    about: firstLine(command.description()),
    options: command.createHelp().visibleOptions(command).map(buildOptionModel),
    places: command.registeredArguments.map((argument) => completionKindOf(argument, root)),
    repeated: command.registeredArguments.findIndex(({ variadic }) => variadic),
    commands: visible.map(buildCommandModel),
  }
}

function rootOf(command: Command): Command {
  return command.parent === null ? command : rootOf(command.parent)
}

function buildOptionModel(option: Option): OptionModel {
  const flag = option.long ?? option.short ?? ''
  const about = firstLine(option.description)
  if (!option.required && !option.optional) return { flag, about }
  const isPath = /<(path|file|dir)>/.test(option.flags)
  return { flag, about, value: option.argChoices ?? (isPath ? 'files' : 'any') }
}

function completionKindOf(argument: Argument, root: Command): CompletionKind {
  if (argument.argChoices !== undefined) return argument.argChoices
  if (argument.name() === 'topic') {
    return [...new Set([...root.commands.map((command) => command.name()), ...Object.keys(TOPICS)])]
  }
  return PLACES[argument.name()] ?? 'any'
}

function firstLine(text: string): string {
  return text.split('\n')[0] ?? ''
}
