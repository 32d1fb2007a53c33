import { Command, Option } from 'commander'

import { EXPIRY_MS_MAX, VALUE_BYTES_MAX } from '../../api/limits.ts'
import type { ControlClient } from '../../control/client/client.ts'
import { isTransient, Producer, WHEN_FULL } from '../../control/client/producer.ts'
import type { ProducerOptions, WhenFull } from '../../control/client/producer.ts'
import { HearsayError } from '../../errors.ts'
import { formatCount } from '../../text/quantities.ts'
import { withClient, withExamples } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { formatErrorLine } from '../exit.ts'
import { readLineBatches } from '../input-lines.ts'
import { onInterrupt } from '../interrupt.ts'
import { parseBytes, parseKey } from '../options/bytes.ts'
import { parseDurationFlag } from '../options/durations.ts'
import { printLine, printToStderr, printIfTerminal, warnIfClockSuspect } from '../output/output.ts'

interface Options extends GlobalOptions {
  ttl?: string
  fixed?: boolean
  whenFull: WhenFull
  retryTimeout?: string
}

/** A notice that goes on being true is repeated after this time. */
const NOTICE_INTERVAL_MS = 60_000

export function appendCommand(): Command {
  const command = new Command('append')
    .description('store each line of standard input under a new key that sorts by time')
    .argument('<prefix>', 'each key begins with it, such as out/')
    .argument('[value]', 'store this one value instead')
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
    .addHelpText(
      'after',
      `
It waits through a restart of the daemon, and stores no line twice. Exit code 0
means that all input is on the disk of this daemon. Otherwise it says how many
lines are. A line that is too large is skipped, and the exit code is 1. --json
prints the totals after each batch. While it runs, it has a key in .append/.`,
    )
    .action((prefix: string, value: string | undefined, _options: unknown, self: Command) =>
      append(prefix, value, self.optsWithGlobals<Options>()),
    )
  return withExamples(command, [
    'journalctl -f -o json | hearsay --map own append out/',
    'hearsay append readings/ 21.5 --ttl 7d --fixed',
    'hearsay append logs/ --when-full drop-oldest < app.log',
    'hearsay list logs/ --reverse --limit 10    # the latest ten',
  ])
}

async function append(prefix: string, value: string | undefined, options: Options): Promise<void> {
  const prefixBytes = parseKey(prefix, 'text', 'PREFIX')
  const settings = producerOptions(options)
  const one = value === undefined || value === '-' ? undefined : parseBytes(value, 'text', 'VALUE')
  const task = async (client: ControlClient): Promise<void> => {
    // A wrong socket, map or prefix fails now, and not when the first line comes.
    await client.append(prefixBytes, []).catch((error: unknown) => {
      if (!isTransient(error) || options.retryTimeout === undefined) throw error
    })
    if (one === undefined && process.stdin.isTTY)
      printToStderr('type lines, and end them with Ctrl-D')
    const run = new AppendRun(client, prefixBytes, settings, options.json === true)
    await run.store(one === undefined ? readLineBatches(process.stdin) : [[one]])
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

/** Feeds a producer, and reports its progress. */
class AppendRun {
  readonly #producer: Producer
  readonly #isJson: boolean
  /** When each kind of notice was last written. */
  readonly #saidAt = new Map<string, number>()
  #skipped = 0
  #droppedSaid = 0
  #hasSaidWait = false

  constructor(
    client: ControlClient,
    prefix: Uint8Array,
    settings: ProducerOptions,
    isJson: boolean,
  ) {
    this.#isJson = isJson
    this.#producer = new Producer(client, prefix, {
      ...settings,
      onWait: (cause) => this.#printRetryNotice(cause),
      onStored: () => this.#onStored(),
      onTooLarge: ({ message }) =>
        this.#skipOversizedLine(message.replace(/^write \d+ of \d+: /, '')),
    })
  }

  async store(
    batches: AsyncIterable<Uint8Array[] | 'too-long'> | Iterable<Uint8Array[]>,
  ): Promise<void> {
    const stopListening = onInterrupt(() => printToStderr(`interrupted: ${this.#formatSummary()}`))
    try {
      for await (const batch of batches) {
        if (batch === 'too-long')
          this.#skipOversizedLine(`it has more than ${VALUE_BYTES_MAX} bytes`)
        else await this.#producer.send(batch)
      }
    } catch (error) {
      printToStderr(`stopped: ${this.#formatSummary()}`)
      throw error
    } finally {
      await this.#producer.close()
      stopListening()
    }
    const { stored, dropped } = this.#producer.total
    if (stored === 0 || this.#skipped > 0) await this.#printTotals()
    if (this.#skipped > 0) throw new HearsayError('VALUE_TOO_LARGE', this.#formatSummary())
    if (dropped > 0) printToStderr(this.#formatSummary())
    else if (!this.#isJson) printIfTerminal(this.#formatSummary())
  }

  #formatSummary(): string {
    const { total, inDoubt } = this.#producer
    return [
      `stored ${formatCount(total.stored, 'line')}`,
      ...(this.#skipped > 0 ? [`skipped ${formatCount(this.#skipped, 'long line')}`] : []),
      ...(total.dropped > 0 ? [`dropped ${formatCount(total.dropped, 'old key')}`] : []),
      ...(inDoubt > 0 ? [`the next ${formatCount(inDoubt, 'line')} may be stored too`] : []),
    ].join('; ')
  }

  #skipOversizedLine(reason: string): void {
    printToStderr(`skipped line ${this.#producer.total.stored + ++this.#skipped}: ${reason}`)
  }

  #printRetryNotice(cause: HearsayError): void {
    const what = cause.code === 'MEMORY_FULL' ? 'room in the map' : 'the daemon'
    if (!this.#passesNoticeRateLimit(what)) return
    printToStderr(`waiting for ${what}: ${formatErrorLine(cause)}`)
    this.#hasSaidWait = true
  }

  async #onStored(): Promise<void> {
    const { dropped, clockDoubt } = this.#producer.total
    if (this.#hasSaidWait) printToStderr('appending again')
    this.#hasSaidWait = false
    if (dropped > this.#droppedSaid && this.#passesNoticeRateLimit('dropped')) {
      printToStderr(`the map is full: dropped ${formatCount(dropped, 'old key')} so far`)
      this.#droppedSaid = dropped
    }
    if (
      clockDoubt !== undefined &&
      !this.#saidAt.has('clock') &&
      this.#passesNoticeRateLimit('clock')
    )
      warnIfClockSuspect(clockDoubt)
    await this.#printTotals()
  }

  async #printTotals(): Promise<void> {
    if (!this.#isJson) return
    const { stored, dropped, last } = this.#producer.total
    await printLine(JSON.stringify({ stored, skipped: this.#skipped, dropped, last }))
  }

  /** True at most once per interval for each kind of notice. The caller must then print it. */
  #passesNoticeRateLimit(noticeKind: string): boolean {
    const now = performance.now()
    if (now - (this.#saidAt.get(noticeKind) ?? -Infinity) < NOTICE_INTERVAL_MS) return false
    this.#saidAt.set(noticeKind, now)
    return true
  }
}
