import { existsSync } from 'node:fs'
import path from 'node:path'
import { Command, Option } from 'commander'

import { labelOf } from '../../api/data-types.ts'
import { isMergeable } from '../../api/key-restore.ts'
import { DEFAULT_MAP, OWN_MAP } from '../../api/maps.ts'
import { processEnvironment } from '../../config/config.ts'
import { resolveMapName } from '../../config/find-daemon.ts'
import type { ControlClient } from '../../control/client/client.ts'
import { HearsayError } from '../../errors.ts'
import type { BackedUpMap } from '../../store/backup-dir.ts'
import { formatTruncatedList } from '../../text/some-of.ts'
import { clientsByMap } from '../options/all-maps.ts'
import { encodingOf, parseKey, withEncodingOptions } from '../../terminal/bytes.ts'
import type { EncodingOptions } from '../../terminal/bytes.ts'
import { daemonAddress, withClient, withExamples, withOptions } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { printJson, printLine, printToStderr, warnIfNotFullySynced } from '../../terminal/output.ts'
import { appendSystemdHints, isServiceDirectory, UNIT } from '../output/systemd-advice.ts'
import { formatCount } from '../../text/quantities.ts'
import { withInitialSyncOptions } from '../options/whole-map.ts'
import type { WholeMapOptions } from '../options/whole-map.ts'
import type { RestoreDryRunReport } from '../restore/dry-run.ts'
import type { Revived } from '../restore/revive.ts'

interface Options extends GlobalOptions, EncodingOptions, WholeMapOptions {
  withIdentity?: boolean
  takeOver?: boolean
  networkKey?: string
  adminKey?: string
  recoveryKey?: string
  without?: string[]
  dryRun?: boolean
  revive?: string | true
  overwrite?: boolean
  merge?: boolean
  from?: string
}

export function restoreCommand(): Command {
  const command = new Command('restore')
    .description('restore a backup: into a data directory, or as new values for the fleet')
    .argument('<dir>', 'what "backup" wrote')
    .option('--data <dir>', 'data directory to restore into; no daemon may run on it')
    .option('--with-identity', 'also restore the private key, if the data directory has none')
    .addOption(
      new Option(
        '--take-over',
        'also restore the roster and the keys, and replace the member that made the backup',
      ).conflicts('revive'),
    )
    .option('--network-key <file>', 'with --take-over: the key file, if the backup lacks it')
    .option('--admin-key <file>', 'with --take-over: the current admin.key')
    .option('--recovery-key <file>', 'with --take-over: sign a new admin key with this key')
    .option(
      '--without <name>',
      'with --recovery-key: leave out this member or leaf; repeatable',
      (value: string, before: string[] | undefined) => [...(before ?? []), value],
    )
    .addOption(
      new Option(
        '--dry-run',
        'change nothing; show what the fleet has deleted since the backup, or rehearse --take-over',
      ),
    )
    .addOption(
      new Option(
        '--revive [prefix]',
        'write deleted values again, all of them or those under a prefix',
      ).conflicts(['withIdentity', 'dryRun']),
    )
    .addOption(
      new Option(
        '--merge',
        'with --revive: also add the elements that a hash, set or sorted set lacks',
      ).conflicts('overwrite'),
    )
    .option(
      '--overwrite',
      'with --revive: replace keys that exist, which deletes what was written to them since',
    )
    .option('--from <map>', 'with --revive and --map: take the values of this map of the backup')
    .action(withOptions(restore))
    .addHelpText(
      'after',
      `
REJOIN, the default: after a disk was lost. The backup becomes the store of the
data directory (--data or HEARSAY_DATA). An existing store is kept as
store.replaced, the next one as store.replaced.2, until you delete them.
Stop the daemon first, and start it afterwards. It gets from its peers what was
written since the backup, and deletes what the fleet has deleted since.
--dry-run lists those keys. If the fleet has deleted very many keys, a second
peer must confirm it ("hearsay removals"). If all disks were lost, restore every
backup, each into its own data directory: the daemons merge them.
If the network key is lost, too, start a new fleet and use --revive.

TAKE OVER: after every hub was lost. The data directory also gets the roster,
the network key and admin.key of a backup that was made --with-secrets. The new
daemon is listed under the name of the old one, and redeems its tickets. The old
one is removed for good. Start the daemon at the address of the old one.
With any other backup, or if the admin key was changed since, give --network-key
and --admin-key. If the admin key is lost or stolen, give --recovery-key.
With --dry-run it checks the backup and the keys, and says what would happen. It
needs no daemon, connects to nobody, and writes nothing.

AFTER A THEFT: --take-over --recovery-key on the data directory of a stopped
member. It gets the roster of the backup under a new admin key, keeps its data,
and takes from the backup only the maps that it has lost. "fleet review" lists
what was signed since the backup, so that you can accept your own changes.

REVIVE: after values were deleted by mistake. They are written again as new
values, for the whole fleet, with their expiry and concurrent values. Keys that
exist are skipped, and so are expired values. If clients have written since, add
--merge: a hash, set or sorted set gets the elements that it lacks, and keeps
its own. Counters and lists cannot be merged: those that lack content of the
backup are named. --overwrite sets every key of the backup back to its old
value: all that was written to those keys since is deleted.
Of a key with several types, only the one that "get" shows is written.
--revive needs a running daemon, which --data can name. It waits for a daemon
that is syncing, and refuses one that is cut off and older than the backup: a
key that is missing there may not be deleted. The exit code is then 5.

MAPS: each map of the backup goes into the map of its name. --map chooses one.
For --revive it must exist; --from fills it from another, such as a dropped one.
The copy of a map that a leaf could only read is good only for --revive.

A damaged backup is refused. The backup is not changed, and may be on a
read-only disk.`,
    )
  return withExamples(withEncodingOptions(withInitialSyncOptions(command)), [
    'hearsay restore /backup/2026-01-02 --dry-run',
    'hearsay restore /backup/2026-01-02 --data /var/lib/hearsay',
    'hearsay restore /backup/hub --take-over --dry-run',
    'hearsay restore /backup/hub --data /var/lib/hearsay --take-over',
    'hearsay restore /backup/2026-01-02 --revive users/',
    'hearsay restore /backup/2026-01-02 --revive --merge',
  ])
}

async function restore(dir: string, options: Options): Promise<void> {
  const flag = (['overwrite', 'merge', 'from', 'timeout', 'force'] as const).find(
    (name) => name in options,
  )
  if (flag !== undefined && options.revive === undefined) {
    throw new HearsayError('BAD_ARGUMENT', `--${flag} goes with --revive`)
  }
  const key = (['network', 'admin', 'recovery'] as const).find((name) => `${name}Key` in options)
  if (key !== undefined && options.takeOver !== true)
    throw new HearsayError('BAD_ARGUMENT', `--${key}-key goes with --take-over`)
  if (options.adminKey !== undefined && options.recoveryKey !== undefined)
    throw new HearsayError('BAD_ARGUMENT', '--admin-key and --recovery-key exclude each other')
  if (options.without !== undefined && options.recoveryKey === undefined)
    throw new HearsayError('BAD_ARGUMENT', '--without goes with --recovery-key')
  if (options.revive !== undefined) return rewriteKeysFromBackup(dir, options.revive, options)
  if (options.takeOver === true && options.dryRun === true) return rehearseTakeOver(dir, options)
  return options.dryRun === true ? runRestoreDryRun(dir, options) : runOfflineRestore(dir, options)
}

async function rewriteKeysFromBackup(
  dir: string,
  keyPrefix: string | true,
  options: Options,
): Promise<void> {
  // Loaded only here and below: no other command opens a store.
  const { restoreKeysFromBackup } = await import('../restore/revive.ts')
  const prefix = parseKey(keyPrefix === true ? '' : keyPrefix, encodingOf(options), '--revive')
  const existing =
    options.overwrite === true ? 'replace' : options.merge === true ? 'merge' : 'keep'
  const target = resolveMapName(processEnvironment(), options)
  if (options.from !== undefined && target === undefined)
    throw new HearsayError('BAD_ARGUMENT', '--from goes with --map, which names the map to write')
  const isOtherMap = options.from !== undefined && options.from !== target
  return forEachBackedUpMap(
    dir,
    options,
    (client, map) =>
      restoreKeysFromBackup(client, map, { ...options, prefix, existing, isOtherMap }),
    (done, label) => printRevived(done, label, existing === 'merge'),
  )
}

async function runRestoreDryRun(dir: string, options: Options): Promise<void> {
  const { dryRunRestore } = await import('../restore/dry-run.ts')
  return forEachBackedUpMap(
    dir,
    optionsForReachingRunningDaemon(options),
    async (client, map) => {
      warnIfNotFullySynced((await client.ready()).completeness)
      return dryRunRestore(client, map, options.json === true ? undefined : KEYS_SHOWN)
    },
    (found, label) => printLine(label + formatDryRunReport(found)),
  )
}

/** Runs `task` for each chosen map of the backup, with the daemon's map of that name. Throws NO_SUCH_MAP at the end if it lacks some. */
async function forEachBackedUpMap<T extends object>(
  dir: string,
  options: Options,
  task: (client: ControlClient, map: BackedUpMap) => Promise<T>,
  show: (result: T, label: string) => Promise<void> | void,
): Promise<void> {
  const { chooseMaps, mapNameOf } = await import('../restore/manifests.ts')
  const chosen = daemonAddress(options).map
  const maps = await chooseMaps(dir, options.from ?? (await resolveOwnMap(options)))
  const results = new Map<string, T>()
  const lacking: string[] = []
  await withClient(options, async (client) => {
    const clients = await clientsByMap(client, options)
    for (const map of maps) {
      const name = chosen ?? mapNameOf(map.manifest)
      const target = clients.get(name)
      if (target === undefined) lacking.push(name)
      else {
        const result = await task(target, map)
        results.set(name, result)
        if (options.json !== true) await show(result, maps.length > 1 ? `${name}: ` : '')
      }
    }
  })
  if (options.json === true && results.size > 0) {
    const each = Array.from(results, ([map, result]) => ({ map, ...result }))
    const [only] = results.values()
    await printJson(maps.length === 1 ? only : { ...results.get(DEFAULT_MAP), maps: each })
  }
  if (lacking.length === 0) return
  const message = `left out, because this daemon has no such map: ${formatTruncatedList(lacking)}. "hearsay map create" makes one, and "--map NEW --revive --from OLD" writes the values of a dropped map into another`
  throw new HearsayError('NO_SUCH_MAP', message)
}

/** The chosen map under the name that it has in a backup. Only the daemon can resolve `own`. */
async function resolveOwnMap(options: Options): Promise<string | undefined> {
  const { map } = daemonAddress(options)
  if (map !== OWN_MAP) return map
  return withClient(options, async (client) => (await client.status()).map?.name ?? map)
}

function assertNoUrl({ url }: Options): void {
  if (url === undefined) return
  const message = 'a restore writes the data directory: run it on that machine, without --url'
  throw new HearsayError('NEEDS_SOCKET', message)
}

async function rehearseTakeOver(dir: string, options: Options): Promise<void> {
  assertNoUrl(options)
  const data = namedDataDirectory(options)
  const { chooseMaps, toManifestJson, summarizeManifests } = await import('../restore/manifests.ts')
  const { checkBackup } = await import('../restore/rejoin.ts')
  const { prepareTakeOver } = await import('../restore/take-over.ts')
  const chosen = await chooseMaps(dir, resolveMapName(processEnvironment(), options))
  const manifests = chosen.map(({ manifest }) => manifest)
  const takeOver = await prepareTakeOver(dir, manifests, data, options)
  const { maps } = await checkBackup(chosen, data, options.withIdentity === true)
  const isInPlace = (await takeOver.chooseMissingMaps?.(maps)) !== undefined
  await takeOver.rehearse()
  if (takeOver.lackingMaps.length > 0)
    throw new HearsayError('NO_SUCH_MAP', describeLackingMaps(takeOver.lackingMaps))
  const { name, notes } = takeOver
  if (options.json === true) return printJson({ data, manifest: toManifestJson(manifests), notes })
  const { items, asOf, inMaps } = summarizeManifests(manifests)
  const lines = [
    `The backup of ${asOf} is whole, ${formatCount(items, 'value')}${inMaps}, and the keys fit it.`,
    isInPlace
      ? `${name} would keep its data, and get the roster of the backup.`
      : `${data ?? 'The new machine'} would replace ${name}${options.withIdentity === true ? '' : ', and remove the old machine for good'}.`,
    ...notes,
    'Nothing was changed.',
  ]
  for (const line of lines) await printLine(line)
}

async function runOfflineRestore(dir: string, options: Options): Promise<void> {
  assertNoUrl(options)
  const data = dataDirectory(options)
  const { chooseMaps, toManifestJson, summarizeManifests } = await import('../restore/manifests.ts')
  const { restoreDataDirectory } = await import('../restore/rejoin.ts')
  const chosen = await chooseMaps(dir, resolveMapName(processEnvironment(), options))
  const takeOver =
    options.takeOver === true
      ? await (
          await import('../restore/take-over.ts')
        ).prepareTakeOver(
          dir,
          chosen.map(({ manifest }) => manifest),
          data,
          options,
        )
      : undefined
  const maps = await restoreDataDirectory(chosen, data, options.withIdentity === true, takeOver)
  if (takeOver !== undefined && takeOver.lackingMaps.length > 0)
    printToStderr(`warning: ${describeLackingMaps(takeOver.lackingMaps)}`)
  if (options.json === true) for (const note of takeOver?.notes ?? []) printToStderr(note)
  if (options.json === true) return printJson({ data, manifest: toManifestJson(maps) })
  const { deriveClusterIdentity } = await import('../../daemon/engine/cluster.ts')
  const { cluster, role } = maps[0]!
  const isLocal = cluster === Buffer.from(deriveClusterIdentity(undefined).id).toString('hex')
  const needsKey = !isLocal && role === undefined
  const systemd = isServiceDirectory(data)
  const setting = systemd ? 'the setting networkKey' : '--network-key'
  const key = needsKey ? ` with the key file of its fleet (${setting})` : ''
  const start = systemd ? `Run "systemctl start ${UNIT}"` : 'Start hearsayd'
  const { items, asOf, inMaps } = summarizeManifests(maps)
  const restored = `${data} now has the backup of ${asOf}, ${formatCount(items, 'value')}${inMaps}`
  if (takeOver?.chooseMissingMaps !== undefined) {
    const kept = `${data} keeps its data, and has the roster of ${asOf} under a new admin.key. ${start}`
    return printToStderr([kept, ...takeOver.notes].join('\n'))
  }
  if (takeOver !== undefined) {
    const then = `${start} at the address of ${takeOver.name}. The other machines connect by themselves, and bring what they wrote since. A map that they only read stays as in the backup: see "hearsay doctor"`
    return printToStderr([`${restored}, and the roster. ${then}`, ...takeOver.notes].join('\n'))
  }
  printToStderr(
    `${restored}. ${start}${key}: its peers ` +
      'send what was written since, and it deletes what they have deleted since',
  )
  if (maps.every(({ mapName }) => mapName === undefined)) return
  const advice =
    'a named map is served when the roster lists it. If this directory has none, start with --join and a new ticket, or, if all disks were lost, run "hearsay fleet init"'
  printToStderr(appendSystemdHints(advice, { systemd }))
}

function describeLackingMaps(names: readonly string[]): string {
  return `this is not the whole fleet: it lacks ${formatCount(names.length, 'map')} of its roster, ${formatTruncatedList(names)}. With --map or HEARSAY_MAP, "backup" and "restore" take only one map`
}

/** A dry run asks a running daemon. `--data` may name the directory to restore into, on which none runs. */
function optionsForReachingRunningDaemon(options: Options): GlobalOptions {
  const { data: _data, ...withoutData } = options
  if (!options.data) return withoutData
  const address = daemonAddress(options)
  return 'url' in address || existsSync(address.socketPath) ? options : withoutData
}

function namedDataDirectory({ data }: Options): string | undefined {
  const named = data ?? process.env['HEARSAY_DATA']
  return named === undefined || named === '' ? undefined : path.resolve(named)
}

/** The directory to restore into. It has no default: a forgotten flag must not replace the store of the usual one. */
function dataDirectory(options: Options): string {
  const named = namedDataDirectory(options)
  if (named !== undefined) return named
  throw new HearsayError(
    'BAD_ARGUMENT',
    'name the data directory to restore into with --data DIR (status shows it as "data"), or give --dry-run or --revive',
  )
}

/** How many keys are listed. */
const KEYS_SHOWN = 20

function formatKeyLines(keys: readonly string[], unlisted = 0): string[] {
  const more = keys.length + unlisted - KEYS_SHOWN
  return [
    ...keys.slice(0, KEYS_SHOWN).map((key) => `  ${key}`),
    ...(more > 0 ? [`  and ${formatCount(more, 'more', 'more')}; --json lists all`] : []),
  ]
}

function printRevived(done: Revived, label: string, isMerge: boolean): void {
  const { keys, present, expired, incomplete = [] } = done
  printToStderr(
    `${label}${formatCount(keys, 'key')} written again; ${formatCount(present, 'key')} skipped because ${present === 1 ? 'it exists' : 'they exist'}; ` +
      `${formatCount(expired, 'expired value')} skipped`,
  )
  if (incomplete.length === 0) return
  const lines = incomplete.map(
    ({ key, kind, value, size = 0 }) =>
      `${key} (in the backup: ${labelOf(kind)}, ${value ?? formatCount(size, 'element')})`,
  )
  const mayMerge = !isMerge && incomplete.some(({ kind }) => isMergeable(kind))
  printToStderr(
    `warning: ${label}${formatCount(lines.length, 'key')} that clients have created anew ${lines.length === 1 ? 'lacks' : 'lack'} content of the backup:`,
  )
  for (const line of formatKeyLines(lines)) printToStderr(line)
  printToStderr(
    `${mayMerge ? '--merge completes hashes, sets and sorted sets. ' : ''}Add counts and lists by hand, and only once, although a later run may name them again: "hearsay help backup"`,
  )
}

function formatDryRunReport(report: RestoreDryRunReport): string {
  const { items, held, replaced, deleted, unknown, newer } = report
  // `deleted` names a collection once, however many of its entries are gone.
  const gone = items - held - replaced - unknown
  return [
    `of ${formatCount(items, 'value')} in the backup`,
    `  ${formatCount(held, 'value')} ${held === 1 ? 'is' : 'are'} in the map, not written since`,
    `  ${formatCount(replaced, 'value')} ${replaced === 1 ? 'was' : 'were'} replaced or revived since: the newer value stays`,
    `  ${formatCount(gone, 'value')} ${gone === 1 ? 'was' : 'were'} deleted since, or expired: the fleet would delete ${gone === 1 ? 'it' : 'them'} again`,
    `  ${formatCount(unknown, 'value')} ${unknown === 1 ? 'is' : 'are'} new to this daemon: the fleet would get ${unknown === 1 ? 'it' : 'them'}`,
    `and ${formatCount(newer, 'value')} of the map ${newer === 1 ? 'is' : 'are'} not in the backup: ${newer === 1 ? 'it stays' : 'they stay'}`,
    ...(deleted.length === 0
      ? []
      : ['', 'deleted since (--revive writes them again; if a key exists, see --merge):']),
    ...formatKeyLines(deleted, report.unlisted),
  ].join('\n')
}
