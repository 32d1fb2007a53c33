import { Command } from 'commander'

import type { ControlClient } from '../../control/client/client.ts'
import { HearsayError } from '../../errors.ts'
import { chooseDatabase } from '../../forward/choose-target.ts'
import { nameOfMap } from '../../forward/outbox.ts'
import { formatKey, parseKey } from '../../terminal/bytes.ts'
import { print, printJson, printToStderr } from '../../terminal/output.ts'
import { daemonAddress, withClient, withExamples, withOptions } from '../command.ts'
import { metricsFileOption, runDelivery } from './forward.ts'
import type { DeliveryOptions } from './forward.ts'

export function mirrorCommand(): Command {
  const command = new Command('mirror')
    .description('keep a table in PostgreSQL equal to the keys')
    .argument('[prefix]', 'only the keys that begin with it', '')
    .option('--to <url>', 'postgres:// (or HEARSAY_FORWARD_TO)')
    .option('--table <name>', 'default: hearsay_keys')
    .option('--to-timeout <duration>', 'for one statement (default: 1m)')
    .option('--once', 'exit when the table has the keys that are there')
    .option('--dry-run', 'print the rows; connect to no database')
    .addOption(metricsFileOption())
    .action(withOptions(run))
    .addHelpText(
      'after',
      `
The table has a row for each map and key, of any type, with the value as jsonb
if it is JSON. A delete or an expiry deletes the row. A write that is whole in
hearsay is within one transaction. Nothing in hearsay changes.

It runs until it is stopped, waits during an outage, and keeps its position in
the database. Run it on each hub: one writes, and another takes over. The URL,
the PG variables, ~/.pgpass and services work as for psql, or are refused.

With --once the exit code is 1 if a key or a map was left out, if the database
is down, or if another mirror is writing.`,
    )
  return withExamples(command, [
    "hearsay --map 'shop-*' mirror profiles/ --dry-run",
    "hearsay --map 'shop-*' mirror profiles/ --to postgres://db/office",
  ])
}

async function run(prefixText: string, given: DeliveryOptions): Promise<void> {
  const options = { ...given, takesPattern: true }
  const { once = false, table = 'hearsay_keys' } = options
  const prefix = parseKey(prefixText, 'text', 'PREFIX')
  const database = chooseDatabase(options)
  if (database === undefined && options.dryRun !== true)
    throw new HearsayError(
      'BAD_ARGUMENT',
      'the target is missing: hearsay mirror [prefix] --to <url>',
    )
  const { map } = daemonAddress(options)
  const pattern = map?.endsWith('*') === true ? map : undefined
  const task = async (client: ControlClient): Promise<void> => {
    if (options.dryRun === true) return dryRun(client, pattern, prefix)
    const { Mirror } = await import('../../forward/mirror/mirror.ts')
    const mirror = new Mirror(client, {
      ...database!,
      table,
      prefix,
      pattern,
      once,
      say: printToStderr,
    })
    const labels = { ...(map !== undefined && { map }), prefix: formatKey(prefix, 'text'), table }
    const keys = prefix.length === 0 ? 'all keys' : `the keys with the prefix ${labels.prefix}`
    const start = `mirroring ${keys} to ${mirror.name}`
    const complete = await runDelivery(mirror, { ...options, labels, start, target: mirror.name })
    const { delivered, rejected } = mirror.progress
    if (options.json === true) await printJson({ delivered, rejected, complete })
    else if (rejected > 0)
      printToStderr(`rejected keys: ${rejected}; see the table ${table}_rejected`)
  }
  await withClient(options, task, null)
}

async function dryRun(client: ControlClient, pattern: string | undefined, prefix: Uint8Array) {
  const { readMapNames } = await import('../../forward/mirror/mirror.ts')
  const { listKeys } = await import('../../forward/mirror/map-copy.ts')
  const { formatRow, toRows } = await import('../../forward/mirror/rows.ts')
  const rule = (await import('../../forward/postgres/sql.ts')).textRuleOf('UTF8')
  for (const map of await readMapNames(client, pattern ?? (await nameOfMap(client)))) {
    const reader = pattern === undefined ? client : client.map(map)
    let keys: Buffer[] = []
    while ((keys = await listKeys(reader, prefix, keys.at(-1))).length > 0) {
      for await (const row of toRows(keys, await reader.exportKeys(keys), rule))
        if (row.type !== undefined) await print(formatRow(map, row, rule))
    }
  }
}
