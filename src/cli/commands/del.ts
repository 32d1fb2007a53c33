import { Command, Option } from 'commander'

import type { ControlClient } from '../../control/client/client.ts'
import { notReadyError } from '../../control/client/http.ts'
import { formatBytesField } from '../../control/format/json.ts'
import type { KeyRange, Written } from '../../api/daemon.ts'
import { HearsayError } from '../../errors.ts'
import {
  describeAwaitedCondition,
  parseConfirmOptions,
  withWaitOptions,
} from '../options/waiting.ts'
import type { WaitOptions } from '../options/waiting.ts'
import { formatKey, encodingOf, parseKey, withEncodingOptions } from '../../terminal/bytes.ts'
import type { EncodingOptions } from '../../terminal/bytes.ts'
import { parseKeyRange, withKeyRangeOptions } from '../options/key-range.ts'
import type { KeyRangeOptions } from '../options/key-range.ts'
import { withClient, withExamples } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { EXIT } from '../../terminal/exit.ts'
import { afterFirstSync } from '../first-sync.ts'
import { confirm } from '../input.ts'
import {
  LineWriter,
  printJson,
  printToStderr,
  printIfTerminal,
  warnIfNotFullySynced,
} from '../../terminal/output.ts'
import { blameFlagForBadToken, parseVersionToken } from '../options/tokens.ts'
import { formatCount } from '../../text/quantities.ts'
import { formatTruncatedList } from '../../text/some-of.ts'

interface Options extends GlobalOptions, EncodingOptions, WaitOptions, KeyRangeOptions {
  dryRun?: boolean
  force?: boolean
  versionToken?: string
}

/** Deletes in flight at once, so that they share a commit. */
const DELETES_IN_FLIGHT = 16

/** Keys of a range that are listed, and then deleted, at a time. */
const PAGE_KEYS = 1000

/** How many keys one message names. */
const SHOWN_MAX = 10

const RANGE_FLAGS = ['prefix', 'from', 'before'] as const

export function delCommand(): Command {
  const command = new Command('del')
    .aliases(['rm', 'delete'])
    .description('delete keys; exit code 3 when there was nothing to delete')
    .argument('[key...]')
    .option('--prefix <prefix>', 'instead: all keys that "list PREFIX" shows')
  withKeyRangeOptions(command)
    .option('--dry-run', 'with a range: print the keys, but delete nothing')
    .option('--force', 'with one bound and no prefix: do not ask; a script needs it')
    .addOption(
      new Option(
        '--version-token <token>',
        'delete only the values that this token names, and keep later ones',
      ).conflicts([...RANGE_FLAGS]),
    )
    .action(async (keys: string[], _options: unknown, self: Command) => {
      const options = self.optsWithGlobals<Options>()
      if (RANGE_FLAGS.some((name) => options[name] !== undefined))
        return runDeleteRange(keys, options)
      if (keys.length === 0) self.error("error: missing required argument 'key'")
      return runDelete(keys, options)
    })
  return withExamples(withWaitOptions(withEncodingOptions(command)), [
    'hearsay del greeting',
    'hearsay del --prefix old/ --dry-run',
    'hearsay del --prefix log/ --before log/2026-01-01',
    'hearsay del --base64 AP8=',
    'hearsay del greeting || test $? -eq 3     # also fine when it was gone already',
  ])
}

async function runDelete(texts: string[], options: Options): Promise<void> {
  if (options.dryRun === true)
    throw new HearsayError('BAD_ARGUMENT', '--dry-run needs --prefix, --from or --before')
  const form = encodingOf(options)
  const keys = texts.map((text) => parseKey(text, form, 'KEY'))
  if (options.versionToken !== undefined && keys.length > 1) {
    throw new HearsayError(
      'BAD_ARGUMENT',
      '--version-token: a token belongs to one key, so name only that key',
    )
  }
  await withClient(
    options,
    (client) => deleteKeysAndReport(client, keys, options),
    describeAwaitedCondition(options),
  )
}

async function runDeleteRange(keys: string[], options: Options): Promise<void> {
  const range = parseKeyRange(options, encodingOf(options))
  for (const name of RANGE_FLAGS) {
    if (range[name] === undefined) continue
    if (keys.length > 0) throw new HearsayError('BAD_ARGUMENT', `give keys or --${name}, not both`)
    // An unset variable of a script must not widen the range.
    if (range[name].length === 0) throw new HearsayError('BAD_ARGUMENT', `--${name} is empty`)
  }
  const task = async (client: ControlClient): Promise<void> => {
    await afterFirstSync(async () => {
      const { completeness } = await client.ready()
      if (completeness.state === 'syncing' && options.dryRun !== true) throw notReadyError()
      warnIfNotFullySynced(completeness)
    })
    if (!(await confirmOpenRangeDelete(client, range, options))) {
      process.exitCode = EXIT.failed
      return printToStderr('nothing was deleted')
    }
    const found = await (options.dryRun === true ? previewRangeDelete : deleteRange)(
      client,
      range,
      options,
    )
    if (found > 0) return
    const what =
      (range.from ?? range.before) === undefined
        ? `has the prefix ${formatKey(range.prefix!, encodingOf(options))}`
        : 'is in this range'
    throw new HearsayError('NOT_FOUND', `nothing to delete: no key ${what}`)
  }
  await withClient(options, task, describeAwaitedCondition(options))
}

/** One bound without a prefix reaches to an end of the map: asks a person, and refuses a script. */
async function confirmOpenRangeDelete(client: ControlClient, range: KeyRange, options: Options) {
  const { prefix, from, before } = range
  const isOpen = prefix === undefined && (from === undefined || before === undefined)
  if (!isOpen || options.dryRun === true || options.force === true) return true
  const asks = process.stdin.isTTY && process.stderr.isTTY && options.json !== true
  const bound = formatKey((from ?? before)!, encodingOf(options))
  const ends =
    from === undefined ? `the start of the map to ${bound}` : `${bound} to the end of the map`
  const reach = `without --prefix, this range reaches from ${ends}`
  if (!asks) throw new HearsayError('BAD_ARGUMENT', `${reach}. To delete it, add --force`)
  const { count: found } = await client.count(range)
  return found === 0 || confirm(`${reach}. Delete ${formatCount(found, 'key')}?`)
}

async function previewRangeDelete(client: ControlClient, range: KeyRange, options: Options) {
  const lines = new LineWriter()
  let found = 0
  for await (const { key } of await client.list(range)) {
    found++
    await lines.write(
      options.json === true
        ? `{${formatBytesField('key', key)}}`
        : formatKey(key, encodingOf(options)),
    )
  }
  await lines.flush()
  if (found > 0 && options.json !== true) printToStderr(`would delete ${formatCount(found, 'key')}`)
  return found
}

/** Deletes page by page. It is not atomic: a key that is written behind the current page stays. */
async function deleteRange(client: ControlClient, range: KeyRange, options: Options) {
  let deleted = 0
  for (let position = {}; ;) {
    const keys: Uint8Array[] = []
    for await (const { key } of await client.list({ ...range, limit: PAGE_KEYS, ...position }))
      keys.push(key)
    if (keys.length === 0) break
    deleted += await deletePage(client, keys, options)
    position = { after: keys.at(-1) }
  }
  if (deleted > 0 && options.json !== true) printToStderr(`deleted ${formatCount(deleted, 'key')}`)
  return deleted
}

/** Returns how many of the keys were still there. `--json` and `--wait` need an answer for each key. */
async function deletePage(client: ControlClient, keys: Uint8Array[], options: Options) {
  if (options.json === true || parseConfirmOptions(options).wait !== undefined)
    return keys.length - (await deleteEach(client, keys, options)).missing.length
  let deleted = 0
  for await (const answer of client.writeBlocks(keys.map((key) => ({ op: 'delete', key })))) {
    if ('error' in answer) throw answer.error
    deleted += answer.changed
  }
  return deleted
}

async function deleteEach(client: ControlClient, keys: Uint8Array[], options: Options) {
  const form = encodingOf(options)
  const missing: string[] = []
  let superseded = 0
  for (let i = 0; i < keys.length; i += DELETES_IN_FLIGHT) {
    const some = keys.slice(i, i + DELETES_IN_FLIGHT)
    const all = await Promise.all(some.map((key) => deleteOne(client, key, options)))
    for (const [j, written] of all.entries()) {
      if (options.json === true) await printJson(written)
      if (written.dot === undefined) missing.push(formatKey(some[j]!, form))
      superseded += written.superseded
    }
  }
  return { missing, superseded }
}

async function deleteKeysAndReport(client: ControlClient, keys: Uint8Array[], options: Options) {
  const form = encodingOf(options)
  const { missing, superseded } = await deleteEach(client, keys, options)
  const deleted = keys.length - missing.length
  if (deleted > 0 && options.json !== true) {
    const what = keys.length === 1 ? formatKey(keys[0]!, form) : formatCount(deleted, 'key')
    const values =
      options.versionToken === undefined ? '' : `${formatCount(superseded, 'value')} of `
    printIfTerminal(`deleted ${values}${what}`)
  }
  if (missing.length === 0) return
  // This delete has not seen a value that arrives later, so that value stays.
  warnIfNotFullySynced((await client.ready()).completeness)
  const message = `nothing to delete: ${formatTruncatedList(missing, { shownMax: SHOWN_MAX })}`
  throw new HearsayError('NOT_FOUND', message)
}

function deleteOne(client: ControlClient, key: Uint8Array, options: Options): Promise<Written> {
  const token = options.versionToken
  const request = {
    ...(token === undefined ? {} : { token: parseVersionToken('--version-token', token) }),
    ...parseConfirmOptions(options),
  }
  const deleted = afterFirstSync(() => client.delete(key, request))
  return blameFlagForBadToken('--version-token', deleted)
}
