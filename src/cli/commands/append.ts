import { Command, Option } from 'commander'

import { EXPIRY_MS_MAX } from '../../api/limits.ts'
import type { ControlClient } from '../../control/client/client.ts'
import { isTransient, WHEN_FULL } from '../../control/client/producer.ts'
import type { ProducerOptions, WhenFull } from '../../control/client/producer.ts'
import { HearsayError } from '../../errors.ts'
import { readLineBatches } from '../../append/input-lines.ts'
import { parseJournalFilters } from '../../append/journal-filters.ts'
import { appendJournal } from '../../append/journal-source.ts'
import { AppendRun } from '../../append/run.ts'
import { withClient, withExamples } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { parseBytes, parseKey } from '../../terminal/bytes.ts'
import { parseDurationFlag } from '../../terminal/durations.ts'
import { printToStderr } from '../../terminal/output.ts'

interface Options extends GlobalOptions {
  journal?: boolean
  ttl?: string
  fixed?: boolean
  whenFull: WhenFull
  retryTimeout?: string
  stopTimeout: string
}

export function appendCommand(): Command {
  const command = new Command('append')
    .description('store each line of standard input under a new key that sorts by time')
    .argument('<prefix>', 'each key begins with it, such as out/')
    .argument('[value]', 'store this one value instead')
    .option('--journal', "store the entries of systemd's journal instead; filters go after --")
    .option('--ttl <duration>', 'TTL of each value: 90s, 24h, 7d; an outbox has none')
    .option('--fixed', 'the TTL cannot be changed; cheaper')
    .addOption(
      new Option('--when-full <action>', 'what to do while the map is full')
        .choices(WHEN_FULL)
        .default('wait'),
    )
    .option(
      '--retry-timeout <duration>',
      'give up after this long without the daemon; also waits for it at the start',
    )
    .option('--stop-timeout <duration>', 'after a signal, for the lines that it has read', '5s')
    .addHelpText(
      'after',
      `
It waits through a restart of the daemon, and stores no line twice. Exit code 0
means that all input is on the disk of this daemon. Otherwise it says how many
lines are. A line that is too large is skipped, and the exit code is 1. --json
prints the totals after each batch. While it runs, it has a key in .append/.

A pipe loses the lines that are in it when either end is killed. --journal does
not: it runs journalctl, and stores its position in the same commit as the
entries. "hearsay leaves" and "hearsay doctor" report what the journal has lost.
The unit hearsay-append@.service runs it. 1 MiB holds about 1,000 entries.`,
    )
    .action((_prefix: string, _value: unknown, _options: unknown, self: Command) =>
      append(self.args, self.optsWithGlobals<Options>()),
    )
  // They are the filters of --journal.
  command.on('option:journal', () => command.allowExcessArguments())
  return withExamples(command, [
    'hearsay --map own append out/ --journal',
    'hearsay --map own append out/ --journal -- --unit pump --priority warning',
    'read-sensor | hearsay --map own append out/',
    'hearsay append readings/ 21.5 --ttl 7d --fixed',
    'hearsay append logs/ --when-full drop-oldest < app.log',
    'hearsay list logs/ --reverse --limit 10    # the latest ten',
  ])
}

async function append([prefix, ...rest]: string[], options: Options): Promise<void> {
  const prefixBytes = parseKey(prefix!, 'text', 'PREFIX')
  const filters = options.journal === true ? parseJournalFilters(rest) : undefined
  const stopRange = { like: '5s or 1m', most: 86_400_000 }
  const stopTimeoutMs = parseDurationFlag('--stop-timeout', options.stopTimeout, stopRange)
  const settings = {
    ...producerOptions(options),
    isJson: options.json === true,
    // The next run reads the journal again.
    stopTimeoutMs: filters === undefined ? stopTimeoutMs : 0,
  }
  const [value = '-'] = filters === undefined ? rest : []
  const one = value === '-' ? undefined : parseBytes(value, 'text', 'VALUE')
  const task = async (client: ControlClient): Promise<void> => {
    // A wrong socket, map or prefix fails now, and not when the first line comes.
    await client.append(prefixBytes, []).catch((error: unknown) => {
      if (!isTransient(error) || options.retryTimeout === undefined) throw error
    })
    const run = new AppendRun(client, prefixBytes, settings)
    await run.perform((stop) => {
      if (filters !== undefined) return appendJournal(run, filters, stop)
      if (one !== undefined) return run.storeLines([[one]].values())
      if (process.stdin.isTTY) printToStderr('type lines, and end them with Ctrl-D')
      return run.storeLines(readLineBatches(process.stdin, stop))
    })
  }
  await withClient(options, task, null)
}

function producerOptions({ ttl, fixed, whenFull, retryTimeout }: Options): ProducerOptions {
  if (fixed === true && ttl === undefined)
    throw new HearsayError('BAD_ARGUMENT', '--fixed needs --ttl')
  const ttlRange = { like: '90s or 24h', least: 1, most: EXPIRY_MS_MAX }
  return {
    ttlMs: ttl === undefined ? undefined : parseDurationFlag('--ttl', ttl, ttlRange),
    fixed,
    whenFull,
    retryTimeoutMs:
      retryTimeout === undefined
        ? Infinity
        : parseDurationFlag('--retry-timeout', retryTimeout, { like: '30s or 5m' }),
  }
}
