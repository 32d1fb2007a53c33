/** How many small readings fit into a named map. A test fills a real map to check this estimate. */
import { formatSize } from '../../config/units.ts'
import { formatNumber, formatTimeSpan } from '../../text/quantities.ts'

/** At most what a map is charged for a string with a short value, under a key of `append` or with a fixed TTL. */
const READING_BYTES = 340
const MINUTE_MS = 60_000

export function describeMapCapacity(bytesMax: number): string {
  const exact = Math.floor(bytesMax / READING_BYTES)
  // Two significant digits, rounded down: the estimate must not promise more than fits.
  const unit = 10 ** (String(exact).length - 2)
  const readings = Math.floor(exact / unit) * unit
  return (
    `an own map of ${formatSize(bytesMax)} holds about ${formatNumber(readings)} small readings: ` +
    `${formatTimeSpan(readings * MINUTE_MS)} at one a minute. For a longer outage or TTL, raise --size`
  )
}
