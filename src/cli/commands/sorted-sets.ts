/** The commands for sorted sets. */
import { formatScore } from '../../api/data-types.ts'
import { HearsayError } from '../../errors.ts'
import { formatCount } from '../../text/quantities.ts'
import { withSyncedClient } from '../first-sync.ts'
import {
  countAdded,
  countChanged,
  parsePairs,
  defineRankRangeCommand,
  defineReadCommand,
  defineWriteCommand,
} from '../key-command.ts'
import type { CommandInput } from '../key-command.ts'
import { parseKey } from '../../terminal/bytes.ts'
import { parseScore } from '../options/numbers.ts'
import { printJson, printLine, warnIfNotFullySynced } from '../../terminal/output.ts'
import { forEachMember } from './sets.ts'

export const SORTED_SET_COMMANDS = [
  defineWriteCommand<{ greater?: boolean; less?: boolean }>({
    name: 'zadd',
    description: 'set the scores of members of a sorted set',
    takesStdin: true,
    arguments: [['<score-and-member...>']],
    options: [
      ['--greater', 'only raise a score; of concurrent ones the greatest stays'],
      ['--less', 'only lower a score; of concurrent ones the least stays'],
    ],
    notes: 'Of concurrent scores of a member, the latest stays.',
    examples: [
      'hearsay zadd scores 120 anna 95 ben',
      'hearsay zadd scores --greater 110 anna    # a high score',
    ],
    operations: ({ key, args, form, piped, options: { greater = false, less = false } }) =>
      parsePairs(args, 'expected a score and a member, or several such pairs').map(
        ([score, member]) => ({
          op: 'zadd',
          key,
          score: parseScore(score, 'SCORE'),
          member: piped(member) ?? parseKey(member, form, 'MEMBER'),
          greater,
          less,
        }),
      ),
    summary: (all, { shownKey }) =>
      `wrote ${formatCount(countChanged(all), 'score')} of ${shownKey}, ${countAdded(all)} new`,
  }),
  defineWriteCommand({
    name: 'zincr',
    description: 'increment the score of a member, and print it',
    takesStdin: true,
    arguments: [['<member>'], ['[n]', 'a number', '1']],
    notes: 'Increments on both sides of a partition all count.',
    examples: ['hearsay zincr scores anna 2.5'],
    operations: ({ key, args: [member, n], form, piped }) => ({
      op: 'zincr',
      key,
      member: piped(member!) ?? parseKey(member!, form, 'MEMBER'),
      by: parseScore(n!, 'N'),
    }),
    printValue: ({ value = '' }) => printLine(value),
  }),
  defineWriteCommand({
    name: 'zrem',
    description: 'remove members from a sorted set',
    takesStdin: true,
    arguments: [['<member...>']],
    notes: `Exit code 3 when none of them was there. A member that another machine writes at
the same time stays.`,
    examples: ['hearsay zrem scores anna'],
    operations: forEachMember('zrem'),
    notFound: ({ shownKey, args }) => `nothing to remove from ${shownKey}: ${args.join(', ')}`,
    summary: (all, { shownKey }) =>
      `removed ${formatCount(countChanged(all), 'member')} from ${shownKey}`,
  }),
  defineReadCommand({
    name: 'zscore',
    description: 'print the score of a member of a sorted set',
    takesStdin: true,
    arguments: [['<member>']],
    notes: 'With --json also its rank: 0 has the least score.',
    examples: ['hearsay zscore scores anna'],
    print: printScore,
  }),
  defineRankRangeCommand('zset', {
    name: 'zrange',
    description: 'print the members of a sorted set by score',
    options: [
      ['--from <score>', 'only this score and greater ones'],
      ['--before <score>', 'only lesser scores'],
      ['--cursor <score:member>', 'the next page: only what follows this line'],
    ],
    notes: `With --from, --before or --cursor, the indexes count within that range.
To page, give the score and the member of the last line as --cursor. That skips
no member with the same score, also if the last one was removed meanwhile.`,
    examples: [
      'hearsay zrange scores',
      'hearsay zrange scores 0 9 --reverse    # the top ten',
      'hearsay zrange scores --from 100 --before 200',
      'hearsay zrange scores 0 9 --reverse --cursor 95:ben    # the ten after ben',
    ],
  }),
]

async function printScore({
  key,
  args: [name],
  form,
  piped,
  options,
}: CommandInput): Promise<void> {
  const member = piped(name!) ?? parseKey(name!, form, 'MEMBER')
  const found = await withSyncedClient(options, (client) => client.kinds.score(key, member))
  warnIfNotFullySynced(found.completeness)
  if (!found.found) throw new HearsayError('NOT_FOUND', found.message)
  const { score, rank } = found
  if (options.json !== true) return printLine(formatScore(score))
  return printJson({ score: Number.isFinite(score) ? score : formatScore(score), rank })
}
