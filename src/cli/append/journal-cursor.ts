/** The cursors of journal entries. They are compared only within one boot, and never by the wall clock. */

export interface Cursor {
  text: string
  boot: string
  /** Cursors with the same series are ordered by `number`. All series of a boot share one counter. */
  series: string
  number: number
  /** Microseconds since the boot. Entries that were logged together have the same. */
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

/** An entry gets another series and number when journald moves it from /run to /var. */
export function isSameEntry(a: Cursor, b: Cursor): boolean {
  return a.series === b.series
    ? a.number === b.number
    : a.monotonic === b.monotonic && a.hash === b.hash
}

/** In different series, entries of the same moment have no order: each counts as not after the other. */
export function isAfter(a: Cursor, b: Cursor): boolean {
  return a.series === b.series ? a.number > b.number : a.monotonic > b.monotonic
}

export function formatCursorTime({ realtime }: Cursor): string {
  return new Date(realtime / 1000).toISOString()
}
