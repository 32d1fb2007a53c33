/**
 * Commands of `hearsay` in the process of the test. Each takes some milliseconds; a program of its own takes half a second.
 * What only a program has (signals, a real terminal) is tested with `cli.ts`.
 */
import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { SLOW_NOTICE } from '../../src/cli/output/slow-notice.ts'
import { run } from '../../src/cli/run.ts'
import { replacements } from './replacements.ts'

const LONGEST_TIMER_MS = 2 ** 31 - 1

export interface Shown {
  code: number
  out: string
  err: string
}

export interface Typing {
  /** Types a command. A word in it has no spaces. */
  (line: string | readonly string[]): Promise<Shown>
  /** What people see: the same command on a terminal without colours. */
  onTerminal: (line: string | readonly string[]) => Promise<Shown>
}

export interface Streams {
  /** Which of them are a terminal. */
  terminals?: readonly ('in' | 'out' | 'err')[]
  /** The width of the terminal. Without it, the terminal has no size. */
  columns?: number
  input?: Iterable<Uint8Array>
  /** The reader of the output is behind after each write. The test fails if the command does not wait for it. */
  slowReader?: boolean
}

export function typingAt(socketPath: string, streams: Streams = {}): Typing {
  const typing = (more: Streams) => (line: string | readonly string[]) => {
    const words = typeof line === 'string' ? line.split(' ') : line
    return shownBy(() => run(['--socket', socketPath, ...words]), { ...streams, ...more })
  }
  return Object.assign(typing({}), { onTerminal: typing({ terminals: ['out', 'err'] }) })
}

/** One command at a time: the streams of the process are shared. */
export async function shownBy(
  command: () => Promise<number>,
  streams: Streams = {},
): Promise<Shown> {
  const { terminals = [], input, slowReader = false } = streams
  const { replace, restore } = replacements()
  // Only a test with fake timers gets the notice about a slow daemon. For others it would depend on the speed of the machine.
  if (!('clock' in setTimeout)) replace(SLOW_NOTICE, 'afterMs', LONGEST_TIMER_MS)
  const shown = { out: '', err: '' }
  const reader = new SlowReader()
  for (const [to, stream] of [
    ['out', process.stdout],
    ['err', process.stderr],
  ] as const) {
    replace(stream, 'isTTY', terminals.includes(to))
    replace(stream, 'columns', streams.columns)
    // A test may give the stream colours. The terminal that runs the tests must not.
    if (!Object.hasOwn(stream, 'hasColors')) replace(stream, 'hasColors', () => false)
    replace(stream, 'write', (bytes: string | Uint8Array) => {
      const text = typeof bytes === 'string' ? bytes : Buffer.from(bytes).toString()
      shown[to] += text
      reader.note(text)
      if (!slowReader || to === 'err') return true
      reader.fallBehind()
      return false
    })
  }
  if (input !== undefined) {
    const stdin = Object.assign(Readable.from(input), { isTTY: terminals.includes('in') })
    replace(process, 'stdin', stdin as typeof process.stdin)
  }
  try {
    const code = await command()
    reader.note('its end')
    assert.ok(
      reader.early.length === 0,
      `the command did not wait for its reader before ${reader.early[0]}`,
    )
    return { code, ...shown }
  } finally {
    process.exitCode = undefined
    restore()
  }
}

class SlowReader {
  /** What happened while it was behind. */
  readonly early: string[] = []
  #isBehind = false

  note(event: string): void {
    if (this.#isBehind) this.early.push(event)
  }

  fallBehind(): void {
    this.#isBehind = true
    setImmediate(() => {
      this.#isBehind = false
      process.stdout.emit('drain')
    })
  }
}

/** The output of a command that must succeed and say nothing else. */
export function printed({ code, out, err }: Shown): string {
  assert.equal(err, '')
  assert.equal(code, 0)
  return out
}

/** Without what differs in each run: ids, dots, tokens and moments. */
export function steady(text: string): string {
  return text
    .replaceAll(/12D3KooW\w+/g, 'PEER')
    .replaceAll(/"(dot|time)":\{[^}]*\}/g, '"$1":{}')
    .replaceAll(/"token":"[^"]*"/g, '"token":"T"')
    .replaceAll(/\d{4}-\d\d-\d\dT[\d:.]+Z/g, 'MOMENT')
    .replaceAll(/"(at|asOf|connectedAt|lastSeen|durationMs|expiresAt)":[\d.]+/g, '"$1":0')
    .replaceAll(/(?<!\d)127\.0\.0\.1\/tcp\/\d+/g, '127.0.0.1/tcp/PORT')
}
