import { Command, Option } from 'commander'

import { formatBytesField } from '../../control/format/json.ts'
import { formatElementJson } from '../../control/format/collection-json.ts'
import { COLLECTIONS } from '../../api/data-types.ts'
import { HearsayError } from '../../errors.ts'
import { bytesOfLatin1 } from '../../util/latin1.ts'
import { DATABASE_COUNT, databasePrefix } from '../../core/data-types/keys/databases.ts'
import type {
  ControlClient,
  DelimitedListOptions,
  ListedKey,
  ListingSummary,
} from '../../control/client/client.ts'
import {
  formatKey,
  formatValue,
  encodingOf,
  parseKey,
  PIPED_VALUES,
  withEncodingOptions,
} from '../../terminal/bytes.ts'
import type { Encoding, EncodingOptions } from '../../terminal/bytes.ts'
import { parseKeyRange, withKeyRangeOptions } from '../options/key-range.ts'
import type { KeyRangeOptions } from '../options/key-range.ts'
import { withExamples, withOptions } from '../command.ts'
import { parseCount } from '../options/numbers.ts'
import type { GlobalOptions } from '../command.ts'
import { ALLOW_INCOMPLETE, withSyncedClient } from '../first-sync.ts'
import {
  LineWriter,
  printJson,
  printLine,
  printToStderr,
  styleFor,
  printIfTerminal,
  warnIfNotFullySynced,
} from '../../terminal/output.ts'
import { filterTypeHint, typoHints } from '../output/filter-hints.ts'
import { formatValueOrSummary } from '../output/printed-value.ts'
import { formatByteSize, formatCount } from '../../text/quantities.ts'

interface Options extends GlobalOptions, EncodingOptions, KeyRangeOptions {
  values?: boolean
  fields?: boolean
  count?: boolean
  reverse?: boolean
  delimiter?: string
  where?: string[]
  whereJson?: string[]
  siblings?: boolean
  limit?: string
  after?: string
  database?: string
}

/** A value longer than this is truncated on a terminal: some lines of it. Elsewhere it is written whole. */
const SHOWN_BYTES_MAX = 200

const JSON_CONDITIONS = `A PATH has dots, as in size.width. It looks at every element of an array, unless
it names one, as in tags[0]. A number is compared as a number, and anything else
as text, which suits ISO 8601 dates. A value in double quotes is always text.
In a hash, the first step names the field.`

function collectWhereOption(condition: string, previous: string[] = []): string[] {
  return [...previous, condition]
}

export function listCommand(): Command {
  const command = new Command('list')
    .aliases(['ls', 'keys'])
    .description('list keys in byte order, one per line')
    .argument('[prefix]', 'only keys with this prefix')
  withKeyRangeOptions(command)
    .option('--reverse', 'the greatest key first')
    .option('--limit <n>', 'at most this many')
    .option('--after <key>', 'the next page: only what follows this key or folder')
    .option('--delimiter <text>', 'show folders, which end with this text')
    .option(
      '--where <condition>',
      'only hashes with FIELD=VALUE, or < <= > >= a number; repeatable',
      collectWhereOption,
    )
    .addOption(
      new Option(
        '--where-json <condition>',
        'only JSON or hashes with PATH=VALUE, or < <= > >=; repeatable',
      )
        .argParser(collectWhereOption)
        .conflicts('where'),
    )
    .option('--siblings', 'only keys with concurrent values, also in a field')
    .option('--values', 'with the value, after a tab')
    .option('--fields', 'with each FIELD=VALUE of a hash, after a tab')
    .addOption(new Option('--count', 'print only how many').conflicts(['values', 'fields']))
    .option('--database <n>', 'keys that Redis clients wrote after SELECT n')
    .option(...ALLOW_INCOMPLETE)
    .action(withOptions(list))
    .addHelpText('after', `\n${JSON_CONDITIONS}\n\n${PIPED_VALUES}`)
  return withExamples(withEncodingOptions(command), [
    'hearsay list',
    'hearsay list services/ --values',
    'hearsay list --limit 100 --after services/api',
    'hearsay list log/ --reverse --limit 10 --values    # the latest ten',
    'hearsay list --delimiter /',
    "hearsay --map 'pump-*' list --reverse --limit 1    # one of each map",
    "hearsay list products/ --where category=shoes --where 'price<50' --fields",
    "hearsay list products/ --where-json tags=sale --where-json 'added>=2026-03-01'",
    'hearsay list --siblings    # the conflicts of the map',
    'hearsay list services/ --values --json | jq -r .value',
  ])
}

async function list(prefix = '', options: Options): Promise<void> {
  const form = encodingOf(options)
  const { after, limit, delimiter, reverse, where, whereJson, values, fields } = options
  const start = parseDatabasePrefix(options.database)
  const inDatabase = (key: Uint8Array | undefined) => key && Buffer.concat([start, key])
  const begin = parseKey(prefix, form, 'PREFIX')
  const { from, before } = parseKeyRange(options, form)
  const query: DelimitedListOptions = {
    prefix: inDatabase(begin),
    from: inDatabase(from),
    before: inDatabase(before),
    after: after === undefined ? undefined : inDatabase(parseKey(after, form, '--after')),
    limit: limit === undefined ? undefined : parseCount(limit, '--limit'),
    delimiter: delimiter === undefined ? undefined : parseKey(delimiter, form, '--delimiter'),
    reverse,
    where,
    whereJson,
    siblings: options.siblings,
    values,
    fields,
  }
  for (const hint of typoHints(where)) printToStderr(hint)
  await withSyncedClient({ ...options, takesPattern: true }, async (client) => {
    if (options.count === true) return printCount(client, query, options)
    const listing = await client.list(query)
    warnIfNotFullySynced(listing.completeness)
    const lines = new LineWriter()
    let isEmpty = true
    for await (const listed of listing) {
      isEmpty = false
      const { map } = listed
      const column = map === undefined ? '' : `${map}\t`
      if ('folder' in listed) {
        const folder = listed.folder.subarray(start.length)
        const field = map === undefined ? '' : `,"map":${JSON.stringify(map)}`
        await lines.write(
          options.json === true
            ? `{${formatBytesField('folder', folder)}${field}}`
            : column + formatKey(folder, form),
        )
      } else {
        const one = { ...listed, key: listed.key.subarray(start.length) }
        await lines.write(
          options.json === true ? formatKeyAsJson(one) : column + formatKeyAsText(one, form),
        )
      }
    }
    await lines.flush()
    const { summary } = listing
    if (summary !== undefined) {
      printToStderr(`read ${formatCount(summary.scanned, 'key')}, found ${summary.count}`)
      printFilterTypeHint(summary, query)
    } else if (isEmpty && options.json !== true) {
      const like = prefix === '' ? '' : ` with the prefix ${formatKey(begin, form)}`
      const range = (from ?? before) === undefined ? '' : ' in this range'
      const page = after === undefined ? '' : ' after that one'
      const star = prefix.endsWith('*') ? '; "list" takes a prefix, without a star' : ''
      printIfTerminal(`there is no key${like}${range}${page}${star}`)
    }
  })
}

async function printCount(client: ControlClient, query: DelimitedListOptions, options: Options) {
  const { completeness, ...summary } = await client.count(query)
  warnIfNotFullySynced(completeness)
  if (options.json === true) await printJson({ count: summary.count, scanned: summary.scanned })
  else {
    await printLine(String(summary.count))
    if ((query.where ?? query.whereJson ?? query.siblings) !== undefined)
      printToStderr(`read ${formatCount(summary.scanned, 'key')}`)
  }
  printFilterTypeHint(summary, query)
}

function printFilterTypeHint(summary: ListingSummary, { whereJson }: DelimitedListOptions): void {
  const hint = filterTypeHint(summary, whereJson !== undefined)
  if (hint !== undefined) printToStderr(hint)
}

/** The prefix of the keys in a Redis database. */
function parseDatabasePrefix(text = '0'): Uint8Array {
  if (!/^\d+$/.test(text) || Number(text) >= DATABASE_COUNT) {
    const message = `--database: expected a number from 0 to ${DATABASE_COUNT - 1}, got ${JSON.stringify(text)}`
    throw new HearsayError('BAD_ARGUMENT', message)
  }
  return bytesOfLatin1(databasePrefix(Number(text)))
}

/** A listed key in the JSON of the HTTP API. */
function formatKeyAsJson(listed: ListedKey): string {
  const { key, value, fields, ...rest } = listed
  const all = [formatBytesField('key', key), JSON.stringify(rest).slice(1, -1)]
  if (value !== undefined) all.push(formatBytesField('value', value))
  if (fields !== undefined) {
    all.push(
      `"fields":[${fields.map((one) => formatElementJson(COLLECTIONS.hash, one)).join(',')}]`,
    )
  }
  return `{${all.join(',')}}`
}

function formatKeyAsText(listed: ListedKey, form: Encoding): string {
  const key = formatKey(listed.key, form)
  const columns =
    listed.fields?.map(
      (one) => `${formatKey(one.field, form)}=${formatTruncatedValue(one.value, form)}`,
    ) ?? (listed.value === undefined ? [] : [formatListedValue(listed, listed.value, form)])
  const value = columns.map((column) => `\t${column}`).join('')
  if (!process.stdout.isTTY || listed.siblingCount === 1) return key + value
  const mark = `(${listed.siblingCount} concurrent values)`
  return `${key}${value}  ${styleFor(process.stdout)('yellow', mark)}`
}

function formatListedValue(
  { kind = 'register', size }: ListedKey,
  value: Uint8Array,
  form: Encoding,
): string {
  return size === undefined
    ? formatTruncatedValue(value, form)
    : formatValueOrSummary({ kind, size, value }, form)
}

function formatTruncatedValue(value: Uint8Array, form: Encoding): string {
  if (!process.stdout.isTTY || value.length <= SHOWN_BYTES_MAX) return formatValue(value, form)
  let end = SHOWN_BYTES_MAX
  // Not inside a character of UTF-8: half of one would make the rest look like binary.
  while (end > SHOWN_BYTES_MAX - 4 && ((value[end] ?? 0) & 0xc0) === 0x80) end--
  return `${formatValue(value.subarray(0, end), form)}… (${formatByteSize(value.length)})`
}
