import { readFile } from 'node:fs/promises'
import path from 'node:path'
import { Command } from 'commander'

import type { ControlClient } from '../../control/client/client.ts'
import type { BackupManifest, Status } from '../../api/daemon.ts'
import { HearsayError } from '../../errors.ts'
import { withClient, withExamples } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { printJson, say, warnIfIncomplete } from '../output/output.ts'
import { count } from '../../text/quantities.ts'

type Options = GlobalOptions & { withIdentity?: boolean }

export function backupCommand(): Command {
  const command = new Command('backup')
    .description("write a consistent copy of the daemon's store; the daemon keeps running")
    .argument('<dir>', 'a new or empty directory')
    .option('--with-identity', "also copy the peer's private key; never use it on two machines")
    .action(async (dir: string, _options: unknown, self: Command) =>
      backup(dir, self.optsWithGlobals<Options>()),
    )
    .addHelpText(
      'after',
      `
The backup is a point-in-time snapshot. It is checked while it is written: a
damaged store gives no backup. "hearsay help restore" says how to use it. It
contains every value: keep it as safe as the data directory. With
--with-identity run this as the daemon's user.

It has neither the network key, nor the roster and admin.key. A restored daemon
starts only with the key file of its fleet: keep a copy of that file.`,
    )
  return withExamples(command, [
    'hearsay backup /backup/$(date +%F)',
    'hearsay --json backup /backup/today | jq .items',
  ])
}

async function backup(dir: string, options: Options): Promise<void> {
  const [status, manifest] = await withClient(options, async (client) => {
    const found = await client.status()
    return [found, await copy(client, found, dir, options)] as const
  })
  if (options.json === true) return printJson(manifest)
  say(
    `${count(manifest.items, 'value')} and ${count(manifest.dots, 'change')} seen, as of ${new Date(manifest.at).toISOString()}, are in ${dir}`,
  )
  if (status.cluster.local) return
  say(
    'the backup does not have the network key, and a restored daemon needs it: keep a copy of the key file',
  )
  if (status.roster?.isAdmin === true)
    say('nor does it have admin.key and roster.json: keep copies of them, too')
}

async function copy(
  client: ControlClient,
  { dataDir, completeness }: Status,
  dir: string,
  options: Options,
): Promise<BackupManifest> {
  warnIfIncomplete(completeness)
  const identity = options.withIdentity === true ? await readIdentity(dataDir) : undefined
  // Loaded only here: no other command opens a store.
  const { writeBackup } = await import('../../store/backup-writer.ts')
  return writeBackup(dir, await client.snapshot(), identity)
}

async function readIdentity(dataDir: string): Promise<Uint8Array> {
  const file = path.join(dataDir, 'identity.key')
  try {
    return await readFile(file)
  } catch (error) {
    throw new HearsayError(
      'BAD_ARGUMENT',
      `--with-identity: ${file} cannot be read (${(error as Error).message}); run this as the daemon's user`,
      { cause: error },
    )
  }
}
