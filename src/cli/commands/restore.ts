import { existsSync } from 'node:fs'
import path from 'node:path'
import { Command, Option } from 'commander'

import { HearsayError } from '../../errors.ts'
import { formOf, parseKey, withFormOptions } from '../options/bytes.ts'
import type { FormOptions } from '../options/bytes.ts'
import { daemonAddress, withClient, withExamples } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { printJson, printLine, say, warnIfIncomplete } from '../output/output.ts'
import { count } from '../../text/quantities.ts'
import { withWholeMapOptions } from '../options/whole-map.ts'
import type { WholeMapOptions } from '../options/whole-map.ts'
import type { Forecast } from '../restore/forecast.ts'

interface Options extends GlobalOptions, FormOptions, WholeMapOptions {
  withIdentity?: boolean
  dryRun?: boolean
  revive?: string | true
  overwrite?: boolean
}

export function restoreCommand(): Command {
  const command = new Command('restore')
    .description('restore a backup: into a data directory, or as new values for the fleet')
    .argument('<dir>', 'what "backup" wrote')
    .option('--data <dir>', 'data directory to restore into; no daemon may run on it')
    .option('--with-identity', 'also restore the private key, if the data directory has none')
    .addOption(
      new Option('--dry-run', 'change nothing; show what the fleet has deleted since the backup'),
    )
    .addOption(
      new Option(
        '--revive [prefix]',
        'write deleted values again, all of them or those under a prefix',
      ).conflicts(['withIdentity', 'dryRun']),
    )
    .option('--overwrite', 'with --revive: also replace keys that exist')
    .action(async (dir: string, _options: unknown, self: Command) =>
      restore(dir, self.optsWithGlobals<Options>()),
    )
    .addHelpText(
      'after',
      `
REJOIN, the default: after a disk was lost. The backup becomes the store of the
data directory (--data or HEARSAY_DATA). An existing store is kept as
store.replaced. Stop the daemon first, and start it afterwards. It gets from its
peers what was written since the backup, and deletes what the fleet has deleted
since. --dry-run lists those keys. If the fleet has deleted very many keys, a
second peer must confirm it ("hearsay removals"). If all disks were lost,
restore every backup, each into its own data directory: the daemons merge them.
A backup does not have the network key. If the key file is lost, too, start a
new fleet and use --revive.

REVIVE: after values were deleted by mistake. They are written again as new
values, for the whole fleet, with their expiry and concurrent values. Keys that
exist are skipped, unless you add --overwrite. Expired values are skipped.
Of a key with several types, only the one that "get" shows is written.
--revive needs a running daemon, which --data can name. It waits for a daemon
that is syncing, and refuses one that is cut off and older than the backup: a
key that is missing there may not be deleted. The exit code is then 5.

A damaged backup is refused. The backup is not changed, and may be on a
read-only disk.`,
    )
  return withExamples(withFormOptions(withWholeMapOptions(command)), [
    'hearsay restore /backup/2026-01-02 --dry-run',
    'hearsay restore /backup/2026-01-02 --data /var/lib/hearsay',
    'hearsay restore /backup/2026-01-02 --revive users/',
  ])
}

async function restore(dir: string, options: Options): Promise<void> {
  const flag = (['overwrite', 'timeout', 'force'] as const).find((name) => name in options)
  if (flag !== undefined && options.revive === undefined) {
    throw new HearsayError('BAD_ARGUMENT', `--${flag} goes with --revive`)
  }
  // Loaded only here and below: no other command opens a store.
  if (options.revive !== undefined) {
    const { revive } = await import('../restore/revive.ts')
    const text = options.revive === true ? '' : options.revive
    const prefix = parseKey(text, formOf(options), '--revive')
    const overwrite = options.overwrite === true
    const done = await withClient(options, (client) =>
      revive(client, dir, { ...options, prefix, overwrite }),
    )
    if (options.json === true) return printJson(done)
    return say(
      `${count(done.keys, 'key')} written again; ${count(done.present, 'key')} skipped because ${done.present === 1 ? 'it exists' : 'they exist'}; ` +
        `${count(done.expired, 'expired value')} skipped`,
    )
  }
  if (options.dryRun === true) {
    const { forecast } = await import('../restore/forecast.ts')
    const found = await withClient(dryRunDaemon(options), async (client) => {
      warnIfIncomplete((await client.ready()).completeness)
      return forecast(client, dir)
    })
    return options.json === true ? printJson(found) : printLine(forecastText(found))
  }
  if (options.url !== undefined) {
    const message = 'a restore writes the data directory: run it on that machine, without --url'
    throw new HearsayError('NEEDS_SOCKET', message)
  }
  const data = dataDirectory(options)
  const { rejoin } = await import('../restore/rejoin.ts')
  const manifest = await rejoin(dir, data, options.withIdentity === true)
  if (options.json === true) return printJson({ data, manifest })
  const { clusterOf } = await import('../../daemon/engine/cluster.ts')
  const isLocal = manifest.cluster === Buffer.from(clusterOf(undefined).id).toString('hex')
  const key = isLocal ? '' : ' with the key file of its fleet (--network-key), which no backup has'
  return say(
    `${data} now has the backup of ${new Date(manifest.at).toISOString()}, ${count(manifest.items, 'value')}. Start hearsayd${key}: its peers ` +
      'send what was written since, and it deletes what they have deleted since',
  )
}

/** A dry run asks a running daemon. `--data` may name the directory to restore into, on which none runs. */
function dryRunDaemon(options: Options): GlobalOptions {
  const { data: _data, ...withoutData } = options
  if (!options.data) return withoutData
  const address = daemonAddress(options)
  return 'url' in address || existsSync(address.socketPath) ? options : withoutData
}

/** The directory to restore into. It has no default: a forgotten flag must not replace the store of the usual one. */
function dataDirectory({ data }: Options): string {
  const named = data ?? process.env['HEARSAY_DATA']
  if (named !== undefined && named !== '') return path.resolve(named)
  throw new HearsayError(
    'BAD_ARGUMENT',
    'name the data directory to restore into with --data DIR (status shows it as "data"), or give --dry-run or --revive',
  )
}

/** How many keys are listed. */
const KEYS_SHOWN = 20

function forecastText(found: Forecast): string {
  const { items, held, replaced, deleted, unknown, newer } = found
  const more = deleted.length - KEYS_SHOWN
  // `deleted` names a collection once, however many of its entries are gone.
  const gone = items - held - replaced - unknown
  return [
    `of ${count(items, 'value')} in the backup`,
    `  ${count(held, 'value')} ${held === 1 ? 'is' : 'are'} in the map now`,
    `  ${count(replaced, 'value')} ${replaced === 1 ? 'was' : 'were'} replaced since: the newer value stays`,
    `  ${count(gone, 'value')} ${gone === 1 ? 'was' : 'were'} deleted since: the fleet would delete ${gone === 1 ? 'it' : 'them'} again`,
    `  ${count(unknown, 'value')} ${unknown === 1 ? 'is' : 'are'} new to this daemon: the fleet would get ${unknown === 1 ? 'it' : 'them'}`,
    `and ${count(newer, 'value')} of the map ${newer === 1 ? 'is' : 'are'} not in the backup: ${newer === 1 ? 'it stays' : 'they stay'}`,
    ...(deleted.length === 0
      ? []
      : ['', 'deleted since (--revive writes them again; --overwrite if a part is left):']),
    ...deleted.slice(0, KEYS_SHOWN).map((key) => `  ${key}`),
    ...(more > 0 ? [`  and ${count(more, 'more', 'more')}; --json lists all`] : []),
  ].join('\n')
}
