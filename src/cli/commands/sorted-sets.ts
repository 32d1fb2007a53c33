/** The commands for sorted sets. */
import { Command } from 'commander'

import { scoreOfText, scoreText } from '../../api/data-types.ts'
import { HearsayError } from '../../errors.ts'
import { count } from '../../text/quantities.ts'
import { withClient, withExamples } from '../command.ts'
import { needFound, rangeCommand, withOperationOptions, write, writeOne } from '../operation.ts'
import type { OperationOptions } from '../operation.ts'
import { formatKey, formOf, parseKey, withFormOptions } from '../options/bytes.ts'
import { printJson, printLine, sayOnTerminal, warnIfIncomplete } from '../output/output.ts'

export const SORTED_SET_COMMANDS = [
  zaddCommand,
  zincrCommand,
  zremCommand,
  zscoreCommand,
  zrangeCommand,
]

function parseScore(text: string, name: string): number {
  const score = scoreOfText(text)
  if (score !== undefined) return score
  throw new HearsayError('BAD_ARGUMENT', `${name}: expected a number, found ${text}`)
}

function zaddCommand(): Command {
  const command = new Command('zadd')
    .description('set the scores of members of a sorted set')
    .argument('<key>')
    .argument('<score-and-member...>')
    .option('--greater', 'only raise a score; of concurrent ones the greatest stays')
    .option('--less', 'only lower a score; of concurrent ones the least stays')
    .action(async (key: string, pairs: string[], _options: unknown, self: Command) =>
      zadd(key, pairs, self.optsWithGlobals()),
    )
    .addHelpText('after', '\nOf concurrent scores of a member, the latest stays.')
  return withExamples(withOperationOptions(command), [
    'hearsay zadd scores 120 anna 95 ben',
    'hearsay zadd scores --greater 110 anna    # a high score',
  ])
}

async function zadd(
  text: string,
  pairs: string[],
  options: OperationOptions & { greater?: boolean; less?: boolean },
): Promise<void> {
  const form = formOf(options)
  const key = parseKey(text, form, 'KEY')
  if (pairs.length % 2 !== 0) {
    throw new HearsayError('BAD_ARGUMENT', 'expected a score and a member, or several such pairs')
  }
  const { greater = false, less = false } = options
  const all = await write(
    options,
    Array.from({ length: pairs.length / 2 }, (_, at) => {
      const score = parseScore(pairs[2 * at]!, 'SCORE')
      const member = parseKey(pairs[2 * at + 1]!, form, 'MEMBER')
      return { op: 'zadd', key, member, score, greater, less }
    }),
  )
  if (options.json === true) return printJson(all)
  const written = all.filter(({ dot }) => dot !== undefined).length
  const added = all.filter((one) => one.added === true).length
  sayOnTerminal(`wrote ${count(written, 'score')} of ${formatKey(key, form)}, ${added} new`)
}

function zincrCommand(): Command {
  const command = new Command('zincr')
    .description('increment the score of a member, and print it')
    .argument('<key>')
    .argument('<member>')
    .argument('[n]', 'a number', '1')
    .action(async (key: string, member: string, n: string, _options: unknown, self: Command) => {
      const options = self.optsWithGlobals<OperationOptions>()
      const form = formOf(options)
      const written = await writeOne(options, {
        op: 'zincr',
        key: parseKey(key, form, 'KEY'),
        member: parseKey(member, form, 'MEMBER'),
        by: parseScore(n, 'N'),
      })
      return options.json === true ? printJson(written) : printLine(written.value ?? '')
    })
    .addHelpText('after', '\nIncrements on both sides of a partition all count.')
  return withExamples(withOperationOptions(command), ['hearsay zincr scores anna 2.5'])
}

function zremCommand(): Command {
  const command = new Command('zrem')
    .description('remove members from a sorted set')
    .argument('<key>')
    .argument('<member...>')
    .action(async (key: string, members: string[], _options: unknown, self: Command) =>
      zrem(key, members, self.optsWithGlobals()),
    )
    .addHelpText(
      'after',
      `
Exit code 3 when none of them was there. A member that another machine writes at
the same time stays.`,
    )
  return withExamples(withOperationOptions(command), ['hearsay zrem scores anna'])
}

async function zrem(text: string, members: string[], options: OperationOptions): Promise<void> {
  const form = formOf(options)
  const key = parseKey(text, form, 'KEY')
  const all = await write(
    options,
    members.map((member) => ({ op: 'zrem', key, member: parseKey(member, form, 'MEMBER') })),
  )
  if (options.json === true) await printJson(all)
  const shown = formatKey(key, form)
  await needFound(options, all, `nothing to remove from ${shown}: ${members.join(', ')}`)
  const removed = all.filter(({ dot }) => dot !== undefined).length
  if (options.json !== true) sayOnTerminal(`removed ${count(removed, 'member')} from ${shown}`)
}

function zscoreCommand(): Command {
  const command = new Command('zscore')
    .description('print the score of a member of a sorted set')
    .argument('<key>')
    .argument('<member>')
    .action(async (key: string, member: string, _options: unknown, self: Command) =>
      zscore(key, member, self.optsWithGlobals()),
    )
    .addHelpText('after', '\nWith --json also its rank: 0 has the least score.')
  return withExamples(withFormOptions(command), ['hearsay zscore scores anna'])
}

async function zscore(keyText: string, text: string, options: OperationOptions): Promise<void> {
  const form = formOf(options)
  const [key, member] = [parseKey(keyText, form, 'KEY'), parseKey(text, form, 'MEMBER')]
  const found = await withClient(options, (client) => client.kinds.score(key, member))
  warnIfIncomplete(found.completeness)
  if (!found.found) throw new HearsayError('NOT_FOUND', found.message)
  const { score, rank } = found
  if (options.json !== true) return printLine(scoreText(score))
  return printJson({ score: Number.isFinite(score) ? score : scoreText(score), rank })
}

function zrangeCommand(): Command {
  return withExamples(
    rangeCommand('zrange', 'zset', 'print the members of a sorted set by score'),
    ['hearsay zrange scores', 'hearsay zrange scores 0 9 --reverse    # the top ten'],
  )
}
