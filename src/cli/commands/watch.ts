import { Command, Option } from 'commander'

import { watchAndRecoverDeletes } from '../../client/lost-deletes.ts'
import { parseDuration } from '../../config/units.ts'
import type { ReconnectingWatchEvent } from '../../control/client/client.ts'
import { formatChangeJsonChunks } from '../../control/format/entry-json.ts'
import { HearsayError } from '../../errors.ts'
import {
  commandTimeoutOption,
  debounceOption,
  splitAtDashes,
  parseTimingFlags,
} from '../act/arguments.ts'
import { execOnChange } from '../act/exec.ts'
import {
  formatKey,
  encodingOf,
  parseKey,
  PIPED_VALUES,
  withEncodingOptions,
} from '../../terminal/bytes.ts'
import type { Encoding, EncodingOptions } from '../../terminal/bytes.ts'
import { daemonAddress, withClient, withExamples } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import {
  print,
  printLine,
  printToStderr,
  styleFor,
  warnIfNotFullySynced,
} from '../../terminal/output.ts'
import { formatValueOrSummary } from '../output/printed-value.ts'

type Options = GlobalOptions &
  EncodingOptions & {
    after?: string
    checkpoints?: boolean
    timeout: string
    exec?: boolean
    debounce: string
    commandTimeout?: string
  }

const EXEC_USAGE = '[prefix] --exec -- <command...>'

export function watchCommand(): Command {
  const command = new Command('watch')
    .description('print changes of keys as they happen; Ctrl-C stops it')
    .argument('[prefix]', 'only keys with this prefix')
    .argument('[command...]', 'for --exec, after --')
    .addOption(
      new Option('--exec', 'run the command at the start, and when values have changed').conflicts([
        'after',
        'checkpoints',
      ]),
    )
    .addOption(debounceOption())
    .addOption(commandTimeoutOption())
    .option('--after <cursor>', 'first print what has changed since this cursor')
    .option('--checkpoints', 'mark where the lines so far are consistent')
    .option('--timeout <duration>', 'how long to wait for a daemon that is being restarted', '1m')
    .action(
      async (prefix: string | undefined, command: string[], _options: unknown, self: Command) => {
        const options = self.optsWithGlobals<Options>()
        if (options.exec === true) return runWatchExec(self, options)
        const flag = self.options.find(
          (one) =>
            /^(?:debounce|command-timeout)$/.test(one.name()) &&
            self.getOptionValueSource(one.attributeName()) === 'cli',
        )
        if (command.length > 0 || flag !== undefined) {
          const problem =
            command.length > 0 ? 'too many arguments; a command needs' : `${flag!.long} needs`
          throw new HearsayError('BAD_ARGUMENT', `${problem} --exec: hearsay watch ${EXEC_USAGE}`)
        }
        return watch(prefix ?? '', options)
      },
    )
    .addHelpText(
      'after',
      `
Each line is the state of one key after a change: "+ KEY<tab>VALUE", or "- KEY"
when the key is gone. Lines have the order of the writes. Several changes of a
key in quick succession may come as one, in the place of the latest. With
--checkpoints, "= kept" marks where the lines so far have only whole writes, in
order; "= catching-up" or "= off" says that the daemon cannot promise that.
${PIPED_VALUES}

When the daemon is restarted, the watch resumes automatically, and prints what
has changed meanwhile. After a crash the daemon may not know that. The watch
then prints every key, and "- KEY" for each one that it had printed and is gone.

A script can resume a watch itself: with --json, lines have a "cursor". Keep the
last one, and give it to --after. If the daemon does not know the cursor, or it
is empty, every key is printed, without a cursor. Lines with a "notice" then say
where this begins ("anew") and when it is done ("caught-up"). Keys that were not
printed in between are gone, unless the daemon is still syncing.

To act on changes, use --exec instead of a shell loop: the lines above have no
initial state, and include every renewal of a TTL. With --exec the command runs
once when the daemon has the whole map, and then whenever values differ from its
last run. It never runs twice at a time. It gets all keys of the prefix on
standard input, [{"key":"a","value":"1"},…], and no shell sees them. If it
fails, the watch goes on. Only an explicit --timeout ends the wait for a daemon.

To keep a config file up to date, see "hearsay help render".`,
    )
  return withExamples(withEncodingOptions(command), [
    'hearsay watch',
    'hearsay watch services/',
    "hearsay --map 'pump-*' watch",
    'hearsay watch services/ --exec -- ./reload',
    'hearsay watch flags/ --exec -- jq from_entries',
    'hearsay watch services/ --json --after "$(cat cursor)"',
  ])
}

async function runWatchExec(self: Command, options: Options): Promise<void> {
  const expected = { usage: EXEC_USAGE, least: 0, most: 1, needsCommand: true }
  const { own, command } = splitAtDashes(self, expected)
  const prefix = parseKey(own[0] ?? '', encodingOf(options), 'PREFIX')
  const isLimited = self.getOptionValueSource('timeout') === 'cli'
  const timing = parseTimingFlags(options, isLimited ? options.timeout : undefined)
  await withClient(options, (client) => execOnChange(client, prefix, command, timing))
}

async function watch(prefix: string, options: Options): Promise<void> {
  const form = encodingOf(options)
  const prefixBytes = parseKey(prefix, form, 'PREFIX')
  const { after, checkpoints, timeout } = options
  const retryTimeoutMs = parseDuration(timeout)
  if (retryTimeoutMs === undefined) {
    const message = `--timeout: expected a duration such as 30s or 5m, found ${timeout}`
    throw new HearsayError('BAD_ARGUMENT', message)
  }
  const what = prefix === '' ? 'all keys' : `keys with the prefix ${formatKey(prefixBytes, form)}`
  await withClient({ ...options, takesPattern: true }, async (client) => {
    const changes = await watchAndRecoverDeletes(client, prefixBytes, {
      retryTimeoutMs,
      checkpoints,
      ...(after === undefined ? {} : { after }),
    })
    warnIfNotFullySynced(changes.completeness)
    const reporter = new WatchReporter(
      what,
      timeout,
      'url' in daemonAddress({ ...options, takesPattern: true }),
    )
    for await (const change of changes) {
      const notice = change.notice === 'checkpoint' ? undefined : change.notice
      if (notice !== undefined) reporter.note(notice)
      if (options.json === true) {
        // A script that gives no cursor expects a change on each line.
        if (notice !== undefined && after === undefined) continue
        for (const piece of formatChangeJsonChunks(change)) await print(piece)
        await print('\n')
      } else if (notice === undefined) await printLine(formatChange(change, form))
    }
  })
}

/** Reports the state of the watch itself. */
class WatchReporter {
  readonly #what: string
  readonly #timeout: string
  readonly #isRemote: boolean
  /** What to say when everything has been printed. */
  #next: string | undefined

  constructor(what: string, timeout: string, isRemote: boolean) {
    this.#isRemote = isRemote
    this.#what = what
    this.#timeout = timeout
    // A change that is made after this line is printed will be seen: the watch has begun.
    this.#next = `watching ${what}`
  }

  note(notice: NonNullable<ReconnectingWatchEvent['notice']>): void {
    if (notice === 'waiting') {
      const lost = this.#isRemote ? 'has stopped or is unreachable' : 'has stopped'
      printToStderr(`the daemon ${lost}; waiting ${this.#timeout} for it to return`)
      this.#next = 'the daemon is back, and the watch continues; no change is missing'
    } else if (notice === 'anew') {
      printToStderr(`the daemon does not know where this watch was; printing ${this.#what}`)
      this.#next = `watching ${this.#what}`
    } else if (this.#next !== undefined) {
      printToStderr(this.#next)
      this.#next = undefined
    }
  }
}

function formatChange(change: ReconnectingWatchEvent, form: Encoding): string {
  const style = styleFor(process.stdout)
  const map = change.map === undefined ? '' : `${change.map}\t`
  if (change.order !== undefined) return `= ${map}${change.order}`
  const key = map + formatKey(change.key, form)
  const siblings = change.entry?.siblings ?? []
  const [winner] = siblings
  if (winner === undefined) return `${style('red', '-')} ${key}`
  const more =
    siblings.length > 1 ? style('yellow', `\t(${siblings.length} concurrent values)`) : ''
  return `${style('green', '+')} ${key}\t${formatValueOrSummary(winner, form)}${more}`
}
