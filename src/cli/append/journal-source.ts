/**
 * `append --journal`: stores the earlier boots, and then follows the current one.
 *
 * Each batch is committed with the position after its last entry, and with the next sequence number.
 * So whatever ends a run, the next one continues from the map alone. If two runs share a position,
 * the daemon accepts each batch from one, and the other reads the position again.
 */
import { readFileSync } from 'node:fs'
import { isDeepStrictEqual } from 'node:util'

import { isTransient } from '../../control/client/producer.ts'
import { hasCode, retry } from '../../control/client/retries.ts'
import { positionKey, RECEIPT_FIELD } from '../../control/format/append.ts'
import type { Position } from '../../control/format/append.ts'
import { HearsayError } from '../../errors.ts'
import { formatNumber } from '../../text/quantities.ts'
import { printToStderr } from '../output/output.ts'
import { cursorBefore, formatCursorTime, isAfter } from './journal-cursor.ts'
import type { Cursor } from './journal-cursor.ts'
import { selectsAll } from './journal-filters.ts'
import type { JournalFilters } from './journal-filters.ts'
import { JournalPosition, journalProducerId } from './journal-position.ts'
import { Journalctl } from './journalctl.ts'
import type { JournalEntry } from './journalctl.ts'
import type { AppendRun } from './run.ts'

const BOOT_ID_FILE = '/proc/sys/kernel/random/boot_id'
/** `SyslogIdentifier` of hearsay-append@.service. */
const UNIT_IDENTIFIER = 'hearsay-append'
/** What `--json` prints after each batch. Another process, such as `logger`, may log it. */
const TOTALS = /^\{"stored":\d+,"skipped":\d+,"dropped":\d+[,}]/
/** A reader that is less far behind has lost nothing: journald keeps at least its active file. */
const BEHIND_MICROSECONDS = 1_000_000

interface Stored {
  /** 0 if there is no position. */
  sequence: number
  fields: Position
}

/** Ends only with an error, or with the reason of `stop`. */
export async function appendJournal(
  run: AppendRun,
  filters: JournalFilters,
  stop: AbortSignal,
): Promise<void> {
  const id = journalProducerId(run.prefix, filters)
  for (let stored = await readPosition(run, id, stop); ;) {
    run.producer.resume(id, stored.sequence)
    try {
      return await new JournalSource(run, filters, stored, stop).store()
    } catch (error) {
      if (!hasCode(error, 'BAD_REQUEST')) throw error
      stored = await readPosition(run, id, stop)
      if (stored.sequence < run.producer.sequence) throw error
    }
  }
}

/** Waits for the daemon. It also waits for a first sync, which may bring the position. */
function readPosition(run: AppendRun, id: string, stop: AbortSignal): Promise<Stored> {
  const mayPass = (error: unknown): boolean => {
    if (stop.aborted || !(isTransient(error) || hasCode(error, 'NOT_READY'))) return false
    run.noteWait(error as HearsayError)
    return true
  }
  return retry(run.settings.retryTimeoutMs, mayPass, async () => {
    const key = positionKey(id)
    const { found, completeness } = await run.client.kinds.field(key, Buffer.from(RECEIPT_FIELD))
    if (!found && completeness.state === 'syncing')
      throw new HearsayError('NOT_READY', 'it may bring the position in the journal')
    if (!found) return { sequence: 0, fields: {} }
    const all: Position = {}
    for await (const { field, value } of await run.client.kinds.fields(key))
      all[Buffer.from(field).toString()] = Buffer.from(value).toString()
    const { [RECEIPT_FIELD]: receipt = '', ...fields } = all
    return { sequence: Number(/"sequence":(\d+)/.exec(receipt)?.[1] ?? 0), fields }
  })
}

class JournalSource {
  readonly #run: AppendRun
  readonly #filters: JournalFilters
  readonly #journalctl: Journalctl
  readonly #stored: Stored
  readonly #position: JournalPosition
  readonly #currentBoot = readFileSync(BOOT_ID_FILE, 'utf8').trim().replaceAll('-', '')

  constructor(run: AppendRun, filters: JournalFilters, stored: Stored, stop: AbortSignal) {
    this.#run = run
    this.#filters = filters
    this.#journalctl = new Journalctl(filters, stop)
    this.#stored = stored
    this.#position = new JournalPosition(stored.fields)
  }

  async store(): Promise<void> {
    const position = this.#position
    const boots = await this.#journalctl.boots()
    position.forgetBootsExcept(boots)
    const earlier = await this.#findEarlierBoots(boots)
    if (this.#stored.sequence === 0) await this.#begin(earlier)
    for (const boot of earlier.filter((one) => !position.isFinished(one))) {
      await this.#storeBoot(boot)
      await this.#finishBoot(boot)
    }
    // Only after a cursor can it tell that entries were dropped.
    if (!position.cursors.has(this.#currentBoot)) {
      const first = await this.#journalctl.firstOf(this.#currentBoot)
      if (first !== undefined) position.cursors.set(first.boot, cursorBefore(first))
    }
    if (!isDeepStrictEqual(position.toFields(), this.#stored.fields))
      await this.#run.producer.sendPosition(position.toFields())
    await this.#storeBoot(this.#currentBoot)
  }

  /** The unfinished ones: those that are begun, and then the others by the time of their last entry. */
  async #findEarlierBoots(boots: readonly string[]): Promise<string[]> {
    const ends = new Map([...this.#position.cursors.keys()].map((boot) => [boot, -1]))
    for (const boot of boots) {
      if (ends.has(boot) || this.#position.isFinished(boot)) continue
      ends.set(boot, (await this.#journalctl.lastOf(boot))?.realtime ?? 0)
    }
    ends.delete(this.#currentBoot)
    return [...ends].sort(([, a], [, b]) => a - b).map(([boot]) => boot)
  }

  /** Turns `--since` into a position, so that a time such as "now" counts only once. */
  async #begin(earlier: readonly string[]): Promise<void> {
    const { since } = this.#filters
    const start = since === undefined ? undefined : await this.#journalctl.lastBefore(since)
    if (start !== undefined) {
      for (const boot of earlier) {
        if (boot === start.boot) break
        this.#position.finish(boot)
      }
      this.#position.cursors.set(start.boot, start)
    }
    const place = start === undefined ? 'from its first entry' : `after ${formatCursorTime(start)}`
    printToStderr(`no position for this prefix and these filters: reading the journal ${place}`)
  }

  async #storeBoot(boot: string): Promise<void> {
    const position = this.#position
    const batches = this.#journalctl.entries(
      boot,
      position.cursors.get(boot),
      boot === this.#currentBoot,
    )
    let isBehind = true
    for await (const batch of batches) {
      if (batch === 'too-long') this.#run.skipLine()
      if (batch === 'too-long' || batch.length === 0) continue
      const cursors = batch.map(({ cursor }) => cursor)
      // With filters nearly every batch has a gap, and each check costs a process.
      if (isBehind || selectsAll(this.#filters))
        await this.#reportDropped([position.cursors.get(boot) ?? [], cursors].flat())
      const entries = batch.filter((entry) => !this.#isOwnLog(entry))
      await this.#run.producer.send(
        entries.map(({ line }) => line),
        (count) => position.toFields(entries[count - 1]!.cursor),
      )
      const last = cursors.at(-1)!
      position.cursors.set(boot, last)
      isBehind = boot !== this.#currentBoot || monotonicNow() - last.monotonic > BEHIND_MICROSECONDS
    }
  }

  /** The journal drops its oldest entries. So none is missing after an entry that it still has. */
  async #reportDropped(read: readonly Cursor[]): Promise<void> {
    const beforeGap = read.find((one, at) => (read[at + 1]?.number ?? 0) > one.number + 1)
    const oldest = beforeGap && (await this.#journalctl.oldestFrom(beforeGap))
    if (oldest === undefined) return
    const last = read[read.findIndex((one) => !isAfter(oldest, one)) - 1]
    const count = last === undefined ? 0 : oldest.number - last.number - 1
    if (count <= 0) return
    const doubt = selectsAll(this.#filters) ? '' : '; some may have passed the filters'
    printToStderr(
      `the journal has dropped entries that were not read: ${formatNumber(count)} between ${formatCursorTime(last!)} and ${formatCursorTime(oldest)}${doubt}`,
    )
  }

  async #finishBoot(boot: string): Promise<void> {
    const last = this.#position.cursors.get(boot)
    if (last !== undefined && (await this.#journalctl.lastOf(boot)) === undefined)
      printToStderr(
        `the journal has dropped the boot ${boot}: what it had after ${formatCursorTime(last)} is not stored`,
      )
    this.#position.finish(boot)
  }

  /** Storing such an entry would log the next one. An earlier process may have had the same pid. */
  #isOwnLog({ cursor, fields }: JournalEntry): boolean {
    if (fields.SYSLOG_IDENTIFIER === UNIT_IDENTIFIER) return true
    if (typeof fields.MESSAGE === 'string' && TOTALS.test(fields.MESSAGE)) return true
    return (
      fields['_PID'] === String(process.pid) &&
      cursor.boot === this.#currentBoot &&
      cursor.monotonic > monotonicNow() - process.uptime() * 1e6
    )
  }
}

/** Microseconds on the clock of `Cursor.monotonic`. */
function monotonicNow(): number {
  return Number(process.hrtime.bigint() / 1000n)
}
