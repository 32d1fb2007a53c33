import { Command } from 'commander'

import { isCollection } from '../../api/data-types.ts'
import type { Completeness, EntryView, SiblingView } from '../../api/daemon.ts'
import { formatEntryJsonChunks } from '../../control/format/entry-json.ts'
import { HearsayError } from '../../errors.ts'
import type { PeerId } from '../../api/membership.ts'
import type { ControlClient } from '../../control/client/client.ts'
import {
  formatKey,
  encodingOf,
  parseKey,
  PIPED_VALUES,
  withEncodingOptions,
} from '../../terminal/bytes.ts'
import type { Encoding, EncodingOptions } from '../../terminal/bytes.ts'
import { withExamples, withOptions } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { ALLOW_INCOMPLETE, withSyncedClient } from '../first-sync.ts'
import { print, printLine, printToStderr, warnIfNotFullySynced } from '../../terminal/output.ts'
import { fetchPeerNameLookup } from '../options/peer-argument.ts'
import { shellQuote } from '../output/shell-words.ts'
import { printElementsWithSiblings, printCollectionResponse } from '../output/print-collection.ts'
import { printValue, formatValueOrSummary } from '../output/printed-value.ts'
import { blameFlagForBadToken } from '../options/tokens.ts'
import { describeAwaitedCondition, parseReadOptions } from '../options/waiting.ts'
import { formatTimeSpan } from '../../text/quantities.ts'

type NameOf = (peer: PeerId) => string

interface Options extends GlobalOptions, EncodingOptions {
  all?: boolean
  after?: string
  maxStaleness?: string
  timeout?: string
}

export function getCommand(): Command {
  const command = new Command('get')
    .description('read a value; exit code 3 when the key is not there')
    .argument('<key>')
    .option(
      '--all',
      'every concurrent value with its id (dot), time and writer, and the version token',
    )
    .option('--after <token>', 'wait for the write that gave this token, on this or another daemon')
    .option(
      '--max-staleness <duration>',
      'answer only if the data is at most this old; 0: it has everything that its known peers have',
    )
    .option(
      '--timeout <duration>',
      'how long to wait for other daemons (10s); exit code 5 after that',
    )
    .option(...ALLOW_INCOMPLETE)
    .action(withOptions(get))
    .addHelpText(
      'after',
      `
A string is printed as its exact bytes. With --all, and for a collection, each
value is on one line. A terminal shows the name of a writer, a pipe its peer id.
${PIPED_VALUES}`,
    )
  return withExamples(withEncodingOptions(command), [
    'hearsay get greeting',
    'hearsay get config/app > app.json       # the exact bytes',
    'hearsay get greeting --all              # concurrent values, and the token to merge them',
    'hearsay get greeting --json | jq .siblings[0].value',
    'hearsay get users/anna                  # all parts of a collection',
    'hearsay get --hex 00ff',
    'hearsay get greeting --after "$TOKEN"     # of "put --json" on another machine',
    'hearsay get greeting --max-staleness 2s',
  ])
}

async function get(text: string, options: Options): Promise<void> {
  const form = encodingOf(options)
  const key = parseKey(text, form, 'KEY')
  if (options.all === true || options.json === true) await getAll(key, form, options)
  else await printLatestValue(key, form, options)
}

async function printLatestValue(key: Uint8Array, form: Encoding, options: Options): Promise<void> {
  const found = await withSyncedClient(
    options,
    (client) => blameFlagForBadToken('--after', client.get(key, parseReadOptions(options))),
    describeAwaitedCondition(options),
  )
  if (!found.found)
    throw new HearsayError('NOT_FOUND', found.message + suggestListIfPrefix(formatKey(key, form)))
  warnIfNotFullySynced(found.completeness)
  if (found.siblingCount > 1) {
    printToStderr(`${found.siblingCount} concurrent values; this is the latest; --all shows all`)
  }
  if (isCollection(found.kind)) await printCollectionResponse(found.value, found.kind, form)
  else await printValue(found.value, form)
}

/** A hint for a key that looks like a prefix, because in other stores "get" reads all keys with a prefix. */
function suggestListIfPrefix(missingKey: string): string {
  const prefix = missingKey.replace(/\*$/, '')
  return /[/:.]$/.test(prefix) || prefix !== missingKey
    ? `; "hearsay list ${shellQuote(prefix)}" prints the keys with this prefix`
    : ''
}

async function getAll(key: Uint8Array, form: Encoding, options: Options): Promise<void> {
  const humanReadable = process.stdout.isTTY && options.json !== true
  const print = async (client: ControlClient): Promise<void> => {
    const found = await blameFlagForBadToken(
      '--after',
      client.getAll(key, parseReadOptions(options)),
    )
    const { entry, completeness, message } = found
    if (options.json === true) await printEntryJson(key, entry, completeness)
    if (entry === undefined) {
      throw new HearsayError('NOT_FOUND', message ?? 'the key is not there')
    }
    warnIfNotFullySynced(completeness)
    if (options.json === true) return
    const nameOf = humanReadable ? await fetchWriterNameLookup(client) : (peer: PeerId) => peer
    await printEntry(entry, form, nameOf)
    await printElementsWithSiblings(client, entry, form)
    await printLine(`token    ${entry.token}`)
  }
  await withSyncedClient(options, print, describeAwaitedCondition(options))
}

/** A writer may be a leaf, which only the roster names. There may be no roster, or this client may not read it. */
async function fetchWriterNameLookup(client: ControlClient): Promise<NameOf> {
  const [nameOf, roster] = await Promise.all([
    fetchPeerNameLookup(client),
    client.roster().catch(() => undefined),
  ])
  return (peer) => roster?.leaves?.find((leaf) => leaf.peer === peer)?.name ?? nameOf(peer)
}

/** The entry as export and watch write it, and its completeness. It has no siblings if the key is not there. */
async function printEntryJson(
  key: Uint8Array,
  entry: EntryView | undefined,
  completeness: Completeness,
): Promise<void> {
  let last = ''
  for (const piece of formatEntryJsonChunks(entry ?? { key, siblings: [] }, entry?.token)) {
    await print(last)
    last = piece
  }
  await printLine(`${last.slice(0, -1)},"completeness":${JSON.stringify(completeness)}}`)
}

async function printEntry(entry: EntryView, form: Encoding, nameOf: NameOf): Promise<void> {
  // Loaded only here, because it would slow down the start of every command for keys.
  const { formatTable } = await import('../../terminal/table.ts')
  const now = Date.now()
  for (const sibling of entry.siblings) {
    await printLine(formatTable(siblingRows(sibling, form, now, nameOf)).join('\n'))
    await printLine('')
  }
}

function siblingRows(
  sibling: SiblingView,
  form: Encoding,
  now: number,
  nameOf: NameOf,
): string[][] {
  const { dot, time, expiresAt } = sibling
  const fixed = sibling.fixed === true ? ', fixed' : ''
  const expiry =
    expiresAt === undefined ? [] : [['expires', formatTimeWithAge(expiresAt, now) + fixed]]
  return [
    ['value  ', formatValueOrSummary(sibling, form)],
    ['written', `${formatTimeWithAge(time.ms, now)} by ${nameOf(sibling.writer)}`],
    ['dot', `${dot.actor}:${dot.counter}`],
    ...expiry,
  ]
}

function formatTimeWithAge(ms: number, now: number): string {
  const passed = now - ms
  const relative = passed >= 0 ? `${formatTimeSpan(passed)} ago` : `in ${formatTimeSpan(-passed)}`
  return `${formatTimestamp(ms)} (${relative})`
}

/** The clock of a writer may have been so wrong that no calendar has the time. */
function formatTimestamp(ms: number): string {
  const date = new Date(ms)
  return Number.isNaN(date.getTime()) ? `${ms} ms` : date.toISOString()
}
