import { Command } from 'commander'

import { bytesField } from '../../control/format/json.ts'
import { fromBinary } from '../../core/dots/bytes.ts'
import { HearsayError } from '../../errors.ts'
import { DATABASE_COUNT, prefixOf } from '../../core/data-types/cells/databases.ts'
import type { ListedKey } from '../../control/client/client.ts'
import {
  formatKey,
  formatValue,
  formOf,
  parseKey,
  PIPED_VALUES,
  withFormOptions,
} from '../options/bytes.ts'
import type { Form, FormOptions } from '../options/bytes.ts'
import { withClient, withExamples } from '../command.ts'
import { parseCount } from '../options/numbers.ts'
import type { GlobalOptions } from '../command.ts'
import { LineWriter, styleFor, sayOnTerminal, warnIfIncomplete } from '../output/output.ts'
import { valueText } from '../output/printed-value.ts'
import { bytesInWords } from '../../text/quantities.ts'

interface Options extends GlobalOptions, FormOptions {
  values?: boolean
  limit?: string
  after?: string
  database?: string
}

/** A value longer than this is truncated on a terminal: some lines of it. Elsewhere it is written whole. */
const SHOWN_BYTES_MAX = 200

export function listCommand(): Command {
  const command = new Command('list')
    .aliases(['ls', 'keys'])
    .description('list keys in byte order, one per line')
    .argument('[prefix]', 'only keys with this prefix')
    .option('--values', 'with the value, after a tab')
    .option('--limit <n>', 'at most this many')
    .option('--after <key>', 'only keys after this one')
    .option('--database <n>', 'keys that Redis clients wrote after SELECT n')
    .action(async (prefix: string | undefined, _options: unknown, self: Command) =>
      list(prefix ?? '', self.optsWithGlobals<Options>()),
    )
    .addHelpText('after', `\n${PIPED_VALUES}`)
  return withExamples(withFormOptions(command), [
    'hearsay list',
    'hearsay list services/ --values',
    'hearsay list --limit 100 --after services/api',
    'hearsay list services/ --values --json | jq -r .value',
  ])
}

async function list(prefix: string, options: Options): Promise<void> {
  const form = formOf(options)
  const { after, limit } = options
  const start = databaseOf(options.database)
  const inDatabase = (key: Uint8Array): Uint8Array => Buffer.concat([start, key])
  const begin = parseKey(prefix, form, 'PREFIX')
  const listOptions = {
    prefix: inDatabase(begin),
    values: options.values === true,
    ...(limit === undefined ? {} : { limit: parseCount(limit, '--limit') }),
    ...(after === undefined ? {} : { after: inDatabase(parseKey(after, form, '--after')) }),
  }
  await withClient(options, async (client) => {
    const keys = await client.list(listOptions)
    warnIfIncomplete(keys.completeness)
    const lines = new LineWriter()
    let isEmpty = true
    for await (const listed of keys) {
      isEmpty = false
      const one = { ...listed, key: listed.key.subarray(start.length) }
      await lines.write(options.json === true ? jsonOf(one) : textOf(one, form))
    }
    await lines.flush()
    if (isEmpty && options.json !== true) {
      const like = prefix === '' ? '' : ` with the prefix ${formatKey(begin, form)}`
      const star = prefix.endsWith('*') ? '; "list" takes a prefix, without a star' : ''
      sayOnTerminal(`there is no key${like}${after === undefined ? '' : ' after that one'}${star}`)
    }
  })
}

/** The prefix of the keys in a Redis database. */
function databaseOf(text = '0'): Uint8Array {
  if (!/^\d+$/.test(text) || Number(text) >= DATABASE_COUNT) {
    const message = `--database: expected a number from 0 to ${DATABASE_COUNT - 1}, got ${JSON.stringify(text)}`
    throw new HearsayError('BAD_ARGUMENT', message)
  }
  return fromBinary(prefixOf(Number(text)))
}

/** A listed key in the JSON of the HTTP API. */
function jsonOf(listed: ListedKey): string {
  const { key, value, ...rest } = listed
  const fields = [bytesField('key', key), JSON.stringify(rest).slice(1, -1)]
  if (value !== undefined) fields.push(bytesField('value', value))
  return `{${fields.join(',')}}`
}

function textOf(listed: ListedKey, form: Form): string {
  const key = formatKey(listed.key, form)
  const value = listed.value === undefined ? '' : `\t${shown(listed, listed.value, form)}`
  if (!process.stdout.isTTY || listed.siblingCount === 1) return key + value
  const mark = `(${listed.siblingCount} concurrent values)`
  return `${key}${value}  ${styleFor(process.stdout)('yellow', mark)}`
}

function shown({ kind = 'register', size }: ListedKey, value: Uint8Array, form: Form): string {
  return size === undefined ? shorten(value, form) : valueText({ kind, size, value }, form)
}

function shorten(value: Uint8Array, form: Form): string {
  if (!process.stdout.isTTY || value.length <= SHOWN_BYTES_MAX) return formatValue(value, form)
  let end = SHOWN_BYTES_MAX
  // Not inside a character of UTF-8: half of one would make the rest look like binary.
  while (end > SHOWN_BYTES_MAX - 4 && ((value[end] ?? 0) & 0xc0) === 0x80) end--
  return `${formatValue(value.subarray(0, end), form)}… (${bytesInWords(value.length)})`
}
