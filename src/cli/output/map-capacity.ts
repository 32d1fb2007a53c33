/** How many small readings, or entries of the journal, fit into a named map. Tests fill real maps to check these estimates. */
import { formatSize } from '../../config/units.ts'
import { formatNumber, formatTimeSpan } from '../../text/quantities.ts'

/** At most what a map is charged for a string with a short value, under a key of `append` or with a fixed TTL. */
const READING_BYTES = 340
/** The same for a typical entry of `append --journal`, with the twenty or so fields that journald adds. */
const JOURNAL_ENTRY_BYTES = 1_040
const MINUTE_MS = 60_000

export function describeMapCapacity(bytesMax: number): string {
  const readings = roundDown(bytesMax / READING_BYTES)
  const entries = roundDown(bytesMax / JOURNAL_ENTRY_BYTES)
  return (
    `an own map of ${formatSize(bytesMax)} holds about ${formatNumber(readings)} small readings: ` +
    `${formatTimeSpan(readings * MINUTE_MS)} at one a minute. It holds about ${formatNumber(entries)} journal entries. ` +
    'For a longer outage or TTL, raise --size'
  )
}

/** To two significant digits: an estimate must not promise more than fits. */
function roundDown(count: number): number {
  const unit = 10 ** Math.max(String(Math.floor(count)).length - 2, 0)
  return Math.floor(count / unit) * unit
}
