import { setFlagsFromString } from 'node:v8'
import { Command, Option } from 'commander'

import { HearsayError } from '../../errors.ts'
import { formatCount } from '../../text/quantities.ts'
import { splitAtDashes } from '../act/arguments.ts'
import { daemonAddress, withClient, withExamples } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { EXIT } from '../../terminal/exit.ts'
import { chooseTarget } from '../../forward/choose-target.ts'
import type { TargetOptions } from '../../forward/choose-target.ts'
import { Forwarder } from '../../forward/forwarder.ts'
import type { Progress } from '../../forward/forwarder.ts'
import { startMetricsFileWriter } from '../../forward/metrics-file.ts'
import { BATCH, Outbox } from '../../forward/outbox.ts'
import { toNdjson, TargetError } from '../../forward/target.ts'
import type { Target } from '../../forward/target.ts'
import { formatKey, parseKey } from '../../terminal/bytes.ts'
import { parseCount } from '../options/numbers.ts'
import { print, printJson, printToStderr } from '../../terminal/output.ts'
import { IS_KNOWN_V8 } from '../../memory/heap-limit.ts'

export type DeliveryOptions = GlobalOptions &
  TargetOptions & { once?: boolean; dryRun?: boolean; metricsFile?: string }
type Options = DeliveryOptions & { batchSize?: string }

type Source = {
  map?: string
  prefix: string
}

const USAGE = '<prefix> --to <url> | <prefix> -- <command...>'

export function forwardCommand(): Command {
  const command = new Command('forward')
    .description('DELETE values after delivering them to a database, a URL or a command')
    .argument('<prefix>', 'the keys to deliver and delete; not empty')
    .argument('[command...]', 'after --; it reads NDJSON, and exits with 0 if it is stored')
    .option('--to <url>', 'postgres:// or https:// (or HEARSAY_FORWARD_TO)')
    .option('--table <name>', 'for PostgreSQL (default: hearsay)')
    .option('--to-header-file <file>', 'for HTTP: lines such as "Authorization: …"')
    .option('--to-ca-file <file>', 'for HTTPS: the CA to trust')
    .option('--to-timeout <duration>', 'for one batch (default: 1m)')
    .option('--command-timeout <duration>', 'for one run of the command (default: 1m)')
    .option('--batch-size <n>', 'the most values in a batch, up to 1000 (default)')
    .option('--once', 'exit after the values that are there')
    .option('--dry-run', 'print these values; deliver and delete nothing')
    .addOption(metricsFileOption())
    .action((_prefix: string, _command: string[], _options: unknown, self: Command) => run(self))
    .addHelpText(
      'after',
      `
The keys are an outbox: each value is delivered at least once, in no order, and
then deleted on every machine. Write them without a TTL, as "hearsay append"
does. Only strings are forwarded. It runs until it is stopped, waits during an
outage, and keeps no state. Run it on each hub, with the same target.

PostgreSQL gets a table, which drops duplicates. Its URL, the PG variables,
~/.pgpass and services work as for psql, or are refused. A URL gets a POST of
NDJSON, and only a 2xx counts. A command gets the same on standard input:

  {"id":…,"map":…,"key":…,"value":…,"time":…,"writer":…}

Drop duplicates by "id". Bytes that are no UTF-8 or have a NUL come only as
"keyBase64" and "valueBase64". After a failure the target gets an empty batch,
and then smaller ones, to tell an outage from a bad value. A bad value stays in
its map, is logged, and is retried. A slow target gets smaller batches.

With --once the exit code is 1 if the target is down, or has rejected a value.`,
    )
  return withExamples(command, [
    "hearsay --map 'pump-*' forward out/ --dry-run",
    "hearsay --map 'pump-*' forward out/ --to postgres://db/plant",
    "hearsay --map 'pump-*' forward out/ --to https://ingest.example/",
    "hearsay forward out/ --once -- sh -c '(echo && cat) >> out.jsonl && sync out.jsonl .'",
  ])
}

export function metricsFileOption(): Option {
  const help = 'keep metrics in it, for node_exporter'
  return new Option('--metrics-file <file>', help).conflicts(['once', 'dryRun'])
}

async function run(self: Command): Promise<void> {
  const options = { ...self.optsWithGlobals<Options>(), takesPattern: true }
  const expected = { usage: USAGE, least: 1, most: 1, needsCommand: false }
  const { own, command } = splitAtDashes(self, expected)
  const prefix = parseKey(own[0]!, 'text', 'PREFIX')
  if (prefix.length === 0) {
    const message = 'PREFIX is empty, so every key would be deleted: give one such as out/'
    throw new HearsayError('BAD_ARGUMENT', message)
  }
  const batchSize = parseBatchSize(options.batchSize)
  const target = await chooseTarget(command, options)
  if (target === undefined && options.dryRun !== true)
    throw new HearsayError('BAD_ARGUMENT', `the target is missing: hearsay forward ${USAGE}`)
  const { map } = daemonAddress(options)
  const source = { ...(map !== undefined && { map }), prefix: formatKey(prefix, 'text') }
  await withClient(
    options,
    (client) => {
      const outbox = new Outbox(
        client,
        { prefix, isPattern: map?.endsWith('*') === true },
        printToStderr,
      )
      return options.dryRun === true
        ? dryRun(outbox, source)
        : forward(outbox, target!, batchSize, options, source)
    },
    null,
  )
}

function parseBatchSize(text = String(BATCH.values)): number {
  const size = parseCount(text, '--batch-size')
  if (size <= BATCH.values) return size
  throw new HearsayError(
    'BAD_ARGUMENT',
    `--batch-size: expected at most ${BATCH.values}, found ${text}`,
  )
}

/** Runs a forwarder or a mirror with its metrics file, and sets the exit code. `start` is logged unless it runs once. */
export async function runDelivery(
  delivery: { progress: Progress; run(): Promise<boolean> },
  options: DeliveryOptions & { labels: Record<string, string>; start: string; target: string },
): Promise<boolean> {
  const { metricsFile, labels } = options
  const stopMetrics =
    metricsFile === undefined
      ? undefined
      : startMetricsFileWriter(metricsFile, labels, () => delivery.progress)
  if (options.once !== true) printToStderr(options.start)
  let isComplete = false
  try {
    isComplete = await delivery.run()
  } catch (error) {
    if (!(error instanceof TargetError)) throw error
    printToStderr(`delivery to ${options.target} failed: ${error.message}`)
  } finally {
    stopMetrics?.()
  }
  if (!isComplete) process.exitCode = EXIT.failed
  return isComplete
}

async function forward(
  outbox: Outbox,
  target: Target,
  batchSize: number,
  options: Options,
  source: Source,
): Promise<void> {
  limitYoungGeneration()
  const { once = false, json } = options
  const forwarder = new Forwarder(outbox, target, { once, batchSize, say: printToStderr })
  const start = `delivering the keys with the prefix ${source.prefix} to ${target.name}, and deleting them`
  const about = { labels: source, start, target: target.name }
  const isComplete = await runDelivery(forwarder, { ...options, ...about }).finally(() =>
    target.close?.(),
  )
  const { delivered, rejected } = forwarder.progress
  if (json === true) await printJson({ delivered, rejected, complete: isComplete })
  // Cron mails all output, so a success is silent there.
  else if (!isComplete)
    printToStderr(`delivered ${formatCount(delivered, 'value')}; the others stay`)
  else if (process.stderr.isTTY)
    printToStderr(`delivered and deleted ${formatValueCount(delivered, source)}`)
}

/** On a hub, no value at all usually means that `--map` is missing. */
function formatValueCount(values: number, { map }: Source): string {
  const hint = values === 0 && map === undefined ? "; for other maps, add --map 'NAME*'" : ''
  return formatCount(values, 'value') + hint
}

/** Under a steady load V8 grows the young generation to 64 MiB, nearly all of it garbage. `mirror` needs that room for its speed. */
function limitYoungGeneration(): void {
  if (IS_KNOWN_V8) setFlagsFromString('--semi-space-growth-factor=1')
}

async function dryRun(outbox: Outbox, source: Source): Promise<void> {
  const pass = await outbox.startScan()
  let total = 0
  try {
    for (let isCaughtUp = false; !isCaughtUp;) {
      const batch = (await pass.nextBatch(Infinity))!
      await print(toNdjson(batch.values))
      total += batch.values.length
      isCaughtUp = batch.isCaughtUp
    }
  } finally {
    pass.close()
  }
  printToStderr(`would deliver and delete ${formatValueCount(total, source)}`)
}
