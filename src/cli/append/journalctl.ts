/**
 * Runs journalctl, for one boot at a time.
 *
 * Across boots it cannot be trusted. `--follow` shows only the current boot, and after a power cut a
 * cursor is sought by the wall clock, which skips entries on a device whose clock has gone back.
 * `--boot ID` relies on the same order, so a boot is chosen by a match.
 */
import { spawn } from 'node:child_process'

import { HearsayError } from '../../errors.ts'
import { readLineBatches } from './input-lines.ts'
import { isAfter, isSameEntry, parseCursor } from './journal-cursor.ts'
import type { Cursor } from './journal-cursor.ts'
import type { JournalFilters } from './journal-filters.ts'

/** What tells the log of `append` from other entries. */
const NEEDED_FIELDS = ['MESSAGE', 'SYSLOG_IDENTIFIER', '_PID'] as const

/** Without --all, a field above 4 kB is null. --boot=all must come last, to undo what other options imply. */
const WHOLE_OUTPUT = ['--output=json', '--all', '--no-tail', '--quiet', '--boot=all']

export interface JournalEntry {
  line: Buffer
  cursor: Cursor
  fields: Partial<Record<(typeof NEEDED_FIELDS)[number], unknown>>
}

export class Journalctl {
  readonly #filters: JournalFilters
  readonly #stop: AbortSignal

  constructor(filters: JournalFilters, stop: AbortSignal) {
    this.#filters = filters
    this.#stop = stop
  }

  /** The ids of the boots that have entries, in no order. It also warns a user who may not read all of them. */
  async boots(): Promise<string[]> {
    const boots: string[] = []
    for await (const lines of this.#run(['--field=_BOOT_ID']))
      if (lines !== 'too-long') boots.push(...lines.map(String))
    return [...new Set(boots)]
  }

  /** The first entry of a boot, whatever the filters. */
  firstOf(boot: string): Promise<Cursor | undefined> {
    return this.#first([`_BOOT_ID=${boot}`])
  }

  /** The last entry of a boot, whatever the filters. */
  lastOf(boot: string): Promise<Cursor | undefined> {
    return this.#first([`_BOOT_ID=${boot}`, '--reverse'])
  }

  /** The last entry before a time of journalctl's syntax, whatever the filters. */
  lastBefore(time: string): Promise<Cursor | undefined> {
    return this.#first([`--until=${time}`, '--reverse'])
  }

  /** The entry of the cursor, or else the next one of its boot that the journal has kept, whatever the filters. */
  oldestFrom({ boot, text }: Cursor): Promise<Cursor | undefined> {
    return this.#first([`_BOOT_ID=${boot}`, `--cursor=${text}`])
  }

  /** The entries of a boot that pass the filters and come after `after`. */
  async *entries(
    boot: string,
    after: Cursor | undefined,
    follows: boolean,
  ): AsyncGenerator<JournalEntry[] | 'too-long'> {
    const { options, matches, fields } = this.#filters
    const args = [
      ...options,
      ...matches.flatMap((all) => ['+', ...all, `_BOOT_ID=${boot}`]).slice(1),
      ...(fields.length > 0 ? [`--output-fields=${[...fields, ...NEEDED_FIELDS].join(',')}`] : []),
      // --after-cursor skips the first match even if it is not the entry of the cursor.
      ...(after === undefined ? [] : [`--cursor=${after.text}`]),
      ...(follows ? ['--follow'] : []),
      ...WHOLE_OUTPUT,
    ]
    let skipsTo = after
    const isNew = ({ cursor }: JournalEntry): boolean => {
      if (skipsTo === undefined) return true
      const isLater = isAfter(cursor, skipsTo)
      if (isLater || isSameEntry(cursor, skipsTo)) skipsTo = undefined
      return isLater
    }
    for await (const lines of this.#run(args))
      yield lines === 'too-long' ? lines : lines.map(parseEntry).filter(isNew)
    if (follows) throw failure('has ended')
  }

  async #first(args: string[]): Promise<Cursor | undefined> {
    const output = ['--output=json', '--output-fields=_BOOT_ID', '--quiet']
    for await (const lines of this.#run([...args, ...output]))
      if (lines !== 'too-long') return parseEntry(lines[0]!).cursor
    return undefined
  }

  /** Ends only after the whole output, and throws otherwise. What journalctl says goes to standard error. */
  async *#run(args: string[]): AsyncGenerator<Buffer[] | 'too-long'> {
    const child = spawn('journalctl', [...this.#filters.journal, '--no-pager', ...args], {
      stdio: ['ignore', 'pipe', 'pipe'],
      env: { ...process.env, SYSTEMD_COLORS: '0' },
    })
    let hasSpoken = false
    child.stderr.on('data', (chunk: Buffer) => {
      hasSpoken = true
      process.stderr.write(chunk)
    })
    const problem = new Promise<string | undefined>((resolve) => {
      child.on('error', ({ message }) => resolve(`cannot be started: ${message}`))
      child.on('close', (code, signal) => {
        const hasNoMatch = code === 1 && !hasSpoken && args.some((arg) => arg.startsWith('--grep='))
        resolve(code === 0 || hasNoMatch ? undefined : `has ended with ${signal ?? `code ${code}`}`)
      })
    })
    try {
      for await (const lines of readLineBatches(child.stdout, this.#stop)) {
        this.#stop.throwIfAborted()
        if (lines !== 'unfinished') yield lines
      }
      this.#stop.throwIfAborted()
      const found = await problem
      if (found !== undefined) throw failure(found)
    } finally {
      child.kill('SIGKILL')
    }
  }
}

/** A journalctl that is killed may leave a part of a line. */
function parseEntry(line: Buffer): JournalEntry {
  try {
    const fields = JSON.parse(line.toString()) as JournalEntry['fields'] & { __CURSOR: string }
    const cursor = parseCursor(fields['__CURSOR'])
    if (cursor !== undefined) return { line, cursor, fields }
  } catch {
    // Reported below.
  }
  throw failure(`has printed a line that is no entry: ${line.toString('utf8', 0, 80)}`)
}

function failure(problem: string): HearsayError {
  return new HearsayError('JOURNAL_FAILED', `journalctl ${problem}`)
}
