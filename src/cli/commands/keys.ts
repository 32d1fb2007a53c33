/** The commands for the type and the TTL of a key of any type. */
import type { KeyMetadata } from '../../control/client/collections-client.ts'
import { HearsayError } from '../../errors.ts'
import { formatTimeSpan } from '../../text/quantities.ts'
import { withSyncedClient } from '../first-sync.ts'
import { defineReadCommand, defineWriteCommand } from '../key-command.ts'
import type { CommandInput } from '../key-command.ts'
import { parseDurationFlag } from '../../terminal/durations.ts'
import { printJson, printLine, warnIfNotFullySynced } from '../../terminal/output.ts'

export const KEY_COMMANDS = [
  defineReadCommand({
    name: 'type',
    description: 'print the data type of a key',
    notes: 'Prints string, counter, hash, set, zset (a sorted set) or list.',
    examples: ['hearsay type visits'],
    print: printType,
  }),
  defineWriteCommand({
    name: 'expire',
    description: 'set the TTL of a key',
    arguments: [['<time>', '500ms, 90s, 10m, 24h, 7d']],
    examples: [
      'hearsay expire sessions/42 30m',
      'hearsay persist sessions/42    # it does not expire any more',
    ],
    operations: (input) => ({
      op: 'expire',
      key: input.key,
      ttlMs: parseTtlArgument(input),
    }),
    notFound: ({ shownKey }) => `the key is not there: ${shownKey}`,
    summary: (_, input) =>
      `${input.shownKey} expires in ${formatTimeSpan(parseTtlArgument(input))}`,
  }),
  defineReadCommand({
    name: 'ttl',
    description: 'print the remaining TTL of a key',
    notes: 'Prints a duration, or "never expires".',
    examples: ['hearsay ttl sessions/42', 'hearsay ttl sessions/42 --json    # in milliseconds'],
    print: printTtl,
  }),
  defineWriteCommand({
    name: 'persist',
    description: 'remove the TTL of a key',
    examples: ['hearsay persist sessions/42'],
    operations: ({ key }) => ({ op: 'persist', key }),
    notFound: ({ shownKey }) => `the key is not there: ${shownKey}`,
    summary: (_, { shownKey }) => `${shownKey} does not expire`,
  }),
]

function parseTtlArgument({ args: [time] }: CommandInput): number {
  return parseDurationFlag('TIME', time!, { like: '90s or 24h', least: 1 })
}

async function printType(input: CommandInput): Promise<void> {
  const { kind, size } = await readMetadata(input)
  const type = kind === 'register' ? 'string' : kind
  return input.options.json === true ? printJson({ type, size }) : printLine(type)
}

async function printTtl(input: CommandInput): Promise<void> {
  const { expiresAt } = await readMetadata(input)
  const ms = expiresAt === undefined ? undefined : Math.max(0, expiresAt - Date.now())
  if (input.options.json === true) return printJson({ ttlMs: ms ?? null, expiresAt })
  return printLine(ms === undefined ? 'never expires' : formatTimeSpan(ms))
}

/** Throws NOT_FOUND. */
async function readMetadata({
  key,
  options,
}: CommandInput): Promise<KeyMetadata & { found: true }> {
  const about = await withSyncedClient(options, (client) => client.kinds.about(key))
  warnIfNotFullySynced(about.completeness)
  if (!about.found) throw new HearsayError('NOT_FOUND', about.message)
  return about
}
