/** The commands for sets. */
import { formatCount } from '../../text/quantities.ts'
import { withSyncedClient } from '../first-sync.ts'
import { EXIT } from '../../terminal/exit.ts'
import { countAdded, countChanged, defineReadCommand, defineWriteCommand } from '../key-command.ts'
import type { CommandInput } from '../key-command.ts'
import { parseKey } from '../../terminal/bytes.ts'
import { printJson, printLine, warnIfNotFullySynced } from '../../terminal/output.ts'
import { printCollection } from '../output/print-collection.ts'

/** One operation for each argument, which is a member. */
export function forEachMember(op: 'sadd' | 'srem' | 'zrem') {
  return ({ key, args, form, piped }: CommandInput) =>
    args.map((member) => ({ op, key, member: piped(member) ?? parseKey(member, form, 'MEMBER') }))
}

export const SET_COMMANDS = [
  defineWriteCommand({
    name: 'sadd',
    description: 'add members to a set',
    takesStdin: true,
    arguments: [['<member...>']],
    examples: ['hearsay sadd online anna', 'hearsay sadd online anna ben carla'],
    operations: forEachMember('sadd'),
    summary: (all, { shownKey }) => {
      const others = countAdded(all) < all.length ? '; the others were there' : ''
      return `added ${countAdded(all)} of ${all.length} to ${shownKey}${others}`
    },
  }),
  defineWriteCommand({
    name: 'srem',
    description: 'remove members from a set',
    takesStdin: true,
    arguments: [['<member...>']],
    notes: `Exit code 3 when none of them was there. A member that another machine adds at
the same time stays.`,
    examples: ['hearsay srem online anna', 'hearsay del online    # the whole set'],
    operations: forEachMember('srem'),
    notFound: ({ shownKey, args }) => `nothing to remove from ${shownKey}: ${args.join(', ')}`,
    summary: (all, { shownKey }) =>
      `removed ${formatCount(countChanged(all), 'member')} from ${shownKey}`,
  }),
  defineReadCommand({
    name: 'smembers',
    description: 'print the members of a set',
    examples: ['hearsay smembers online', 'hearsay smembers online | wc -l'],
    print: ({ key, options }) => printCollection(key, 'set', options),
  }),
  defineReadCommand({
    name: 'sismember',
    description: 'whether a set has a member',
    takesStdin: true,
    arguments: [['<member>']],
    notes: 'Prints yes, or no with exit code 3.',
    examples: [
      'hearsay sismember online anna',
      'hearsay sismember online anna > /dev/null && echo online',
    ],
    print: printIsMember,
  }),
]

async function printIsMember({
  key,
  args: [name],
  form,
  piped,
  options,
}: CommandInput): Promise<void> {
  const member = piped(name!) ?? parseKey(name!, form, 'MEMBER')
  const { isMember, completeness } = await withSyncedClient(options, (client) =>
    client.kinds.has(key, member),
  )
  if (!isMember) {
    warnIfNotFullySynced(completeness)
    process.exitCode = EXIT.notFound
  }
  if (options.json === true) return printJson({ member: isMember, completeness })
  return printLine(isMember ? 'yes' : 'no')
}
