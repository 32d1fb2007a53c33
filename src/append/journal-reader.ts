/**
 * Reads the next entries of a span, and finds out what is missing among them.
 *
 * A round lists all entries, whatever the filters, because only their numbers show that none was left out. If the numbers
 * skip, or a span ends, it asks the headers of the files, and lists the files in question again without any index. A round
 * counts only if no file was added, renamed or removed meanwhile.
 */
import { setTimeout } from 'node:timers/promises'

import {
  endsBetween,
  isConsecutive,
  judgeEnd,
  judgeStep,
  outlasts,
  spans,
} from './journal-continuity.ts'
import type { Evidence, Loss } from './journal-continuity.ts'
import { inWrittenOrder, moveMark, splitAt } from './journal-cursor.ts'
import type { Cursor, Mark } from './journal-cursor.ts'
import { hasReturnedFiles, isFlushing, readLayout } from './journal-files.ts'
import type { FileHeader, Layout } from './journal-files.ts'
import { selectsAll } from './journal-filters.ts'
import type { JournalFilters } from './journal-filters.ts'
import { selectEntries } from './journal-selection.ts'
import type { Step } from './journal-selection.ts'
import { ONLY_CURSORS } from './journalctl.ts'
import type { JournalEntry, Journalctl, Outcome } from './journalctl.ts'

/** A listing ends with the moment in which it reaches one of these. journald's read buffer bounds a moment. */
const ROUND_ENTRIES = 5_000
const ROUND_BYTES = 4 * 1024 * 1024
const FLUSH_POLL_MS = 200
/** A flush that takes longer was interrupted. */
const FLUSH_WAIT_MS = 60_000

/** Entries of one boot. A missing bound is its beginning, or its end. */
export interface Span {
  boot: string
  after?: Mark | undefined
  before?: Mark | undefined
}

export interface Round {
  steps: Step[]
  /** Whether the journal shows no further entry of the span. */
  isLast: boolean
  /** In the last round of a span that cannot grow: what is missing at its end. */
  loss?: Loss | undefined
}

interface Listing extends Outcome {
  entries: JournalEntry[]
  /** The monotonic time up to which it goes. Infinity if journalctl has ended it. */
  horizon: number
}

/** The listed entries within a span. */
interface View {
  /** The bounds of the span as the journal has them now. */
  after: Mark | undefined
  isFound: boolean
  entries: (JournalEntry & { nth: number })[]
  before: Cursor | undefined
  isLast: boolean
}

export class JournalReader {
  /** As of the last round. */
  layout: Layout
  /** Set when a round finds files that may hold old entries. The caller resets it. */
  hasReturnedFiles = false
  readonly #journalctl: Journalctl
  readonly #filters: JournalFilters
  readonly #currentBoot: string
  readonly #stop: AbortSignal
  /** The latest monotonic time of the current boot that was listed. It helps in a time namespace, whose clock may lag. */
  #latestListed = 0
  #flushingSince: number | undefined
  /** The paths of the files that journalctl has given up. */
  #damaged = new Set<string>()

  constructor(journalctl: Journalctl, filters: JournalFilters, boot: string, stop: AbortSignal) {
    this.#journalctl = journalctl
    this.#filters = filters
    this.#currentBoot = boot
    this.#stop = stop
    this.layout = readLayout(journalctl.namespace)
  }

  /** Skipped numbers prove nothing if some files are hidden, or if several journalds count. */
  get canCount(): boolean {
    return !this.layout.hasHiddenFiles && !/^[*+]/.test(this.#journalctl.namespace ?? '')
  }

  async read(span: Span): Promise<Round> {
    for (;;) {
      const layout = readLayout(this.#journalctl.namespace)
      if (layout.fingerprint !== this.layout.fingerprint) this.#flushingSince = undefined
      this.hasReturnedFiles ||= hasReturnedFiles(this.layout, layout)
      this.layout = layout
      this.#damaged = new Set([...layout.files.values()].filter((file) => this.#damaged.has(file)))
      const isStable = (): boolean =>
        readLayout(this.#journalctl.namespace).fingerprint === layout.fingerprint
      const round = await this.#attempt(span).catch((error: unknown) => {
        // journalctl fails for a file that has just gone.
        if (this.#stop.aborted || isStable()) throw error
      })
      if (round === 'flushing') await setTimeout(FLUSH_POLL_MS)
      else if (round !== undefined && isStable()) return round
    }
  }

  async #attempt(span: Span): Promise<Round | 'flushing'> {
    const { boot, after } = span
    const canGrow = boot === this.#currentBoot && span.before === undefined
    // A listing may overlook what is written while it runs, and show a later entry of another file.
    const written = canGrow ? Math.max(monotonicNow(), this.#latestListed) : Infinity
    const seek = after && `--cursor=b=${boot};m=${hex(after.cursor.monotonic - 1)}`
    const listings = [await this.#list([`_BOOT_ID=${boot}`, ...(seek ? [seek] : [])], span)]
    const { entries, abandoned, isAborted } = listings[0]!
    for (const file of abandoned) this.#damaged.add(file)
    if (canGrow) this.#latestListed = entries.at(-1)?.cursor.monotonic ?? 0
    let view = viewOf(listings, span, written)
    let evidence: Evidence = { headers: [], flushes: [], resumed: new Set() }
    const isEnd = (): boolean => view.isLast && !canGrow
    if (this.#breaks(view).length > 0 || abandoned.size > 0 || isAborted || isEnd()) {
      const headers = await this.#journalctl.headers()
      if (this.#awaitsFlush(headers)) return 'flushing'
      const flushes = this.#breaks(view).length > 0 ? await this.#journalctl.flushes(boot) : []
      evidence = { headers, flushes, resumed: await this.#findResumed(view, headers) }
      const suspects = this.#suspectFiles(view, boot, isEnd() || isAborted, abandoned, evidence)
      for (const file of suspects) listings.push(await this.#list([`--file=${file.path}`], span))
      if (suspects.length > 0) {
        view = viewOf(listings, span, written)
        evidence.flushes = await this.#journalctl.flushes(boot)
        evidence.resumed = await this.#findResumed(view, headers)
      }
    }
    const all = this.#walk(view, evidence)
    const known = { damaged: this.#damaged, currentBoot: this.#currentBoot }
    const steps = selectsAll(this.#filters)
      ? all
      : await selectEntries(this.#journalctl, this.#filters, all, known)
    const isLast = view.isLast && steps.length === all.length
    const isJudged = isLast && !canGrow
    return {
      steps,
      isLast,
      loss: isJudged ? await this.#judgeEnd(boot, view, all, evidence) : undefined,
    }
  }

  async #list(args: string[], { boot, after, before }: Span): Promise<Listing> {
    const start = after?.cursor.monotonic ?? -1
    const end = before?.cursor.monotonic ?? Infinity
    const listing: Omit<Listing, keyof Outcome> = { entries: [], horizon: Infinity }
    const size = { entries: 0, bytes: 0 }
    let latest: number | undefined
    let foreign = 0
    const fields = selectsAll(this.#filters) ? this.#journalctl.storedFields : ONLY_CURSORS
    const outcome = await this.#journalctl.list([...args, ...fields], (entry) => {
      if (entry === undefined) return true
      const { cursor, line } = entry
      // One entry of another boot may only be torn.
      foreign = cursor.boot === boot ? 0 : foreign + 1
      if (foreign > 0) return latest === undefined || foreign === 1
      const isFull = size.entries >= ROUND_ENTRIES || size.bytes >= ROUND_BYTES
      if (cursor.monotonic > end) return false
      if (isFull && cursor.monotonic > latest!) {
        listing.horizon = latest!
        return false
      }
      latest = Math.max(latest ?? 0, cursor.monotonic)
      if (cursor.monotonic >= start) listing.entries.push(entry)
      if (cursor.monotonic > start) {
        size.entries++
        size.bytes += line.length
      }
      return true
    })
    return { ...listing, ...outcome }
  }

  /** The neighbours whose numbers are not consecutive. */
  #breaks({ after, entries, before }: View): [Cursor, Cursor][] {
    if (!this.canCount) return []
    const all = [after?.cursor ?? [], entries.map(({ cursor }) => cursor), before ?? []].flat()
    return all.slice(1).flatMap((b, at) => (isConsecutive(all[at]!, b) ? [] : [[all[at]!, b]]))
  }

  #awaitsFlush(headers: readonly FileHeader[]): boolean {
    if (isFlushing(headers)) this.#flushingSince ??= performance.now()
    else this.#flushingSince = undefined
    return performance.now() - (this.#flushingSince ?? -Infinity) < FLUSH_WAIT_MS
  }

  /** Only the first break into each series is looked up: it raises the counter for all. */
  async #findResumed(view: View, headers: readonly FileHeader[]): Promise<Set<string>> {
    const resumed = new Set<string>()
    const asked = new Set<string>()
    for (const [a, b] of this.#breaks(view)) {
      if (b.number < a.number) asked.clear()
      if (a.series === b.series || b.number < a.number || asked.has(b.series)) continue
      asked.add(b.series)
      const file = headers.find((one) => spans(one, { ...b, number: b.number - 1 }))
      const previous = file && (await this.#journalctl.numbered(file, b.number - 1))
      if (previous === undefined || !isConsecutive(previous, b)) continue
      if (previous.boot !== b.boot || previous.monotonic <= a.monotonic) resumed.add(b.text)
    }
    return resumed
  }

  /** The files that may hold entries of the span which the listing lacks. */
  #suspectFiles(
    view: View,
    boot: string,
    isEnd: boolean,
    abandoned: ReadonlySet<string>,
    evidence: Evidence,
  ): FileHeader[] {
    const steps = this.#walk(view, evidence)
    const holes = steps.flatMap(({ mark, loss }, at) =>
      loss ? [[(steps[at - 1]?.mark ?? view.after!).cursor, mark.cursor] as const] : [],
    )
    const start = view.after?.cursor
    const last = steps.at(-1)?.mark.cursor ?? start
    if (last && view.before && !isConsecutive(last, view.before)) holes.push([last, view.before])
    const fills = (file: FileHeader, [a, b]: readonly [Cursor, Cursor]): boolean =>
      endsBetween(file, a, b) ||
      ((file.boot === boot || file.series === a.series || file.series === b.series) &&
        file.headNumber < b.number &&
        file.tailNumber > a.number)
    const goesBeyond = (file: FileHeader, cursor: Cursor | undefined): boolean =>
      cursor === undefined
        ? file.boot === boot
        : file.boot === boot
          ? file.tailMonotonic >= cursor.monotonic
          : outlasts(file, cursor)
    return evidence.headers.filter(
      (file) =>
        holes.some((hole) => fills(file, hole)) ||
        (abandoned.has(file.path) &&
          (!start || goesBeyond(file, start) || goesBeyond(file, last))) ||
        (isEnd && this.#damaged.has(file.path) && last !== undefined && outlasts(file, last)) ||
        (isEnd &&
          view.before === undefined &&
          (last && (view.isFound || steps.length > 0)
            ? endsBetween(file, last)
            : goesBeyond(file, last))),
    )
  }

  #walk({ after, isFound, entries }: View, evidence: Evidence): Step[] {
    let previous = after
    return entries.map((entry, at) => {
      const { cursor, nth } = entry
      const { lead, loss } = this.#judgeStep(previous, isFound || at > 0, cursor, evidence)
      previous = { cursor, nth, lead }
      return { mark: previous, entry, loss }
    })
  }

  #judgeStep(
    from: Mark | undefined,
    isFound: boolean,
    next: Cursor,
    evidence: Evidence,
  ): ReturnType<typeof judgeStep> {
    if (from === undefined) return { lead: 0 }
    if (this.canCount) return judgeStep(from, isFound, next, evidence)
    return { lead: 0, loss: isFound || isConsecutive(from.cursor, next) ? undefined : {} }
  }

  async #judgeEnd(
    boot: string,
    view: View,
    steps: Step[],
    evidence: Evidence,
  ): Promise<Loss | undefined> {
    const last = steps.at(-1)?.mark ?? view.after
    const isFound = view.isFound || steps.length > 0
    if (last === undefined) {
      const file = evidence.headers.find((one) => one.boot === boot)
      return file ? { since: file.headRealtime, until: file.tailRealtime } : {}
    }
    if (view.before !== undefined) return this.#judgeStep(last, isFound, view.before, evidence).loss
    const loss = judgeEnd(last.cursor, isFound, evidence.headers)
    if (loss !== undefined || !this.canCount) return loss
    for (const file of evidence.headers.filter((one) => outlasts(one, last.cursor)))
      if (!(await this.#hasOnlyLaterBootsAfter(file, last.cursor))) return {}
    // A vacuum takes the system's file before those of users, although it may end later.
    return (await this.#journalctl.hasSystemEntry(boot)) ? undefined : {}
  }

  async #hasOnlyLaterBootsAfter(file: FileHeader, last: Cursor): Promise<boolean> {
    const next = await this.#journalctl.numbered(file, last.number + 1)
    if (next?.boot === last.boot) this.#damaged.add(file.path)
    else if (next !== undefined && isConsecutive(last, next)) return true
    return !this.#damaged.has(file.path)
  }
}

function viewOf(listings: readonly Listing[], { after, before }: Span, written: number): View {
  const horizon = Math.min(...listings.map((listing) => listing.horizon))
  const listed = listings.flatMap(({ entries }) => entries)
  const all = inWrittenOrder(
    listed.filter(({ cursor }) => cursor.monotonic <= Math.min(horizon, written)),
  )
  const start = after && splitAt(all, after)
  const isLast = horizon >= (before?.cursor.monotonic ?? Infinity)
  const end = before && isLast ? splitAt(start?.later ?? all, before) : undefined
  return {
    after: after && moveMark(after, start!.own?.cursor, start!.later[0]?.cursor),
    isFound: start?.own !== undefined,
    entries: end?.earlier ?? start?.later ?? all,
    before: end && (end.own ?? before!).cursor,
    isLast,
  }
}

function hex(number: number): string {
  return Math.max(number, 0).toString(16)
}

/** Microseconds on the clock of `Cursor.monotonic`. */
export function monotonicNow(): number {
  return Number(process.hrtime.bigint() / 1000n)
}
