/**
 * `append --journal`: stores the earlier boots, and then follows the current one.
 *
 * Each batch is committed with the position after its last entry, and with the next sequence number.
 * So whatever ends a run, the next one continues from the map alone. If two runs share a position,
 * the daemon accepts each batch from one, and the other reads the position again. A gap is committed
 * with the position that has passed it.
 */
import { readFileSync } from 'node:fs'
import { isDeepStrictEqual } from 'node:util'

import { formatGap } from '../api/appender-reasons.ts'
import { RECENT_MS } from '../api/map-health.ts'
import { isTransient } from '../control/client/producer.ts'
import { hasCode, retry } from '../control/client/retries.ts'
import { GAPS_FIELD, positionKey, RECEIPT_FIELD } from '../api/receipt-keys.ts'
import type { Position } from '../control/format/append.ts'
import { HearsayError } from '../errors.ts'
import { printToStderr } from '../terminal/output.ts'
import type { Loss } from './journal-continuity.ts'
import { cursorBefore, markAt } from './journal-cursor.ts'
import type { Cursor, Mark } from './journal-cursor.ts'
import { selectionArguments, selectsAll } from './journal-filters.ts'
import type { JournalFilters } from './journal-filters.ts'
import { JournalFollower } from './journal-follower.ts'
import { JournalPosition, journalProducerId } from './journal-position.ts'
import type { TrackedSpan } from './journal-position.ts'
import { JournalReader, monotonicNow } from './journal-reader.ts'
import type { Round } from './journal-reader.ts'
import type { Step } from './journal-selection.ts'
import { Journalctl } from './journalctl.ts'
import type { JournalEntry } from './journalctl.ts'
import type { AppendRun } from './run.ts'

const BOOT_ID_FILE = '/proc/sys/kernel/random/boot_id'
/** `SyslogIdentifier` of hearsay-append@.service. */
const UNIT_IDENTIFIER = 'hearsay-append'
/** What `--json` prints after each batch. Another process, such as `logger`, may log it. */
const TOTALS = /^\{"stored":\d+,"skipped":\d+,"dropped":\d+[,}]/
/** Well below the time after which the daemon calls an appender stalled. */
const HEARTBEAT_MS = 30_000
/** Between two looks at the earlier boots and the parked spans. Rapid rotations look like files that return. */
const REVISIT_MS = { least: 60_000, most: 60 * 60_000 }
/** How many boots get a mark before their turn. Each batch writes all marks. */
const BOOTS_AHEAD = 16
const CLOCK_STEP_MS = 60_000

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
  readonly #stop: AbortSignal
  readonly #journalctl: Journalctl
  readonly #reader: JournalReader
  readonly #position: JournalPosition
  readonly #isFirstRun: boolean
  readonly #currentBoot = readFileSync(BOOT_ID_FILE, 'utf8').trim().replaceAll('-', '')
  /** The position as the daemon has it. */
  #saved: Position
  #boots: string[] = []
  #heartbeat = { at: -Infinity, clockBase: Date.now() - performance.now() }

  constructor(run: AppendRun, filters: JournalFilters, stored: Stored, stop: AbortSignal) {
    this.#run = run
    this.#filters = filters
    this.#stop = stop
    this.#journalctl = new Journalctl(filters, stop)
    this.#reader = new JournalReader(this.#journalctl, filters, this.#currentBoot, stop)
    this.#position = new JournalPosition(stored.fields)
    this.#isFirstRun = stored.sequence === 0
    this.#saved = stored.fields
  }

  async store(): Promise<never> {
    await this.#journalctl.checkVersion()
    if (!this.#reader.canCount)
      printToStderr(
        'it sees only a part of the journal, or several journals: a gap may go unreported',
      )
    const selection = selectionArguments(this.#filters, this.#currentBoot)
    if (this.#isFirstRun) {
      // The position of a mistyped filter would be reported as stalled for ever.
      await this.#journalctl.checkSelection(selection)
      await this.#begin()
    }
    const follower = new JournalFollower(this.#journalctl, selection)
    try {
      for (;;) {
        const startedAt = performance.now()
        this.#reader.hasReturnedFiles = false
        await this.#storeEarlierBoots()
        await this.#follow(
          follower,
          Math.min(10 * (performance.now() - startedAt), REVISIT_MS.least),
        )
      }
    } finally {
      follower.close()
    }
  }

  /**
   * A first run begins with what the journal has, so the lack of a beginning is no gap. `--since` becomes a position,
   * so that a time such as "now" counts only once.
   */
  async #begin(): Promise<void> {
    const position = this.#position
    const { since } = this.#filters
    const start = since === undefined ? undefined : await this.#journalctl.lastBefore(since)
    const boots = [...(await this.#findEarlierBoots()), this.#currentBoot]
    const skipped = start === undefined ? 0 : boots.indexOf(start.boot)
    for (const [at, boot] of boots.entries()) {
      if (at < skipped) position.finish(boot)
      else if (boot === start?.boot) position.spanOf(boot).after = markAt(start)
      else if (at - skipped > BOOTS_AHEAD && boot !== this.#currentBoot) continue
      else if (!(await this.#beginBoot(boot, false)) && boot !== this.#currentBoot) {
        position.finish(boot)
        position.park({ boot, isSettled: true })
      }
    }
    const place = start === undefined ? 'from its first entry' : `after ${formatTime(start)}`
    printToStderr(`no position for this prefix and these filters: reading the journal ${place}`)
    await this.#save()
  }

  /** Sets a mark before the first entry, so that a later vacuum shows as a gap. False if the boot has no entry. */
  async #beginBoot(boot: string, isWholeExpected: boolean): Promise<boolean> {
    const first = await this.#journalctl.outermostOf(boot, 'first')
    if (typeof first === 'string') return first === 'unknown'
    await this.#parkBeginning(boot, markAt(first), isWholeExpected)
    this.#position.spanOf(boot).after = markAt(cursorBefore(first))
    return true
  }

  /** A restart of journald may look like a beginning, so even a proven one is parked. */
  async #parkBeginning(boot: string, before: Mark, isWholeExpected: boolean): Promise<void> {
    const span: TrackedSpan = { boot, before, isSettled: true }
    if (isWholeExpected && this.#reader.canCount && !(await this.#journalctl.hasBeginning(boot)))
      span.gap = await this.#reportLoss(span, {})
    this.#position.park(span)
  }

  /** The unfinished ones: those that are begun, and then the others by the time of their last entry. */
  async #findEarlierBoots(): Promise<string[]> {
    this.#boots = await this.#journalctl.boots()
    const ends = new Map(this.#position.begunBoots.map((boot) => [boot, -1]))
    for (const boot of this.#boots) {
      if (ends.has(boot) || this.#position.isFinished(boot)) continue
      ends.set(boot, (await this.#journalctl.lastOf(boot))?.realtime ?? 0)
    }
    ends.delete(this.#currentBoot)
    return [...ends].sort(([, a], [, b]) => a - b).map(([boot]) => boot)
  }

  async #storeEarlierBoots(): Promise<void> {
    const position = this.#position
    const earlier = await this.#findEarlierBoots()
    position.forgetBootsExcept(this.#boots)
    const begin = async (boots: string[]): Promise<void> => {
      for (const boot of boots)
        if (position.spanOf(boot).after === undefined) await this.#beginBoot(boot, true)
    }
    await begin([...earlier.slice(0, BOOTS_AHEAD), this.#currentBoot])
    // `parked` changes meanwhile.
    for (const span of position.parked.slice()) {
      if (position.parked.includes(span) && (await this.#mayHaveEntries(span)))
        await this.#storeSpan(span)
    }
    for (const [at, boot] of earlier.entries()) {
      await begin(earlier.slice(at + BOOTS_AHEAD, at + BOOTS_AHEAD + 1))
      await this.#storeSpan(position.spanOf(boot))
    }
    await this.#save()
  }

  /** Spares most parked spans a round. */
  async #mayHaveEntries({ boot, after, before, isSettled, gap }: TrackedSpan): Promise<boolean> {
    if (!isSettled) return true
    if (!this.#boots.includes(boot)) return false
    const bound = after ?? before
    if (gap !== undefined || bound === undefined) return true
    const outermost = await this.#journalctl.outermostOf(boot, after ? 'last' : 'first')
    return typeof outermost === 'string' || outermost.text !== bound.cursor.text
  }

  /** Stores a span that cannot grow. */
  async #storeSpan(span: TrackedSpan): Promise<void> {
    let round: Round
    do round = await this.#storeRound(span)
    while (!round.isLast)
    if (span.isSettled) return
    span.isSettled = true
    if (round.loss) span.gap = await this.#reportLoss(span, round.loss)
    if (span.before === undefined) this.#position.finish(span.boot)
    if (span.before === undefined || round.loss) this.#position.park(span)
    else this.#position.unpark(span)
  }

  /** Stores the current boot until the earlier ones are worth another look. */
  async #follow(follower: JournalFollower, leastMs: number): Promise<void> {
    const span = this.#position.spanOf(this.#currentBoot)
    const startedAt = performance.now()
    let rotatedAt: number | undefined = monotonicNow()
    while (performance.now() - startedAt < REVISIT_MS.most) {
      const before = this.#reader.layout
      const { steps, isLast } = await this.#storeRound(span)
      const { layout } = this.#reader
      if (layout.fingerprint !== before.fingerprint) rotatedAt = monotonicNow()
      // If the filters pass nothing for long, a vacuum would take the stored mark, and the next run would see a gap.
      if (rotatedAt !== undefined && (span.after?.cursor.monotonic ?? 0) > rotatedAt) {
        rotatedAt = undefined
        await this.#save()
      }
      if (this.#reader.hasReturnedFiles && performance.now() - startedAt >= leastMs) return
      const hasFound = steps.some(({ entry }) => entry)
      if (isLast) await follower.wait(hasFound, this.#stop)
    }
  }

  async #storeRound(span: TrackedSpan): Promise<Round> {
    const round = await this.#reader.read(span)
    const [first] = round.steps
    if (first !== undefined) {
      const isWholeExpected = !span.isSettled || span.gap !== undefined
      this.#position.withdrawGap(span.gap)
      span.gap = span.isSettled = undefined
      if (span.after === undefined)
        await this.#parkBeginning(span.boot, first.mark, isWholeExpected)
    }
    const starts = round.steps.flatMap((step, at, all) =>
      at === 0 || step.loss || step.isDoubted !== all[at - 1]!.isDoubted ? [at] : [],
    )
    for (const [i, start] of starts.entries())
      await this.#storeSteps(span, round.steps.slice(start, starts[i + 1]))
    await this.#noteProgress()
    if (this.#position.toFields()[GAPS_FIELD] !== this.#saved[GAPS_FIELD]) await this.#save()
    return round
  }

  /** Only the first step has a loss, and all or none are doubted. */
  async #storeSteps(span: TrackedSpan, steps: Step[]): Promise<void> {
    const [first, last] = [steps[0]!, steps.at(-1)!]
    if (first.loss) {
      const hole = { boot: span.boot, after: span.after, before: first.mark, isSettled: true }
      this.#position.park({ ...hole, gap: await this.#reportLoss(hole, first.loss) })
    }
    const unread = steps.flatMap(({ isDoubted, entry, mark }) =>
      isDoubted && entry === undefined ? [mark.cursor.realtime] : [],
    )
    if (unread.length > 0) this.#reportGap(unread[0]!, unread.at(-1)!, unread.length)
    const kept = steps.filter(({ entry }) => entry !== undefined && !this.#isOwnLog(entry))
    let sent = this.#saved
    await this.#run.producer.send(
      kept.map(({ entry }) => entry!.line),
      (count) => {
        span.after = kept[count - 1]!.mark
        return (sent = this.#position.toFields())
      },
      (index) => {
        const { realtime } = kept[index]!.mark.cursor
        sent = {}
        this.#reportGap(realtime, realtime, 1)
      },
    )
    this.#saved = sent
    span.after = last.mark
  }

  /** Reports that a span lacks its entries. Returns the id of the gap. */
  async #reportLoss({ boot, after, before }: TrackedSpan, loss: Loss): Promise<number> {
    const [last, next] = [after?.cursor, before?.cursor]
    const flush = loss.before
    const overflow = flush && (await this.#journalctl.stepBack(flush.cursor, flush.copies + 1))
    const bootTime = next && next.realtime - next.monotonic
    const from = last?.realtime ?? bootTime ?? loss.since ?? Date.now() * 1000
    const to = next?.realtime ?? loss.until ?? (await this.#findNextBootTime(boot, from))
    if (last !== undefined && !this.#boots.includes(boot) && boot !== this.#currentBoot)
      printToStderr(
        `the journal has dropped the boot ${boot}: what it had after ${formatTime(last)} is not stored`,
      )
    return this.#reportGap(Math.min(from, overflow?.realtime ?? from), to, loss.count)
  }

  /** When the journal goes on after a boot that has lost its end. */
  async #findNextBootTime(ended: string, after: number): Promise<number> {
    let earliest = Math.max(after, Date.now() * 1000)
    for (const boot of this.#boots) {
      if (boot === ended || this.#position.isFinished(boot)) continue
      const first = await this.#journalctl.outermostOf(boot, 'first')
      if (typeof first !== 'string' && first.realtime > after)
        earliest = Math.min(earliest, first.realtime)
    }
    return earliest
  }

  /** The times are Unix microseconds, in any order: the clock may have gone back between them. */
  #reportGap(one: number, other: number, count: number | undefined): number {
    const gap = {
      from: Math.max(0, Math.floor(Math.min(one, other) / 1000)),
      to: Math.ceil(Math.max(one, other) / 1000),
      ...(count !== undefined && { count }),
      at: Date.now(),
    }
    const doubt = selectsAll(this.#filters) ? '' : '; some may have passed the filters'
    printToStderr(`the journal has dropped entries that were not read: ${formatGap(gap)}${doubt}`)
    return this.#position.addGap(gap)
  }

  async #save(): Promise<void> {
    const fields = this.#position.toFields()
    if (!isDeepStrictEqual(fields, this.#saved)) await this.#run.producer.sendPosition(fields)
    this.#saved = fields
  }

  /** A device that has lost power often sets its clock only after it has noticed the gap. */
  async #noteProgress(): Promise<void> {
    const now = performance.now()
    if (now - this.#heartbeat.at < HEARTBEAT_MS) return
    const clockBase = Date.now() - now
    const stepMs = Math.round(clockBase - this.#heartbeat.clockBase)
    if (Math.abs(stepMs) >= CLOCK_STEP_MS)
      this.#position.shiftGaps(Date.now() - stepMs - RECENT_MS, stepMs)
    this.#heartbeat = { at: now, clockBase }
    await this.#run.producer.sendHeartbeat()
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

function formatTime({ realtime }: Cursor): string {
  return new Date(realtime / 1000).toISOString()
}
