/** The commands for lists. */
import type { Command } from 'commander'

import type { Written } from '../../api/daemon.ts'
import { formatCount } from '../../text/quantities.ts'
import { defineRankRangeCommand, defineWriteCommand } from '../key-command.ts'
import { parseKey } from '../../terminal/bytes.ts'
import { parseIndex } from '../options/numbers.ts'
import { printValue } from '../output/printed-value.ts'

export const LIST_COMMANDS = [
  pushCommand('lpush', 'head'),
  pushCommand('rpush', 'tail'),
  defineRankRangeCommand('list', {
    name: 'lrange',
    description: 'print the elements of a list',
    examples: ['hearsay lrange feed', 'hearsay lrange feed 0 9    # the first ten'],
  }),
  defineWriteCommand({
    name: 'ltrim',
    description: 'keep only a range of a list',
    arguments: [
      ['<start>', 'the first index to keep, from 0; negative from the end'],
      ['<stop>', 'the last one'],
    ],
    notes: `It removes what this daemon has seen, and stores no limit. After a partition the
list is longer until the next trim.`,
    examples: ['hearsay ltrim feed 0 99'],
    operations: ({ key, args: [start, stop] }) => ({
      op: 'ltrim',
      key,
      start: parseIndex(start!, 'START'),
      stop: parseIndex(stop!, 'STOP'),
    }),
    summary: removalSummary,
  }),
  defineWriteCommand<{ count: string }>({
    name: 'lrem',
    description: 'remove the elements of a list that equal a value',
    takesStdin: true,
    arguments: [['<value>']],
    options: [['--count <n>', 'only the first N; the last ones if N is negative; all if 0', '0']],
    notes: 'Exit code 3 when there was none.',
    examples: ["hearsay lrem feed 'deploy started'"],
    operations: ({ key, args: [value], form, piped, options }) => ({
      op: 'lrem',
      key,
      value: piped(value!) ?? parseKey(value!, form, 'VALUE'),
      count: parseIndex(options.count, '--count'),
    }),
    notFound: ({ shownKey }) => `${shownKey} has no such element`,
    summary: removalSummary,
  }),
  popCommand('lpop', 'first'),
  popCommand('rpop', 'last'),
]

function pushCommand(op: 'lpush' | 'rpush', end: string): () => Command {
  return defineWriteCommand({
    name: op,
    description: `add elements at the ${end} of a list`,
    takesStdin: true,
    arguments: [['<value...>']],
    notes: `Concurrent pushes all stay, in the same order on every daemon. So a list that
two machines empty and refill at the same time has the elements of both.`,
    examples: [`hearsay ${op} feed 'deploy started'`],
    operations: ({ key, args, form, piped }) =>
      args.map((value) => ({ op, key, value: piped(value) ?? parseKey(value, form, 'VALUE') })),
    summary: (all, { shownKey }) =>
      `${shownKey} has ${formatCount(all.at(-1)!.size ?? 0, 'element')}`,
  })
}

function popCommand(op: 'lpop' | 'rpop', which: string): () => Command {
  return defineWriteCommand({
    name: op,
    description: `remove the ${which} element of a list, and print it`,
    notes: `Exit code 3 when there is none. Two machines can pop the same element, so a list
is no job queue.`,
    examples: [`hearsay ${op} feed`],
    operations: ({ key }) => ({ op, key }),
    notFound: ({ shownKey }) => `${shownKey} has no elements`,
    printValue: ({ value, valueBase64 = '' }, { form }) =>
      printValue(
        value === undefined ? Buffer.from(valueBase64, 'base64') : Buffer.from(value),
        form,
      ),
  })
}

function removalSummary([written]: Written[]): string {
  return `removed ${formatCount(written!.count ?? 0, 'element')}`
}
