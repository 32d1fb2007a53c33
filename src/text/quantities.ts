/** Human-readable quantities. */

const SECOND_MS = 1000
const MINUTE_MS = 60 * SECOND_MS
const HOUR_MS = 60 * MINUTE_MS
const DAY_MS = 24 * HOUR_MS

/** A span of time in at most two units: `3h 12m`. */
export function formatTimeSpan(ms: number): string {
  if (ms < SECOND_MS) return `${Math.max(0, Math.round(ms))}ms`
  if (ms < MINUTE_MS) return `${Math.floor(ms / SECOND_MS)}s`
  if (ms < HOUR_MS) return formatDurationInTwoUnits(ms, MINUTE_MS, 'm', SECOND_MS, 's')
  if (ms < DAY_MS) return formatDurationInTwoUnits(ms, HOUR_MS, 'h', MINUTE_MS, 'm')
  return formatDurationInTwoUnits(ms, DAY_MS, 'd', HOUR_MS, 'h')
}

function formatDurationInTwoUnits(
  ms: number,
  majorUnitMs: number,
  majorSuffix: string,
  minorUnitMs: number,
  minorSuffix: string,
) {
  const rest = Math.floor((ms % majorUnitMs) / minorUnitMs)
  return `${Math.floor(ms / majorUnitMs)}${majorSuffix}${rest === 0 ? '' : ` ${rest}${minorSuffix}`}`
}

/** `3.4 MiB` */
export function formatByteSize(bytes: number): string {
  const units = ['bytes', 'KiB', 'MiB', 'GiB', 'TiB']
  // What would be rounded to 1024.0 takes the next unit.
  const power = bytes < 1024 ? 0 : Math.min(4, Math.floor(Math.log2(bytes * (1024 / 1023.95)) / 10))
  if (power === 0) return bytes === 1 ? '1 byte' : `${bytes} bytes`
  return `${(bytes / 1024 ** power).toFixed(1)} ${units[power]}`
}

export function formatNumber(value: number): string {
  return value.toLocaleString('en-US')
}

/** `1 key`, `2,503 keys` */
export function formatCount(value: number, one: string, many = `${one}s`): string {
  return `${formatNumber(value)} ${value === 1 ? one : many}`
}

/** A moment, and how long ago it was. */
export function formatInstant(ms: number, now: number): string {
  return `${new Date(ms).toISOString()} (${formatTimeSpan(now - ms)} ago)`
}

/** An address without the peer id at its end: people know a daemon by its name. */
export function stripPeerId(address: string): string {
  return address.replace(/\/p2p\/[^/]+$/, '')
}
