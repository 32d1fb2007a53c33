/** The commands for lists. */
import { Command } from 'commander'

import { count } from '../../text/quantities.ts'
import { withExamples } from '../command.ts'
import {
  needFound,
  parseIndex,
  rangeCommand,
  withOperationOptions,
  write,
  writeOne,
} from '../operation.ts'
import type { OperationOptions } from '../operation.ts'
import { formatKey, formOf, parseKey } from '../options/bytes.ts'
import { printJson, sayOnTerminal } from '../output/output.ts'
import { printValue } from '../output/printed-value.ts'

export const LIST_COMMANDS = [
  () => pushCommand('lpush', 'head'),
  () => pushCommand('rpush', 'tail'),
  lrangeCommand,
  ltrimCommand,
  lremCommand,
  () => popCommand('lpop', 'first'),
  () => popCommand('rpop', 'last'),
]

function pushCommand(op: 'lpush' | 'rpush', end: string): Command {
  const command = new Command(op)
    .description(`add elements at the ${end} of a list`)
    .argument('<key>')
    .argument('<value...>')
    .action(async (text: string, values: string[], _options: unknown, self: Command) => {
      const options = self.optsWithGlobals<OperationOptions>()
      const form = formOf(options)
      const key = parseKey(text, form, 'KEY')
      const all = await write(
        options,
        values.map((value) => ({ op, key, value: parseKey(value, form, 'VALUE') })),
      )
      if (options.json === true) return printJson(all)
      return sayOnTerminal(`${formatKey(key, form)} has ${count(all.at(-1)!.size ?? 0, 'element')}`)
    })
    .addHelpText('after', '\nConcurrent pushes all stay, in the same order on every daemon.')
  return withExamples(withOperationOptions(command), [`hearsay ${op} feed 'deploy started'`])
}

function lrangeCommand(): Command {
  return withExamples(rangeCommand('lrange', 'list', 'print the elements of a list'), [
    'hearsay lrange feed',
    'hearsay lrange feed 0 9    # the first ten',
  ])
}

function ltrimCommand(): Command {
  const command = new Command('ltrim')
    .description('keep only a range of a list')
    .argument('<key>')
    .argument('<start>', 'the first index to keep, from 0; negative from the end')
    .argument('<stop>', 'the last one')
    .action(async (text: string, start: string, stop: string, _options: unknown, self: Command) => {
      const options = self.optsWithGlobals<OperationOptions>()
      const key = parseKey(text, formOf(options), 'KEY')
      const range = { start: parseIndex(start, 'START'), stop: parseIndex(stop, 'STOP') }
      const written = await writeOne(options, { op: 'ltrim', key, ...range })
      if (options.json === true) return printJson(written)
      return sayOnTerminal(`removed ${count(written.count ?? 0, 'element')}`)
    })
    .addHelpText(
      'after',
      `
It removes what this daemon has seen, and stores no limit. After a partition the
list is longer until the next trim.`,
    )
  return withExamples(withOperationOptions(command), ['hearsay ltrim feed 0 99'])
}

function lremCommand(): Command {
  const command = new Command('lrem')
    .description('remove the elements of a list that have a value')
    .argument('<key>')
    .argument('<value>')
    .option('--count <n>', 'only the first N; the last ones if N is negative', '0')
    .action(async (text: string, value: string, _options: unknown, self: Command) => {
      const options = self.optsWithGlobals<OperationOptions & { count: string }>()
      const form = formOf(options)
      const written = await writeOne(options, {
        op: 'lrem',
        key: parseKey(text, form, 'KEY'),
        value: parseKey(value, form, 'VALUE'),
        count: parseIndex(options.count, '--count'),
      })
      if (options.json === true) await printJson(written)
      await needFound(options, [written], `${text} has no such element`)
      if (options.json !== true) sayOnTerminal(`removed ${count(written.count ?? 0, 'element')}`)
    })
    .addHelpText('after', '\nExit code 3 when there was none.')
  return withExamples(withOperationOptions(command), ["hearsay lrem feed 'deploy started'"])
}

function popCommand(op: 'lpop' | 'rpop', which: string): Command {
  const command = new Command(op)
    .description(`remove the ${which} element of a list, and print it`)
    .argument('<key>')
    .action(async (text: string, _options: unknown, self: Command) => {
      const options = self.optsWithGlobals<OperationOptions>()
      const form = formOf(options)
      const written = await writeOne(options, { op, key: parseKey(text, form, 'KEY') })
      await needFound(options, [written], `${text} has no elements`)
      if (options.json === true) return printJson(written)
      const { value, valueBase64 = '' } = written
      return printValue(
        value === undefined ? Buffer.from(valueBase64, 'base64') : Buffer.from(value),
        form,
      )
    })
    .addHelpText(
      'after',
      `
Exit code 3 when there is none. Two machines can pop the same element, so a list
is no job queue.`,
    )
  return withExamples(withOperationOptions(command), [`hearsay ${op} feed`])
}
