import { Command } from 'commander'

import { formatDuration } from '../../config/units.ts'
import type { ControlClient } from '../../control/client/client.ts'
import { HearsayError } from '../../errors.ts'
import { withClient, withExamples, withOptions } from '../command.ts'
import type { GlobalOptions } from '../command.ts'
import { formatErrorLine } from '../../terminal/exit.ts'
import { parseDurationFlag } from '../../terminal/durations.ts'
import { printLine, printToStderr, styleFor } from '../../terminal/output.ts'
import { notifyIfSlow } from '../output/slow-notice.ts'
import { renderFrame } from '../top/frame.ts'
import type { Sample } from '../top/frame.ts'
import { Screen } from '../top/screen.ts'
import { pause } from '../../util/pause.ts'

interface Options extends GlobalOptions {
  once?: boolean
  interval: string
}

const INTERVAL_MS_MIN = 100

const NO_ANSWER = 'the daemon does not answer; is it paused, or very busy?'

/** Size of a frame that goes to a pipe or a file, where nothing has to be truncated. */
const COLUMNS_ONCE = 200
const ROWS_ONCE = 1_000

export function topCommand(): Command {
  const command = new Command('top')
    .description('show this daemon and its peers live, on the full screen')
    .option('--once', 'print a single frame, for pipes and tests')
    .option('--interval <duration>', 'time between two updates', '1s')
    .action(withOptions(runTop))
    .addHelpText(
      'after',
      `
LACK is the number of changes that the peer has and this daemon does not have
yet; FOR says how long they have been missing. Peers that need attention come
first. Rates are averages since the last update. Press q or Ctrl-C to quit,
space to update now.`,
    )
  return withExamples(command, [
    'hearsay top',
    'hearsay top --interval 250ms',
    'hearsay top --once | head',
  ])
}

async function runTop(options: Options): Promise<void> {
  const expected = { like: '2s', least: INTERVAL_MS_MIN }
  const intervalMs = parseDurationFlag('--interval', options.interval, expected)
  if (options.once === true)
    return withClient(options, (client) => printOneFrame(client, intervalMs))
  if (!process.stdout.isTTY) {
    throw new HearsayError(
      'BAD_ARGUMENT',
      'standard output is not a terminal; --once prints a single frame',
    )
  }
  await withClient(options, (client) => runLiveView(client, intervalMs), null)
}

async function sampleStatus(client: ControlClient): Promise<Sample> {
  return { status: await client.status(), at: Date.now() }
}

/** Prints one frame. It reads two statuses, because rates need two. */
async function printOneFrame(client: ControlClient, intervalMs: number): Promise<void> {
  const before = await sampleStatus(client)
  await pause(intervalMs)
  const now = await sampleStatus(client)
  // A terminal that does not know its size reports 0.
  const columns = (process.stdout.isTTY && process.stdout.columns) || COLUMNS_ONCE
  const lines = renderFrame(now, before, {
    columns,
    rows: ROWS_ONCE,
    style: styleFor(process.stdout),
    footer: '',
  })
  for (const line of lines.slice(0, -1)) await printLine(line)
}

/** Resolves with undefined when `signal` aborts. A race against one lasting promise would keep every answer in memory. */
function unlessAborted<T>(answer: Promise<T>, signal: AbortSignal): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    const abort = (): void => resolve(undefined)
    signal.addEventListener('abort', abort)
    answer.finally(() => signal.removeEventListener('abort', abort)).then(resolve, reject)
  })
}

async function runLiveView(client: ControlClient, intervalMs: number): Promise<void> {
  // Before the screen is switched: if there is no daemon, the usual error is printed.
  let now = await notifyIfSlow(sampleStatus(client), () => printToStderr(`waiting: ${NO_ANSWER}`))
  let before: Sample | undefined
  let problem: string | undefined
  let awake = new AbortController()
  const quit = new AbortController()
  const draw = (): void => {
    const footer = problem ?? `every ${formatDuration(intervalMs)}; q quits, space updates now`
    const style = styleFor(process.stdout)
    screen.draw(renderFrame(now, before, { ...screen.size, style, footer }))
  }
  const showNoAnswer = (): void => {
    problem = NO_ANSWER
    draw()
  }
  const screen = new Screen({
    redraw: draw,
    quit: () => quit.abort(),
    key: (key) => {
      if (key === ' ') awake.abort()
    },
  })
  screen.show()
  try {
    for (;;) {
      draw()
      const signal = AbortSignal.any([quit.signal, awake.signal])
      await pause(intervalMs, signal)
      if (quit.signal.aborted) return
      awake = new AbortController()
      try {
        const next = await unlessAborted(
          notifyIfSlow(sampleStatus(client), showNoAnswer),
          quit.signal,
        )
        if (next === undefined) return
        before = now
        now = next
        problem = undefined
      } catch (error) {
        if (!(error instanceof HearsayError)) throw error
        // The old frame stays; its time shows how old it is.
        problem = `${formatErrorLine(error)}; retrying`
      }
    }
  } finally {
    screen.hide()
  }
}
