import { Command, Option } from 'commander'

import type { Status } from '../../api/daemon.ts'
import type { ControlClient } from '../../control/client/client.ts'
import { HearsayError } from '../../errors.ts'
import { formatKey, parseKey } from '../options/bytes.ts'
import { parseCount, withClient, withExamples } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import type { ReadOptions } from '../import/file-key.ts'
import { Import } from '../import/import-run.ts'
import type { ServerFlags } from '../import/redis/server-address.ts'
import { checkSizes } from '../import/sizes.ts'
import type { Source } from '../import/source.ts'
import { whenInterrupted } from '../interrupt.ts'
import { LineWriter, printJson, say } from '../output/output.ts'
import { Progress } from '../output/progress.ts'
import { count } from '../../text/quantities.ts'

interface Options extends GlobalOptions, ServerFlags, Omit<ReadOptions, 'prefix' | 'onChecked'> {
  dryRun?: boolean
  fromLine?: string
  prefix?: string
}

export function importCommand(): Command {
  const command = new Command('import')
    .description(
      'write the keys of an export, JSON, YAML, .env or CSV, or of Redis, Consul or etcd',
    )
    .argument('<file>', 'a file, a directory or a URL, as below; "-" reads standard input')
    .option('--dry-run', 'print the keys of the file, but write nothing')
    .option('--prefix <prefix>', 'add this prefix to each key')
    .option('--from-line <n>', 'start at this line, to resume an import')
    .addOption(
      new Option('--format <format>', 'if it is not recognised').choices([
        'json',
        'yaml',
        'csv',
        'env',
      ]),
    )
    .option('--encoding <name>', 'of text that is not UTF-8, such as windows-1252')
    .option('--key <column>', 'CSV: each row becomes a hash under this column')
    .option('--literal', '.env: take ${VAR} and the like literally')
    .option('--empty-values', 'etcd: take an export in which all values are empty')
    .option('--user <name>', 'Redis server: the ACL user')
    .option('--password-file <file>', 'Redis server: the password; or set REDISCLI_AUTH')
    .option('--tls-ca <file>', 'rediss://: the certificate of the CA')
    .option('--tls-cert <file>', 'rediss://: the client certificate')
    .option('--tls-key <file>', 'rediss://: its private key')
    .action(async (file: string, _options: unknown, self: Command) =>
      runImport(file, self.optsWithGlobals<Options>()),
    )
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
  Consul                    consul kv export
  etcd                      etcdctl get --prefix "" --write-out=json
  Redis, Valkey             a server (redis://, rediss://, a unix socket),
                            dump.rdb, the append-only directory or file, or
                            commands as people type them: SET greeting hello
  .env                      NAME=value
  CSV                       the columns key and value; or any, with --key
The file may be compressed with gzip. The output names the format that was
recognised, and counts what was left out. --dry-run needs no daemon.

Imported keys replace existing ones. Other keys stay, and expired values are
skipped. An error ends the import with exit code 1, and says what was written.`,
    )
  return withExamples(command, [
    'hearsay import backup.ndjson.gz',
    'hearsay import appendonlydir',
    'hearsay import redis://cache.internal:6379 --password-file redis.password',
    'hearsay import settings.yaml --prefix shop/',
    'hearsay import products.csv --key sku --prefix products/',
    'consul kv export | hearsay import - --dry-run',
    `echo '{"key": "greeting", "value": "hello"}' | hearsay import -`,
    'hearsay --socket A export | hearsay --socket B import -',
  ])
}

async function runImport(file: string, options: Options): Promise<void> {
  const { fromLine, prefix, ...flags } = options
  checkFlags(options)
  // Loaded only here, because its parsers would slow down the start of every command.
  const { Source } = await import('../import/source.ts')
  const source = new Source(file, {
    ...flags,
    fromLine: fromLine === undefined ? 1 : parseCount(fromLine, '--from-line'),
    ...(prefix === undefined ? {} : { prefix: parseKey(prefix, 'text', '--prefix') }),
  })
  let keys: number
  try {
    keys =
      options.dryRun === true
        ? await show(source, options.json !== true)
        : await withClient(options, (client) => importTo(client, source))
  } finally {
    source.close()
  }
  const { lines, form, expired, leftOut } = source
  if (expired > 0) leftOut.add('expired value', '', expired)
  const all = Array.from(leftOut.counts, ({ one, why, count: n }) => count(n, one) + why)
  if (all.length > 0) say(`left out: ${all.join('; ')}`)
  if (lines === 0 && all.length === 0) say(`warning: ${source.name} has no keys`)
  if (options.json === true) return printJson({ keys, lines, form, expired })
  const done = options.dryRun === true ? 'would import' : 'imported'
  say(`${done} ${count(keys, 'key')}, read as ${form}`)
}

function checkFlags({ key, format = 'csv', encoding = 'utf-8' }: Options): void {
  if (key !== undefined && (key === '' || format !== 'csv')) {
    throw new HearsayError('BAD_ARGUMENT', '--key: expected the name of a column of a CSV file')
  }
  try {
    new TextDecoder(encoding).decode()
  } catch (cause) {
    const message = `--encoding: ${encoding} is unknown; try windows-1252 or another name of the WHATWG standard`
    throw new HearsayError('BAD_ARGUMENT', message, { cause })
  }
}

async function open(source: Source, isFormat1 = false): Promise<void> {
  let progress: Progress | undefined
  try {
    await source.open(
      (keys) => (progress ??= new Progress('checking', undefined)).at(keys, keys),
      isFormat1,
    )
  } finally {
    progress?.stop()
  }
}

async function importTo(client: ControlClient, source: Source): Promise<number> {
  await client.ready()
  let run: Import | undefined
  let progress: Progress | undefined
  const forget = whenInterrupted(() => say(`interrupted; ${run?.soFar ?? 'nothing was imported'}`))
  try {
    // Releases before 0.3.0 do not say their format.
    const { format } = (await client.status()) as Partial<Status>
    await open(source, format?.active !== 2)
    run = new Import(client, source.name, { lines: source.hasLines })
    progress = new Progress('importing', source.progress.total)
    return await run.run(source.keys(), (keys) => progress?.at(source.progress.done, keys))
  } finally {
    progress?.stop()
    forget()
  }
}

/** Counts the keys, and prints them if the user asked for it. */
async function show(source: Source, print: boolean): Promise<number> {
  await open(source)
  const lines = new LineWriter()
  let found = 0
  try {
    for await (const { line, key } of source.keys()) {
      checkSizes({ line, key })
      if (key.continued === true) continue
      found++
      if (print) await lines.write(formatKey(key.key, 'text'))
    }
  } catch (error) {
    throw source.explained(error, `before it: ${count(found, 'key')}`)
  } finally {
    await lines.flush()
  }
  return found
}
