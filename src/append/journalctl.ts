/**
 * Runs journalctl, for one boot or one file at a time.
 *
 * Across boots it cannot be trusted: after a power cut a cursor is sought by the wall clock, which skips entries on a device
 * whose clock has gone back. `--boot ID` relies on the same order, so a boot is chosen by a match.
 *
 * Its exit code 0 proves nothing. It gives up on a damaged file, and says so only in its debug log.
 */
import { spawn } from 'node:child_process'
import type { ChildProcessByStdio } from 'node:child_process'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'

import { HearsayError } from '../errors.ts'
import { formatTimeSpan } from '../text/quantities.ts'
import { printToStderr } from '../terminal/output.ts'
import { readLineBatches } from './input-lines.ts'
import type { Flush } from './journal-continuity.ts'
import { parseCursor } from './journal-cursor.ts'
import type { Cursor } from './journal-cursor.ts'
import { parseHeaders } from './journal-files.ts'
import type { FileHeader } from './journal-files.ts'
import { isNamespace } from './journal-filters.ts'
import type { JournalFilters } from './journal-filters.ts'

/** It has --output-fields. Every system with the glibc of our packages has a later one. */
const SYSTEMD_MIN = 236
/** What tells the log of `append` from other entries. */
const NEEDED_FIELDS = ['MESSAGE', 'SYSLOG_IDENTIFIER', '_PID'] as const
export const ONLY_CURSORS = ['--output-fields=_BOOT_ID']
const JOURNAL_STARTED = 'MESSAGE_ID=f77379a8490b408bbe5f6940505a777b'
const OF_PROGRAMS = ['_TRANSPORT=stdout', '_TRANSPORT=syslog', '_TRANSPORT=journal']
const FLUSH_REPORT = /^Time spent on flushing to .* for (\d+) entries/

const LOG_LINE = /^(?:<(\d+)>)?(.*)$/s
const DEBUG_PRIORITY = 7
const ABANDONED_FILE = /^Can't iterate through (.*), ignoring/
const DAMAGE = /^FAIL: |: (?:Bad message|Cannot assign requested address)$/
const NO_SUCH_UNIT = /^Failed to add filter for units: No data available/
/** Each listing would repeat the same warnings. */
const WARNINGS_REMEMBERED = 100
/** A journalctl that prints no line for so long hangs. The log then says so before the daemon calls `append` stalled. */
const SILENCE_MS = 4 * 60_000

export interface JournalEntry {
  line: Buffer
  cursor: Cursor
  fields: Partial<Record<(typeof NEEDED_FIELDS)[number], unknown>>
}

export interface Outcome {
  /** The damaged files that it has not read to their end. */
  abandoned: Set<string>
  /** Whether damage has ended the whole listing. */
  isAborted: boolean
}

export class Journalctl {
  /** The options for the fields that are stored. Without --all, a field above 4 kB is null. */
  readonly storedFields: string[]
  readonly #namespace: string[]
  readonly #stop: AbortSignal
  readonly #silenceMs: number
  readonly #warnings = new Set<string>()
  readonly #verified = new Map<string, Promise<Outcome>>()

  constructor({ journal, fields }: JournalFilters, stop: AbortSignal, silenceMs = SILENCE_MS) {
    const chosen = `--output-fields=${[...fields, ...NEEDED_FIELDS].join(',')}`
    this.storedFields = ['--all', ...(fields.length > 0 ? [chosen] : [])]
    this.#namespace = journal.filter(isNamespace)
    this.#stop = stop
    this.#silenceMs = silenceMs
  }

  /** The value of --namespace. */
  get namespace(): string | undefined {
    return this.#namespace.at(-1)?.replace(/^.*?=/, '')
  }

  /** Throws JOURNAL_FAILED for a systemd that is too old. */
  async checkVersion(): Promise<void> {
    const version = Number(/^systemd (\d+)/.exec((await this.#lines(['--version']))[0] ?? '')?.[1])
    if (version < SYSTEMD_MIN)
      throw failure(`is of systemd ${version}, and --journal needs ${SYSTEMD_MIN} or later`)
  }

  /** Throws JOURNAL_FAILED if journalctl refuses the arguments. */
  async checkSelection(selection: string[]): Promise<void> {
    await this.#lines([...selection, '--lines=0', '--quiet'])
  }

  /** The ids of the boots that have entries, in no order. Damage may hide one from the index, but not from its header. */
  async boots(): Promise<string[]> {
    const indexed = await this.#lines(['--field=_BOOT_ID'])
    const all = [...indexed, ...(await this.headers()).map(({ boot }) => boot)]
    return [...new Set(all)].filter((boot) => /^(?!0+$)[\da-f]{32}$/.test(boot))
  }

  async headers(): Promise<FileHeader[]> {
    return parseHeaders((await this.#lines(['--header', '--quiet'])).join('\n'))
  }

  /** Reads the whole file, once. journald must not be writing it. */
  async failsVerification({ path, tailNumber }: FileHeader): Promise<boolean> {
    const verify = (): Promise<Outcome> => this.#run(['--verify', `--file=${path}`], () => true)
    return (await this.#verified.getOrInsertComputed(`${tailNumber}${path}`, verify)).isAborted
  }

  /** The last entry of a boot, whatever the filters. */
  lastOf(boot: string): Promise<Cursor | undefined> {
    return this.#nth([`_BOOT_ID=${boot}`, '--reverse'])
  }

  /** The first or last entry of a boot, unless a damaged file may hide one beyond it. */
  async outermostOf(
    boot: string,
    side: 'first' | 'last',
    ...more: string[]
  ): Promise<Cursor | 'none' | 'unknown'> {
    let found: Cursor | undefined
    const args = [`_BOOT_ID=${boot}`, ...(side === 'last' ? ['--reverse'] : []), ...more]
    const { abandoned, isAborted } = await this.list(
      [...args, ...ONLY_CURSORS],
      (entry) => !(found = entry?.cursor),
    )
    return abandoned.size > 0 || isAborted ? 'unknown' : (found ?? 'none')
  }

  /** The last entry before a time of journalctl's syntax, whatever the filters. */
  lastBefore(time: string): Promise<Cursor | undefined> {
    return this.#nth([`--until=${time}`, '--reverse'])
  }

  /** The entry that lies `distance` entries before a cursor in its boot. */
  stepBack({ boot, text }: Cursor, distance: number): Promise<Cursor | undefined> {
    return this.#nth([`_BOOT_ID=${boot}`, `--cursor=${text}`, '--reverse'], distance)
  }

  /** The entry of a file that has this number, or else the next one. */
  numbered({ path, series }: FileHeader, number: number): Promise<Cursor | undefined> {
    return this.#nth([`--file=${path}`, `--cursor=s=${series};i=${number.toString(16)}`])
  }

  /** Whether the journal has the beginning of a boot: a start of journald before the entries of all programs. */
  async hasBeginning(boot: string): Promise<boolean> {
    const started = [`_BOOT_ID=${boot}`, JOURNAL_STARTED]
    const start = await this.#nth(started)
    const first = start && (await this.#nth([...started, '+', `_BOOT_ID=${boot}`, ...OF_PROGRAMS]))
    return start !== undefined && start.text === first?.text
  }

  /** Whether the system's files still have an entry of a boot, or a damaged one may. */
  async hasSystemEntry(boot: string): Promise<boolean> {
    return (await this.outermostOf(boot, 'first', '--system')) !== 'none'
  }

  async flushes(boot: string): Promise<Flush[]> {
    const flushes: Flush[] = []
    const args = [`_BOOT_ID=${boot}`, '_TRANSPORT=driver', '--output-fields=MESSAGE']
    await this.list(args, (entry) => {
      const copies = FLUSH_REPORT.exec(String(entry?.fields.MESSAGE))?.[1]
      if (copies !== undefined) flushes.push({ cursor: entry!.cursor, copies: Number(copies) })
      return true
    })
    return flushes
  }

  /** Hands over entries while `take` returns true. Undefined stands for one that is too long or malformed. */
  list(args: string[], take: (entry: JournalEntry | undefined) => boolean): Promise<Outcome> {
    return this.#run([...args, '--output=json', '--quiet'], (line) =>
      take(line && parseEntry(line)),
    )
  }

  /** A process that prints the latest entry, and something for each new one. */
  follow(selection: string[]): ChildProcessByStdio<null, Readable, null> {
    const args = [...selection, '--follow', '--lines=1', '--output=json', ...ONLY_CURSORS]
    return spawn('journalctl', [...this.#namespace, ...args, '--quiet'], {
      stdio: ['ignore', 'pipe', 'ignore'],
    })
  }

  async #nth(args: string[], skipped = 0): Promise<Cursor | undefined> {
    let found: Cursor | undefined
    await this.list([...args, ...ONLY_CURSORS], (entry) => {
      if (skipped-- <= 0) found = entry?.cursor
      return found === undefined
    })
    return found
  }

  async #lines(args: string[]): Promise<string[]> {
    const lines: string[] = []
    await this.#run(args, (line) => lines.push(String(line)) > 0)
    return lines
  }

  /** Throws if journalctl fails for another reason than damage. Its warnings go to standard error. */
  async #run(args: string[], take: (line: Buffer | undefined) => boolean): Promise<Outcome> {
    const journal = args.some((arg) => arg.startsWith('--file=')) ? [] : this.#namespace
    const child = spawn('journalctl', [...journal, '--no-pager', ...args], {
      stdio: ['ignore', 'pipe', 'pipe'],
      env: environment(),
    })
    const outcome: Outcome = { abandoned: new Set(), isAborted: false }
    let lastWords: string | undefined
    createInterface(child.stderr).on('line', (line) => {
      const [, prefix = 0, text = ''] = LOG_LINE.exec(line)!
      const file = ABANDONED_FILE.exec(text)?.[1]
      if (file !== undefined) outcome.abandoned.add(file)
      if (Number(prefix) % 8 !== DEBUG_PRIORITY) this.#warn((lastWords = text))
    })
    const problem = new Promise<string | undefined>((resolve) => {
      child.on('error', ({ message }) => resolve(`cannot be started: ${message}`))
      child.on('close', (code, signal) => {
        const hasNoMatch =
          lastWords === undefined
            ? args.some((arg) => arg.startsWith('--grep='))
            : NO_SUCH_UNIT.test(lastWords)
        outcome.isAborted = code === 1 && DAMAGE.test(lastWords ?? '')
        const isExpected = code === 0 || (code === 1 && hasNoMatch) || outcome.isAborted
        resolve(isExpected ? undefined : `has ended with ${signal ?? `code ${code}`}`)
      })
    })
    const silence = setTimeout(() => {
      child.stdout.destroy(failure(`has printed nothing for ${formatTimeSpan(this.#silenceMs)}`))
    }, this.#silenceMs)
    try {
      const isWhole = await this.#feed(child.stdout, (line) => {
        silence.refresh()
        return take(line)
      })
      if (!isWhole) child.kill('SIGKILL')
      const found = await problem
      if (isWhole && found !== undefined) throw failure(found)
      return outcome
    } finally {
      clearTimeout(silence)
      child.kill('SIGKILL')
    }
  }

  /** False if `take` has ended it. */
  async #feed(output: Readable, take: (line: Buffer | undefined) => boolean): Promise<boolean> {
    for await (const lines of readLineBatches(output, this.#stop)) {
      this.#stop.throwIfAborted()
      if (!(typeof lines === 'string' ? [undefined] : lines).every(take)) return false
    }
    this.#stop.throwIfAborted()
    return true
  }

  #warn(text: string): void {
    if (NO_SUCH_UNIT.test(text)) text = 'no unit of the filters has logged yet'
    if (this.#warnings.has(text) || text.startsWith('PASS: ')) return
    if (this.#warnings.size >= WARNINGS_REMEMBERED) this.#warnings.clear()
    this.#warnings.add(text)
    printToStderr(text)
  }
}

/** Its log is read, so it must be in English, and have a priority on each line. */
function environment(): NodeJS.ProcessEnv {
  const { LC_ALL: all, ...rest } = process.env
  return {
    ...rest,
    ...(all && { LC_CTYPE: all }),
    LC_MESSAGES: 'C',
    SYSTEMD_COLORS: '0',
    SYSTEMD_LOG_COLOR: '0',
    SYSTEMD_LOG_LEVEL: 'debug',
    SYSTEMD_LOG_TARGET: 'console-prefixed',
    // --verify needs temporary files, also if the disk is full or the unit may not write it.
    TMPDIR: '/dev/shm',
  }
}

function parseEntry(line: Buffer): JournalEntry | undefined {
  try {
    const all = JSON.parse(line.toString()) as JournalEntry['fields'] & { __CURSOR: string }
    const cursor = parseCursor(all['__CURSOR'])
    const fields = Object.fromEntries(NEEDED_FIELDS.map((name) => [name, all[name]]))
    return cursor && { line, cursor, fields }
  } catch {
    return undefined
  }
}

function failure(problem: string): HearsayError {
  return new HearsayError('JOURNAL_FAILED', `journalctl ${problem}`)
}
