import { Command } from 'commander'

import { ERROR_CODES, HearsayError } from '../../errors.ts'
import { findClosestName } from '../../util/nearest.ts'
import { print } from '../../terminal/output.ts'
import { TOPICS, topicText } from '../topics/index.ts'
import { formatTable } from '../../terminal/table.ts'

export function helpCommand(): Command {
  return new Command('help')
    .description('explain a command or a topic')
    .argument('[topic...]', 'a command, an error code, or one of the topics below')
    .action(async (words: string[], _options: unknown, self: Command) => runHelp(words, self))
    .addHelpText('after', `\n${topicList()}`)
}

export function topicList(): string {
  const rows = Object.entries(TOPICS).map(([name, { about }]) => [name, about])
  return ['Topics ("hearsay help TOPIC"):', ...formatTable(rows, '  ')].join('\n')
}

async function runHelp(words: string[], self: Command): Promise<void> {
  const root = self.parent
  if (root === null) throw new TypeError('help belongs to a program')
  const command = findCommand(root, words)
  const [word = ''] = words
  const text = words.length === 1 ? topicText(word) : undefined
  // If a word is both, such as repair: first how to run the command, then the topic.
  command?.outputHelp()
  if (command !== undefined && text !== undefined) await print('\n')
  if (text !== undefined) await print(text)
  if (command !== undefined || text !== undefined) return
  const wanted = words.join(' ')
  const known = [...root.commands.flatMap(nameAndAliases), ...Object.keys(TOPICS), ...ERROR_CODES]
  const meant = findClosestName(wanted, known)
  const rest =
    meant === undefined
      ? `topics: ${Object.keys(TOPICS).join(', ')}`
      : `did you mean "hearsay help ${meant}"?`
  throw new HearsayError('BAD_ARGUMENT', `there is no command and no topic ${wanted}; ${rest}`)
}

function nameAndAliases(command: Command): string[] {
  return [command.name(), ...command.aliases()]
}

/** The command that the words from `from` on name, subcommands included. */
function findCommand(from: Command, words: readonly string[]): Command | undefined {
  return words.reduce<Command | undefined>(
    (at, word) => at?.commands.find((command) => nameAndAliases(command).includes(word)),
    from,
  )
}
