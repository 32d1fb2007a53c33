/**
 * Whether the journal lacks entries between two that it shows. journald numbers the entries of a boot with one counter, so a
 * skipped number is a loss, unless one of these explains it:
 *
 * - A flush from /run to /var renumbers. Before systemd 254 the copies get low numbers, and the counter then goes on where it
 *   was. Some later releases give each copy a new number, and others begin to count anew.
 * - A write that finds its file full has used a number, and is repeated in the next file.
 * - Before systemd 254 a restart forgets the counter, until the file of some user raises it again.
 */
import type { Cursor, Mark } from './journal-cursor.ts'
import type { FileHeader } from './journal-files.ts'

/** journald's own entries that may stand between the copies and its report of the flush. */
const REPORT_DISTANCE_MAX = 2

/** journald's report of a flush, which follows the copies. */
export interface Flush {
  cursor: Cursor
  copies: number
}

export interface Evidence {
  headers: readonly FileHeader[]
  /** Those of the boot. */
  flushes: readonly Flush[]
  /** The cursors that continue the numbers of their own series, although another series came between. */
  resumed: ReadonlySet<string>
}

export interface Loss {
  count?: number
  /** Unix microseconds, where no entry bounds the loss. */
  since?: number
  until?: number
  /** /run has overflowed, so the entries were lost before these copies. */
  before?: Flush
}

export function isConsecutive(a: Cursor, b: Cursor): boolean {
  return b.number === a.number + 1
}

/** What is missing from `from` to the next entry that is listed, and the `lead` of that one. `isFound` says whether the entry of `from` still exists. */
export function judgeStep(
  from: Mark,
  isFound: boolean,
  next: Cursor,
  { headers, flushes, resumed }: Evidence,
): { lead: number; loss?: Loss | undefined } {
  const skipped = next.number - from.cursor.number - 1
  if (skipped === 0) return { lead: from.lead }
  if (skipped < 0) {
    const isCopy = flushes.some(({ cursor }) => cursor.monotonic >= next.monotonic)
    const loss = judgeEnd(from.cursor, isFound, headers, next)
    return { lead: isCopy ? from.lead - skipped : 0, loss }
  }
  const reportAt = (distanceOf: (flush: Flush) => number): Flush | undefined =>
    flushes.find((flush) => {
      const distance = flush.cursor.number - next.number - distanceOf(flush)
      return flush.cursor.series === next.series && distance >= 0 && distance <= REPORT_DISTANCE_MAX
    })
  const lossOf = (count: number, more?: Loss) => ({
    lead: 0,
    loss: count > 0 ? { count, ...more } : undefined,
  })
  const ended = reportAt(() => 0)
  if (ended !== undefined && isFound && ended.cursor.monotonic === next.monotonic)
    return lossOf(skipped - from.lead, { before: ended })
  const begun = reportAt(({ copies }) => copies)
  if (begun !== undefined && skipped >= begun.copies && begun.cursor.series === from.cursor.series)
    return lossOf(skipped - begun.copies)
  const isRepeatedWrite =
    skipped === 1 &&
    headers.some(
      ({ series, headNumber }) => series === next.series && headNumber === next.number,
    ) &&
    headers.some(
      ({ series, tailNumber }) => series === next.series && tailNumber === next.number - 1,
    )
  if (isRepeatedWrite) return { lead: from.lead }
  return lossOf(resumed.has(next.text) ? 0 : skipped)
}

/** What is missing after `last`, where numbers do not tell: up to `next`, or to the end of the boot. */
export function judgeEnd(
  last: Cursor,
  isFound: boolean,
  headers: readonly FileHeader[],
  next?: Cursor,
): Loss | undefined {
  const longer = headers.filter((file) => endsBetween(file, last, next))
  if (longer.length === 0) return isFound ? undefined : {}
  return {
    count: Math.max(...longer.map(({ tailNumber }) => tailNumber)) - last.number,
    until: Math.max(...longer.map(({ tailRealtime }) => tailRealtime)),
  }
}

/** Whether the last entry of a file is after `last` in its boot, and before `next`. The boot of a header alone may be stale. */
export function endsBetween(file: FileHeader, last: Cursor, next?: Cursor): boolean {
  return (
    file.boot === last.boot &&
    file.tailNumber > last.number &&
    file.tailMonotonic >= last.monotonic &&
    (file.series === last.series || file.tailRealtime >= last.realtime) &&
    (next === undefined || (file.tailMonotonic <= next.monotonic && !spans(file, next)))
  )
}

/** Before systemd 254 a file goes on after a reboot, and its header then says nothing of the end of the boot of `last`. */
export function outlasts(file: FileHeader, last: Cursor): boolean {
  return (
    file.boot !== last.boot &&
    file.tailNumber > last.number &&
    (file.series === last.series
      ? file.headNumber <= last.number
      : file.headRealtime <= last.realtime && last.realtime <= file.tailRealtime)
  )
}

/** Whether the number of a cursor lies within a file of its series. */
export function spans(file: FileHeader, { series, number }: Cursor): boolean {
  return file.series === series && file.headNumber <= number && number <= file.tailNumber
}
