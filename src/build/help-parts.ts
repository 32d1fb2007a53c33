/** The parts of a command's help, for the man pages and the reference of the command line. */
import type { Command } from 'commander'

/** At any depth, without the hidden ones. */
export function subcommandsOf(command: Command): Command[] {
  const visible = command.createHelp().visibleCommands(command)
  return command.commands
    .filter((one) => visible.includes(one))
    .flatMap((one) => [one, ...subcommandsOf(one)])
}

/** Arguments, then options. Only a program itself lists `--help`. */
export function parametersOf(command: Command): { term: string; about: string }[] {
  const help = command.createHelp()
  const isRoot = command.parent === null
  const options = help.visibleOptions(command).filter(({ long }) => isRoot || long !== '--help')
  return [
    ...help
      .visibleArguments(command)
      .map((one) => ({ term: one.name(), about: help.argumentDescription(one) })),
    ...options.map((one) => ({ term: help.optionTerm(one), about: help.optionDescription(one) })),
  ]
}

/** What `addHelpText` has added. Commander gives it only to the output of the help. */
export function extraHelpText(command: Command): string {
  let text = ''
  command.configureOutput({ writeOut: (part) => (text += part) })
  command.configureHelp({ ...command.configureHelp(), formatHelp: () => '' }).outputHelp()
  return text
}
