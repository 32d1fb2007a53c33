import { Command, Option } from 'commander'

import type { Part } from '../../api/data-types.ts'
import { EXPIRY_MS_MAX } from '../../api/limits.ts'
import type { ControlClient } from '../../control/client/client.ts'
import { CLOCK_NOT_SET, HearsayError } from '../../errors.ts'
import { formatKey, formatValue, parseKey } from '../../terminal/bytes.ts'
import { withClient, withExamples, withOptions } from '../command.ts'
import { parseDurationFlag } from '../../terminal/durations.ts'
import { parseCount } from '../options/numbers.ts'
import type { GlobalOptions } from '../command.ts'
import { FORMATS } from '../../import/file-key.ts'
import type { FileKey, ReadOptions } from '../../import/file-key.ts'
import { ImportRun } from '../../import/import-run.ts'
import type { ServerFlags } from '../../import/redis/server-address.ts'
import { checkSizes } from '../../import/sizes.ts'
import type { ImportSource } from '../../import/source.ts'
import { onInterrupt } from '../interrupt.ts'
import { LineWriter, printJson, printToStderr, warnIfClockSuspect } from '../../terminal/output.ts'
import { Progress } from '../output/progress.ts'
import { createInitialSyncWaiter, withInitialSyncOptions } from '../options/whole-map.ts'
import type { WholeMapOptions } from '../options/whole-map.ts'
import { EARLIEST_DATE } from '../../version.ts'
import { formatCount } from '../../text/quantities.ts'

interface Options
  extends
    GlobalOptions,
    ServerFlags,
    WholeMapOptions,
    Omit<ReadOptions, 'prefix' | 'document' | 'onChecked' | 'onWarning'> {
  dryRun?: boolean
  allowIncomplete?: boolean
  values?: boolean
  document?: string
  fromLine?: string
  prefix?: string
  ttl?: string
}

const TTL = { like: '90s or 24h', least: 1, most: EXPIRY_MS_MAX }

export function importCommand(): Command {
  const command = new Command('import')
    .description('write the keys of an export, JSON, YAML, .env or CSV, or of another database')
    .argument('<file>', 'a file, a directory or a URL, as below; "-" reads standard input')
    .option('--dry-run', 'print the keys of the file, but write nothing')
    .option('--values', 'with --dry-run: print the values, too')
    .option('--allow-incomplete', 'leave out live data that cannot be imported')
    .option('--prefix <prefix>', 'add this prefix to each key')
    .option('--ttl <duration>', 'the TTL of keys that have none in the file: 90s, 24h, 7d')
    .option('--from-line <n>', 'write from this line on, to resume an import')
    .addOption(new Option('--format <format>', 'instead of recognising it').choices(FORMATS))
    .option('--encoding <name>', 'of text that is not UTF-8, such as windows-1252')
    .option(
      '--key <column>',
      'CSV, JSON: each row becomes a hash under this column, or under several: A,B',
    )
    .option('--as-json', 'with --key: store each JSON object as it is, not as a hash')
    .addOption(
      new Option('--as-record', 'with --key: a hash with the JSON of each member').conflicts(
        'asJson',
      ),
    )
    .option('--ttl-attribute <name>', 'DynamoDB: the attribute that is the TTL of the table')
    .option('--document <n>', 'YAML: which of several documents, from 1')
    .option('--unescape', 'CSV: expand the escapes of cqlsh, such as \\\\ and \\n')
    .option('--literal', '.env: take ${VAR} and the like literally')
    .option('--empty-values', 'etcd: take an export in which all values are empty')
    .option('--user <name>', 'Redis server: the ACL user')
    .option('--password-file <file>', 'Redis server: the password; or set REDISCLI_AUTH')
    .option('--tls-ca <file>', 'rediss://: the certificate of the CA')
    .option('--tls-cert <file>', 'rediss://: the client certificate')
    .option('--tls-key <file>', 'rediss://: its private key')
    .action(withOptions(runImport))
    .addHelpText(
      'after',
      `
Reads what "export" writes, with all concurrent values, and:
  {"key": K, "value": V}    one a line or in a list; "keyBase64" and
                            "valueBase64" are for bytes that are not text,
                            "expiresAt" (milliseconds since 1970) is the time
                            when the value expires
  JSON or YAML settings     nested names become paths, such as db/host; an
                            array stays JSON text
  [{"name": K, "value": V}] a list, as Kubernetes and AWS have it
  Consul                    consul kv export; a file without "flags" needs
                            --format consul
  etcd                      etcdctl get --prefix "" --write-out=json
  Redis, Valkey             a server (redis://, rediss://, a unix socket),
                            dump.rdb, the append-only directory or file, or
                            commands as people type them: SET greeting hello
  .env                      NAME=value
  Java properties           a file called *.properties, or --format properties
  CSV                       the columns key and value; or any, with --key
  JSON objects              with --key, in a list or one a line, as mongoexport
                            writes them; the key may be nested: '_id.$oid'
  DynamoDB                  an export or a scan, with --format dynamodb, and
                            --key with the partition key and any sort key
The file may be compressed with gzip. The output names the format that was
recognised, and counts what was left out. --dry-run needs no daemon.

Imported keys replace existing ones, each as a whole and with its TTL. Other
keys stay, and expired values are skipped. An error ends the import with exit
code 1, and says what was written. Live data that hearsay cannot hold, such as
a Redis stream, is an error, unless you give --allow-incomplete.
A counter or a collection waits for a daemon that is syncing, because it would
merge with the one that arrives later; after --timeout the exit code is 5.`,
    )
  return withExamples(withInitialSyncOptions(command), [
    'hearsay import backup.ndjson.gz',
    'hearsay import appendonlydir',
    'hearsay import redis://cache.internal:6379 --password-file redis.password',
    'hearsay import settings.yaml --prefix shop/',
    'hearsay import products.csv --key sku --prefix products/',
    `hearsay import mongoexport.json --key '_id.$oid' --as-json --ttl 7d`,
    'hearsay import users.ndjson --key id --as-record --prefix users/',
    'hearsay import scan.json --format dynamodb --key customer,order --as-json',
    'consul kv export | hearsay import - --dry-run --values',
    `echo '{"key": "greeting", "value": "hello"}' | hearsay import -`,
    'hearsay --data a export | hearsay --data b import -',
  ])
}

async function runImport(file: string, options: Options): Promise<void> {
  const { fromLine, prefix, document, ttl, ...flags } = options
  checkFlags(options)
  const waitForInitialSync = createInitialSyncWaiter(options)
  // Loaded only here, because its parsers would slow down the start of every command.
  const { ImportSource } = await import('../../import/source.ts')
  const source = new ImportSource(file, {
    ...flags,
    // A dry run prints all keys before it fails.
    allowIncomplete: options.allowIncomplete === true || options.dryRun === true,
    onWarning: warn,
    fromLine: fromLine === undefined ? 1 : parseCount(fromLine, '--from-line'),
    ...(document === undefined ? {} : { document: parseCount(document, '--document') }),
    ...(ttl === undefined ? {} : { ttlMs: parseDurationFlag('--ttl', ttl, TTL) }),
    ...(prefix === undefined ? {} : { prefix: parseKey(prefix, 'text', '--prefix') }),
  })
  let keys: number
  try {
    keys =
      options.dryRun === true
        ? await previewKeys(source, options)
        : await withClient(options, (client) =>
            importIntoDaemon(client, source, ttl !== undefined, () => waitForInitialSync(client)),
          )
  } finally {
    source.close()
  }
  const { lines, formatName: form, expired, skipReport: leftOut } = source
  if (expired > 0) leftOut.add('expired value', '', expired)
  const all = leftOut.format()
  if (all.length > 0) printToStderr(`left out: ${all}`)
  if (lines === 0 && all.length === 0) printToStderr(`warning: ${source.name} has no keys`)
  if (options.json === true) return printJson({ keys, lines, form, expired })
  const done = options.dryRun === true ? 'would import' : 'imported'
  printToStderr(`${done} ${formatCount(keys, 'key')}, read as ${form}`)
}

function warn(text: string): void {
  printToStderr(`warning: ${text}`)
}

function checkFlags(options: Options): void {
  const { key, document, format, encoding = 'utf-8' } = options
  const refuse = (message: string) => new HearsayError('BAD_ARGUMENT', message)
  if (key === '' || (key !== undefined && !['csv', 'json', 'dynamodb'].includes(format ?? 'csv'))) {
    throw refuse('--key: expected the name of a column of CSV, or of a field of JSON objects')
  }
  if (format === 'dynamodb' && key === undefined) {
    throw refuse(
      '--format dynamodb needs --key with the partition key, and the sort key if there is one: --key A,B',
    )
  }
  if (options.ttlAttribute !== undefined && format !== 'dynamodb') {
    throw refuse('--ttl-attribute needs --format dynamodb')
  }
  const ofObjects = options.asJson ? '--as-json' : options.asRecord ? '--as-record' : undefined
  if (options.unescape === true && ((format ?? 'csv') !== 'csv' || ofObjects !== undefined)) {
    throw refuse('--unescape is only for CSV')
  }
  if (ofObjects !== undefined) {
    if (key === undefined || format === 'csv') {
      throw refuse(`${ofObjects} is for JSON objects, and needs --key with the path of their keys`)
    }
    if (key.endsWith('.')) {
      throw refuse(`--key: ${key} ends with a dot; put a path with $ in single quotes: '_id.$oid'`)
    }
  }
  if (document !== undefined && (key !== undefined || (format ?? 'yaml') !== 'yaml')) {
    throw refuse('--document is only for YAML')
  }
  if (options.values === true && (options.dryRun !== true || options.json === true)) {
    throw refuse('--values needs --dry-run, without --json')
  }
  try {
    new TextDecoder(encoding).decode()
  } catch (cause) {
    const message = `--encoding: ${encoding} is unknown; try windows-1252 or another name of the WHATWG standard`
    throw new HearsayError('BAD_ARGUMENT', message, { cause })
  }
}

async function openSource(source: ImportSource): Promise<void> {
  let progress: Progress | undefined
  try {
    await source.open((keys) =>
      (progress ??= new Progress('checking', undefined)).update(keys, keys),
    )
  } finally {
    progress?.stop()
  }
}

async function importIntoDaemon(
  client: ControlClient,
  source: ImportSource,
  hasTtl: boolean,
  waitForInitialSync: () => Promise<void>,
): Promise<number> {
  await client.ready()
  let run: ImportRun | undefined
  let progress: Progress | undefined
  const removeHandler = onInterrupt(() =>
    printToStderr(`interrupted; ${run?.progressMessage ?? 'nothing was imported'}`),
  )
  try {
    await openSource(source)
    if (hasTtl) {
      source.clockBehindMs = (await client.status()).clock.behindMs ?? 0
      if (Date.now() + source.clockBehindMs < EARLIEST_DATE)
        throw new HearsayError('CLOCK_NOT_SET', CLOCK_NOT_SET)
    }
    run = new ImportRun(client, source.name, {
      lines: source.isLineOriented,
      existing: 'replace',
      onWarning: warn,
      onClockDoubt: warnIfClockSuspect,
    })
    progress = new Progress('importing', source.progress.total)
    const written = await run.run(delayNonStringKeys(source.keys(), waitForInitialSync), (keys) =>
      progress?.update(source.progress.done, keys),
    )
    source.expired += run.skipped.expired
    return written
  } finally {
    progress?.stop()
    removeHandler()
  }
}

/** Calls `wait` before the first counter or collection. A string need not wait: it wins over an older value that arrives later. */
async function* delayNonStringKeys(
  keys: AsyncIterable<FileKey>,
  waitForInitialSync: () => Promise<void>,
): AsyncGenerator<FileKey> {
  let hasWaited = false
  for await (const one of keys) {
    if (!hasWaited && one.key.kind !== undefined) {
      await waitForInitialSync()
      hasWaited = true
    }
    yield one
  }
}

/** Counts the keys, and prints them unless the user asked for JSON. */
async function previewKeys(
  source: ImportSource,
  { json = false, values = false, allowIncomplete = false }: Options,
): Promise<number> {
  await openSource(source)
  const lines = new LineWriter()
  let found = 0
  try {
    for await (const { line, key } of source.keys()) {
      checkSizes({ line, key })
      if (values) for (const one of formatValueLines(key)) await lines.write(one)
      if (key.continued === true) continue
      found++
      if (!json && !values) await lines.write(formatKey(key.key, 'text'))
    }
  } catch (error) {
    throw source.addLocationToError(error, `before it: ${formatCount(found, 'key')}`)
  } finally {
    await lines.flush()
  }
  if (!allowIncomplete) source.throwIfIncomplete()
  return found
}

/** One for each value, field, member or element, with the key before it. */
function formatValueLines({ key, siblings, parts }: FileKey['key']): string[] {
  const all: Part[] = parts ?? siblings
  return all.map(({ field, member, value, score }) => {
    const bytes = [field, member, value].filter((one) => one !== undefined)
    const shown = bytes.map((one) => formatValue(one, 'text'))
    return [formatKey(key, 'text'), ...shown, ...(score === undefined ? [] : [score])].join('\t')
  })
}
