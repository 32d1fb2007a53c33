/** The cursors of journal entries. They are compared only within one boot, and never by the wall clock. */

export interface Cursor {
  text: string
  boot: string
  /** All series of a boot share one counter. An entry gets another series and number when journald flushes it from /run to /var. */
  series: string
  number: number
  /** Microseconds since the boot. It never falls, and a flush keeps it. Entries that were logged together have the same. */
  monotonic: number
  /** Unix microseconds. */
  realtime: number
  hash: string
}

const CURSOR = /^s=(\w+);i=(\w+);b=(\w+);m=(\w+);t=(\w+);x=(\w+)/

export function parseCursor(text: string): Cursor | undefined {
  const [, series, number, boot, monotonic, realtime, hash] = CURSOR.exec(text) ?? []
  if (hash === undefined) return undefined
  return {
    text,
    boot: boot!,
    series: series!,
    number: Number.parseInt(number!, 16),
    monotonic: Number.parseInt(monotonic!, 16),
    realtime: Number.parseInt(realtime!, 16),
    hash,
  }
}

/** The place just before an entry. */
export function cursorBefore({ series, number, boot, monotonic, realtime }: Cursor): Cursor {
  const [i, m, t] = [number - 1, monotonic - 1, realtime].map((one) =>
    Math.max(one, 0).toString(16),
  )
  return parseCursor(`s=${series};i=${i};b=${boot};m=${m};t=${t};x=0`)!
}

function isBeforeEntry({ hash }: Cursor): boolean {
  return hash === '0'
}

/** A place in a boot, just after an entry. It is found again after a flush. */
export interface Mark {
  cursor: Cursor
  /** Counts the entries of one moment that have the same hash, from 1. */
  nth: number
  /** How far journald's counter is ahead of `cursor.number`, among the renumbered entries of a flush. */
  lead: number
}

export function markAt(cursor: Cursor): Mark {
  return { cursor, nth: 1, lead: 0 }
}

/**
 * The entries of one boot as journald wrote them, each once. journalctl interleaves two series of one moment by hash, and
 * trusts the numbers of one series although a flush has used them again.
 */
export function inWrittenOrder<Entry extends { cursor: Cursor }>(
  entries: readonly Entry[],
): (Entry & { nth: number })[] {
  const unique = [...new Map(entries.map((entry) => [entry.cursor.text, entry])).values()]
  unique.sort(({ cursor: a }, { cursor: b }) => a.monotonic - b.monotonic || a.number - b.number)
  return groupBy(unique, ({ cursor }) => cursor.monotonic).flatMap((moment) => {
    const counts = new Map<string, number>()
    return groupBy(moment, ({ cursor }) => cursor.series)
      .sort(compareRuns)
      .flat()
      .map((entry) => {
        const nth = (counts.get(entry.cursor.hash) ?? 0) + 1
        counts.set(entry.cursor.hash, nth)
        return Object.assign(entry, { nth })
      })
  })
}

/** A run that does not continue the other has begun to count anew. */
function compareRuns(a: { cursor: Cursor }[], b: { cursor: Cursor }[]): number {
  const distance = a[0]!.cursor.number - b[0]!.cursor.number
  const [lower, higher] = distance < 0 ? [a, b] : [b, a]
  return lower.at(-1)!.cursor.number + 1 === higher[0]!.cursor.number ? distance : -distance
}

function groupBy<T>(all: readonly T[], keyOf: (one: T) => unknown): T[][] {
  return [...Map.groupBy(all, keyOf).values()]
}

/**
 * Splits entries in written order at a mark. `own` is the entry of the mark, or its flushed copy. Without it, the entries of
 * its moment in other series are on neither side: they may be copies of stored ones.
 */
export function splitAt<Entry extends { cursor: Cursor; nth: number }>(
  entries: readonly Entry[],
  { cursor: mark, nth }: Mark,
): { earlier: Entry[]; own?: Entry; later: Entry[] } {
  const alike = entries.filter(
    ({ cursor }) => cursor.monotonic === mark.monotonic && cursor.hash === mark.hash,
  )
  const own =
    alike.find(({ cursor }) => cursor.text === mark.text) ?? alike.find((one) => one.nth === nth)
  if (own !== undefined) {
    const at = entries.indexOf(own)
    return { earlier: entries.slice(0, at), own, later: entries.slice(at + 1) }
  }
  const moment = mark.monotonic + (isBeforeEntry(mark) ? 1 : 0)
  const sideOf = ({ cursor }: Entry): number =>
    cursor.monotonic - moment ||
    (cursor.series === mark.series ? cursor.number - mark.number : moment - mark.monotonic)
  return {
    earlier: entries.filter((entry) => sideOf(entry) < 0),
    later: entries.filter((entry) => sideOf(entry) > 0),
  }
}

/** A mark as the journal numbers it now, given its own entry and the next one. */
export function moveMark(mark: Mark, own: Cursor | undefined, next: Cursor | undefined): Mark {
  const { series, monotonic } = mark.cursor
  // A mark of `cursorBefore` has no entry, and moves with the one after it.
  const isBeforeCopy =
    isBeforeEntry(mark.cursor) && next?.monotonic === monotonic + 1 && next.series !== series
  const cursor = isBeforeCopy ? cursorBefore(next) : (own ?? mark.cursor)
  return { ...mark, cursor, lead: Math.max(0, mark.cursor.number + mark.lead - cursor.number) }
}
