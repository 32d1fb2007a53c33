import { readFile } from 'node:fs/promises'
import path from 'node:path'
import { Command } from 'commander'

import type { ControlClient } from '../../control/client/client.ts'
import type { BackupManifest, SnapshotPart, Status } from '../../api/daemon.ts'
import { ADMIN_KEY_FILE, NETWORK_KEY_FILE, ROSTER_FILE } from '../../config/roster-settings.ts'
import { HearsayError } from '../../errors.ts'
import { withClient, withExamples, withOptions } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { afterFirstSync, parseFirstSyncTimeout } from '../first-sync.ts'
import { clientsByMap } from '../options/all-maps.ts'
import { printJson, printToStderr, warnIfNotFullySynced } from '../../terminal/output.ts'
import { formatCount } from '../../text/quantities.ts'
import { formatTruncatedList } from '../../text/some-of.ts'

type Options = GlobalOptions & {
  withIdentity?: boolean
  withSecrets?: boolean
  allowIncomplete?: boolean
  timeout?: string
}

export function backupCommand(): Command {
  const command = new Command('backup')
    .description("write a consistent copy of the daemon's store; the daemon keeps running")
    .argument('<dir>', 'a new or empty directory')
    .option('--with-identity', "also copy the peer's private key; never use it on two machines")
    .option('--with-secrets', 'also copy the network key and admin.key, for "restore --take-over"')
    .option('--allow-incomplete', 'do not wait for the first sync of a map')
    .option('--timeout <duration>', 'how long to wait for a daemon that is syncing (1m)')
    .action(withOptions(runBackup))
    .addHelpText(
      'after',
      `
The backup is a point-in-time snapshot. It is checked while it is written. If
the store is damaged or has failed, the backup is made from memory, and writes
wait for it. "hearsay help restore" says how to use it. It contains every value:
keep it as safe as the data directory. With --with-identity or --with-secrets
run this as the daemon's user.

It has every map of the daemon, each as of its own moment, or the one that --map
names. If one of them cannot be read, there is no backup. The copy of a map that
a leaf only reads is good for "restore --revive" and nothing else.

The backup of a member has the roster. It has the network key and admin.key only
with --with-secrets: whoever reads it then can take over the fleet. Without
that flag, keep copies of both files.`,
    )
  return withExamples(command, [
    'hearsay backup /backup/$(date +%F)',
    'hearsay backup /backup/hub --with-secrets',
    'hearsay --map orders backup /backup/orders',
    'hearsay --json backup /backup/today | jq .items',
  ])
}

async function runBackup(dir: string, options: Options): Promise<void> {
  const timeoutMs = parseFirstSyncTimeout(options.timeout)
  // Loaded only here: no other command opens a store.
  const { writeBackup } = await import('../../store/backup-writer.ts')
  const { toManifestJson, mapNameOf, summarizeManifests } = await import('../restore/manifests.ts')
  const [status, maps] = await withClient(options, async (client) => {
    const clients = await clientsByMap(client, options)
    if (options.allowIncomplete !== true)
      await afterFirstSync(() => requireFirstSyncs(clients), timeoutMs)
    const found = await [...clients.values()][0]!.status()
    if (clients.size === 1) warnIfNotFullySynced(found.completeness)
    const files = await collectFiles(client, found, options)
    // A daemon backs a map up from memory once it knows that its store is unusable, so each map may fail once.
    const failed = new Set<string>()
    for (;;) {
      let unreadable: string | undefined
      const snapshots = Array.from(clients, async function* ([name, one]) {
        try {
          yield* streamSnapshot(one, clients.size === 1 ? undefined : name)
        } catch (error) {
          if (isStoreError(error)) unreadable = name
          throw error
        }
      })
      try {
        return [found, await writeBackup(dir, snapshots, files)] as const
      } catch (error) {
        if (unreadable === undefined || failed.has(unreadable)) throw error
        failed.add(unreadable)
        printToStderr(
          `the store of the map ${unreadable} could not be read, so the backup begins again. Run "hearsay verify" afterwards`,
        )
      }
    }
  })
  const namesOf = (is: (map: BackupManifest) => boolean): string =>
    formatTruncatedList(maps.filter(is).map(mapNameOf))
  const behind = namesOf(({ completeness }) => completeness.state !== 'complete')
  if (maps.length > 1 && behind !== '')
    printToStderr(`this daemon may lack the latest changes of these maps: ${behind}`)
  if (options.json === true) return printJson(toManifestJson(maps))
  const { items, dots, asOf, inMaps } = summarizeManifests(maps)
  printToStderr(
    `${formatCount(items, 'value')} and ${formatCount(dots, 'change')} seen${inMaps}, as of ${asOf}, are in ${dir}`,
  )
  const read = namesOf(({ role }) => role === 'reader')
  if (read !== '')
    printToStderr(`this leaf only reads ${read}: such a copy is good only for "restore --revive"`)
  if (status.cluster.local || maps[0]!.role !== undefined) return
  if (options.withSecrets === true) {
    const admin = status.roster!.isAdmin ? ' and admin.key' : ', but this machine has no admin.key'
    return printToStderr(`keep it secret: it has the network key${admin}`)
  }
  printToStderr(
    'the backup does not have the network key, and a restored daemon needs it: keep a copy of the key file',
  )
  if (status.roster?.isAdmin === true)
    printToStderr('nor does it have admin.key: keep a copy of that too, or give --with-secrets')
}

/** A script that rotates backups would replace a good one with a part of the map. Throws NOT_READY. */
async function requireFirstSyncs(clients: ReadonlyMap<string, ControlClient>): Promise<void> {
  for (const [name, client] of clients) {
    // The snapshot reports a map that cannot be opened.
    const ready = await client.ready().catch((error: unknown) => {
      if (!isStoreError(error)) throw error
    })
    if (ready?.completeness.state !== 'syncing') continue
    const message = `the daemon is still copying the map ${name}; --allow-incomplete backs up what it has`
    throw new HearsayError('NOT_READY', message)
  }
}

function isStoreError(error: unknown): boolean {
  return error instanceof HearsayError && ['STORE_DAMAGED', 'STORE_FAILED'].includes(error.code)
}

/** Asks for the snapshot only when it is read. `name`: of a map that is one of several. */
async function* streamSnapshot(client: ControlClient, name?: string): AsyncGenerator<SnapshotPart> {
  try {
    yield* await client.snapshot()
  } catch (cause) {
    if (name === undefined || !(cause instanceof HearsayError)) throw cause
    const message = `no backup was made, because it would lack the map ${name} (--map takes a single one): ${cause.message}`
    throw new HearsayError(cause.code, message, { cause })
  }
}

/** The files beside the stores. No route hands out a secret, so those are read from the disk. */
async function collectFiles(
  client: ControlClient,
  { dataDir, roster, leaf }: Status,
  { withIdentity = false, withSecrets = false }: Options,
): Promise<Record<string, Uint8Array | string>> {
  const files: Record<string, Uint8Array | string> = {}
  const take = async (
    flag: string,
    name: string,
    file = path.join(dataDir, name),
  ): Promise<void> => {
    files[name] = await readFile(file).catch((cause: unknown) => {
      const message = `${flag}: ${file} cannot be read (${(cause as Error).message}); run this as the daemon's user`
      throw new HearsayError('BAD_ARGUMENT', message, { cause })
    })
  }
  if (withIdentity) await take('--with-identity', 'identity.key')
  const copy =
    roster?.needsRestart !== false || leaf !== undefined ? undefined : await client.rosterCopy()
  if (copy !== undefined) files[ROSTER_FILE] = copy.roster
  if (!withSecrets) return files
  if (copy === undefined)
    throw new HearsayError(
      'BAD_ARGUMENT',
      '--with-secrets: works only on a member that has a roster',
    )
  await take('--with-secrets', ROSTER_FILE)
  await take('--with-secrets', NETWORK_KEY_FILE, copy.networkKeyFile)
  if (roster!.isAdmin) await take('--with-secrets', ADMIN_KEY_FILE)
  return files
}
