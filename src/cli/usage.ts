/** The text after a wrong command line: the error of the parser, a hint, and how to use the command. */
import type { Command, CommanderError } from 'commander'

import { printToStderr } from '../terminal/output.ts'

const STOPPING =
  'Ctrl-C stops a daemon that runs on a terminal, and "systemctl stop hearsayd" one of the system'
const STARTING = '"hearsayd" starts a daemon'

/** Commands of similar programs, and what does the same here. */
const ELSEWHERE = new Map([
  ['agent', STARTING],
  ['info', '"status" shows the health of the daemon'],
  ['kv', '"put", "get", "del" and "list" read and write keys'],
  ['restart', STOPPING],
  ['run', STARTING],
  ['save', '"backup" copies the store'],
  ['server', STARTING],
  ['shutdown', STOPPING],
  ['snapshot', '"backup" copies the store'],
  ['start', STARTING],
  ['stop', STOPPING],
  ['version', '"hearsay --version" prints it'],
])

/** Whether `hearsay help` explains a word. */
type IsTopic = (name: string) => boolean
type Hint = (command: Command, message: string, isTopic?: IsTopic) => string | undefined

/** Hints for a wrong command line, by the error codes of the parser. */
const HINTS: Record<string, Hint> = {
  'commander.excessArguments': (command) =>
    command.name() === 'put' ? 'a value with spaces needs quotes around it' : undefined,
  'commander.missingArgument': (command, message) => {
    if (command.opts()['stdin'] === true) return '--stdin needs "-" in the place of the value'
    return command.name() === 'put' && message.includes("'value'")
      ? '"-" as the value reads it from standard input'
      : undefined
  },
  'commander.unknownOption': (command, message) => {
    if (/'--?(?:prefix|recurse|recursive)'/.test(message)) return '"list" and "watch" take a prefix'
    if (['register', 'render'].includes(command.name())) return 'your command goes after --'
    const mayBeText = hasMapKeyArgument(command) && /'-[^-]/.test(message)
    return mayBeText
      ? `write text that begins with a dash after --: ${command.name()} -- …`
      : undefined
  },
  'commander.unknownCommand': (_command, message, isTopic) => {
    const name = /'(.*?)'/.exec(message)?.[1] ?? ''
    const explained = isTopic?.(name) === true
    return (
      ELSEWHERE.get(name) ?? (explained ? `"hearsay help ${name}" explains ${name}` : undefined)
    )
  },
}

/** Makes `command` and its subcommands explain every wrong command line. */
export function installUsageErrorHandler(command: Command, isTopic?: IsTopic): void {
  command.configureOutput({ outputError: () => undefined }).exitOverride((error) => {
    // Exit code 0 is for --help. A command without its subcommand prints its help too.
    if (error.exitCode !== 0 && error.code !== 'commander.help')
      explainUsageError(command, error, isTopic)
    throw error
  })
  for (const part of command.commands) installUsageErrorHandler(part, isTopic)
}

const RANGE_OPTIONS = ['--prefix', '--from', '--before']

/** Only the last value of an option counts. A script may override on purpose, but a second range would leave out or delete keys. */
export function warnOfRepeatedOptions(command: Command): void {
  for (const option of command.options) {
    if (!option.required || option.variadic || option.parseArg !== undefined) continue
    const values = new Set<string>()
    command.on(`option:${option.name()}`, (value: string) => {
      const isSecond = values.size === 1 && !values.has(value)
      values.add(value)
      if (isSecond && RANGE_OPTIONS.includes(option.long!))
        command.error(`error: ${option.long} is given more than once; give it once`)
      if (isSecond)
        printToStderr(`warning: ${option.long} is given more than once; only the last one counts`)
    })
  }
  command.commands.forEach(warnOfRepeatedOptions)
}

function explainUsageError(
  command: Command,
  { code, message }: CommanderError,
  isTopic?: IsTopic,
): void {
  const hint = HINTS[code]?.(command, message, isTopic)
  const lines = [
    // A hint is better than the parser's proposal of a name with similar letters.
    (hint === undefined ? message : message.replace(/\n\(Did you mean .*/, ''))
      .replace(/^error: /, 'hearsay: ')
      .replace('command-argument value', 'value'),
    ...(hint === undefined ? [] : [`(${hint})`]),
    `usage: ${command.createHelp().commandUsage(command)}`,
    '(--help explains, with examples)',
  ]
  process.stderr.write(`${lines.join('\n')}\n`)
}

function hasMapKeyArgument(command: Command): boolean {
  return command.registeredArguments.some((argument) => argument.name() === 'key')
}
