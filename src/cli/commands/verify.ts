import { Command } from 'commander'

import type { StoreCheck } from '../../api/daemon.ts'
import { HearsayError } from '../../errors.ts'
import { withClient, withExamples, withOptions } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { clientsByMap } from '../options/all-maps.ts'
import { printJson, printLine } from '../../terminal/output.ts'
import { formatByteSize, formatCount, formatTimeSpan } from '../../text/quantities.ts'

export function verifyCommand(): Command {
  const command = new Command('verify')
    .description('check the whole store now, while the daemon runs')
    .action(withOptions(verify))
    .addHelpText(
      'after',
      `
It checks the checksum of every record, the hash of every value, and their sums
and count. If there is damage, the daemon writes the store again from memory,
and nothing is lost. The exit code is then 1: look at the disk. The daemon also
checks its store slowly in the background, once in each store.scrubInterval. The
internal lists of the store are checked only at start.

It checks every map of the daemon, or the one that --map names.`,
    )
  return withExamples(command, ['hearsay verify', 'hearsay verify --json'])
}

async function verify(options: GlobalOptions): Promise<void> {
  await withClient(
    options,
    async (client) => {
      const checks = new Map<string, StoreCheck>()
      let failure: HearsayError | undefined
      const clients = await clientsByMap(client, options)
      for (const [name, one] of clients) {
        try {
          checks.set(name, await one.verify())
        } catch (error) {
          // A map that cannot be opened must not leave the others unchecked.
          if (!(error instanceof HearsayError) || error.code !== 'STORE_FAILED') throw error
          failure ??= error
        }
      }
      if (failure !== undefined && checks.size === 0) throw failure
      const isOne = clients.size === 1
      const check = isOne ? [...checks.values()][0]! : combineChecks(checks)
      if (options.json === true)
        await printJson(isOne ? check : { ...check, maps: [...checks.keys()] })
      else
        await printLine(
          formatStoreCheck(check, isOne ? '' : ` in ${checks.size} of ${clients.size} maps`),
        )
      if (check.damage.length > 0) throw storeCorruptError(check)
      if (failure !== undefined) throw failure
    },
    'the daemon to read its whole store',
  )
}

/** It has the outcome of the worst check. */
function combineChecks(checks: Map<string, StoreCheck>): StoreCheck {
  const all = [...checks.values()]
  const sum = (field: 'records' | 'bytes' | 'durationMs'): number =>
    all.reduce((total, check) => total + check[field], 0)
  const bad = all.filter(({ damage }) => damage.length > 0)
  return {
    ...(bad.find(({ rewritten }) => !rewritten) ?? bad[0] ?? all[0]!),
    records: sum('records'),
    bytes: sum('bytes'),
    durationMs: sum('durationMs'),
    damage: [...checks].flatMap(([name, { damage }]) => damage.map((what) => `${name}: ${what}`)),
  }
}

function formatStoreCheck(
  { records, bytes, durationMs, damage }: StoreCheck,
  inMaps: string,
): string {
  const read = `${formatCount(records, 'record')}${inMaps}, ${formatByteSize(bytes)}, read in ${formatTimeSpan(durationMs)}`
  return damage.length === 0
    ? `OK: ${read}`
    : ['DAMAGED: ' + read, ...damage.map((what) => `  ${what}`)].join('\n')
}

function storeCorruptError({ rewritten, failure }: StoreCheck): HearsayError {
  const message = rewritten
    ? 'the store was damaged. The daemon has written it again from memory, and nothing is lost. The damaged store is kept as store.damaged in the data directory. Look at the disk'
    : `the store is damaged, and the daemon could not write it again: ${failure ?? 'no reason given'}. Everything is still in memory, so do not restart hearsayd yet: correct the cause and run "hearsay verify" until it succeeds, or save a copy with "hearsay export"`
  return new HearsayError('STORE_DAMAGED', message)
}
