/** The commands for hashes. */
import { formatFieldJson } from '../../control/format/collection-json.ts'
import { HearsayError } from '../../errors.ts'
import { formatCount } from '../../text/quantities.ts'
import { withSyncedClient } from '../first-sync.ts'
import {
  countAdded,
  countChanged,
  parsePairs,
  defineReadCommand,
  defineWriteCommand,
} from '../key-command.ts'
import type { CommandInput } from '../key-command.ts'
import { parseBytes, parseKey, PIPED_VALUES } from '../../terminal/bytes.ts'
import { checkFinite, parseBigInt } from '../options/numbers.ts'
import { printLine, printToStderr, warnIfNotFullySynced } from '../../terminal/output.ts'
import { printCollection } from '../output/print-collection.ts'
import { printValue } from '../output/printed-value.ts'

export const HASH_COMMANDS = [
  defineWriteCommand({
    name: 'hset',
    description: 'write fields of a hash',
    takesStdin: true,
    arguments: [['<field>'], ['<value...>', 'the value; more fields and values may follow']],
    notes: 'All of them are written atomically.',
    examples: ['hearsay hset users/anna name Anna', 'hearsay hset users/anna name Anna city Bern'],
    operations: ({ key, args, form, piped }) =>
      parsePairs(args, `the field ${args.at(-1)} has no value`).map(([field, value]) => ({
        op: 'hset',
        key,
        field: piped(field) ?? parseKey(field, form, 'FIELD'),
        value: piped(value) ?? parseBytes(value, form, 'VALUE'),
      })),
    summary: (all, { shownKey }) =>
      `wrote ${formatCount(all.length, 'field')} of ${shownKey}, ${countAdded(all)} new`,
  }),
  defineReadCommand({
    name: 'hget',
    description: 'read one field of a hash',
    arguments: [['<field>']],
    notes: 'Exit code 3 when the field is not there.',
    examples: ['hearsay hget users/anna name'],
    print: printField,
  }),
  defineReadCommand({
    name: 'hgetall',
    description: 'read all fields of a hash',
    notes: PIPED_VALUES,
    examples: ['hearsay hgetall users/anna', 'hearsay hgetall users/anna --json | jq -r .value'],
    print: ({ key, options }) => printCollection(key, 'hash', options),
  }),
  defineWriteCommand<{ float?: boolean }>({
    name: 'hincr',
    description: 'increment a field of a hash',
    arguments: [['<field>'], ['[n]', 'an integer', '1']],
    options: [['--float', 'N and the value may have a fraction']],
    examples: ['hearsay hincr users/anna logins', 'hearsay hincr users/anna credits -- -5'],
    operations: ({ key, args: [name, n], form, options }) => {
      const field = parseKey(name!, form, 'FIELD')
      return options.float === true
        ? { op: 'hincrfloat', key, field, by: checkFinite(n!, 'N') }
        : { op: 'hincr', key, field, by: parseBigInt(n!, 'N') }
    },
    printValue: ({ value = '' }) => printLine(value),
  }),
  defineWriteCommand({
    name: 'hdel',
    description: 'delete fields of a hash',
    arguments: [['<field...>']],
    notes: 'Exit code 3 when none of them was there.',
    examples: ['hearsay hdel users/anna city', 'hearsay del users/anna    # the whole hash'],
    operations: ({ key, args, form }) =>
      args.map((field) => ({ op: 'hdel', key, field: parseKey(field, form, 'FIELD') })),
    notFound: ({ shownKey, args }) => `nothing to delete in ${shownKey}: ${args.join(', ')}`,
    summary: (all, { shownKey }) =>
      `deleted ${formatCount(countChanged(all), 'field')} of ${shownKey}`,
  }),
]

async function printField({ key, args: [name], form, options }: CommandInput): Promise<void> {
  const field = parseKey(name!, form, 'FIELD')
  const found = await withSyncedClient(options, (client) => client.kinds.field(key, field))
  if (!found.found) throw new HearsayError('NOT_FOUND', found.message)
  warnIfNotFullySynced(found.completeness)
  if (options.json === true) return printLine(formatFieldJson({ ...found, field }))
  if (found.siblingCount > 1) {
    printToStderr(
      `${found.siblingCount} concurrent values; this is the latest; "get --all" shows all`,
    )
  }
  await printValue(found.value, form)
}
