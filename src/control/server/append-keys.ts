/**
 * The keys of appended values: PREFIX, then `20261228T013148.123Z-0007-5f3a9c01b2de`.
 *
 * The time and the counter are a hybrid logical clock, so keys sort in the order of the appends
 * even if the wall clock steps back. The last part is random for each batch, so uniqueness depends
 * on no clock and no stored state.
 */
import { randomBytes } from 'node:crypto'
import type { DaemonMap, EntryView, KeyRange } from '../../api/daemon.ts'
import { EARLIEST_DATE } from '../../version.ts'

const SUFFIX = /^(\d{4})(\d\d)(\d\dT\d\d)(\d\d)(\d\d\.\d{3}Z)-(\d{4})-[\da-f]{12}$/
const COUNTERS = 10_000
const RANDOM_BYTES = 6
/** A later year would have five digits, and sort first. */
const LATEST_MS = Date.UTC(9999, 0)
/** How many of the greatest keys are searched for an appended one. */
const NEWEST_KEYS = 16

/** The time and the counter as one number: `ms * COUNTERS + counter`. */
export type KeyTimestamp = bigint

/** The keys with a digit after the prefix. */
export function appendedKeyRange(prefix: Uint8Array): KeyRange {
  const bound = (character: string): Buffer => Buffer.concat([prefix, Buffer.from(character)])
  return { prefix, from: bound('0'), before: bound(':') }
}

/** Undefined unless an append has made the key. */
export function parseKeyTimestamp(
  { key }: EntryView,
  prefix: Uint8Array,
): KeyTimestamp | undefined {
  return parseSuffixTimestamp(Buffer.from(key.subarray(prefix.length)).toString('latin1'))
}

export function parseSuffixTimestamp(suffix: string): KeyTimestamp | undefined {
  const parts = SUFFIX.exec(suffix)
  if (parts === null) return undefined
  const [, year, month, dayAndHour, minute, rest, counter] = parts
  const ms = Date.parse(`${year}-${month}-${dayAndHour}:${minute}:${rest}`)
  return ms < LATEST_MS ? msToKeyTimestamp(ms) + BigInt(counter!) : undefined
}

/**
 * The least timestamp for a new key. Keys of other daemons count only while the local clock is unset:
 * otherwise one fast clock would move the keys of every writer into the future.
 */
export function nextKeyTimestamp(
  map: DaemonMap,
  prefix: Uint8Array,
  localPeerId: string,
  now: number,
): KeyTimestamp {
  const byClock = msToKeyTimestamp(Math.min(Math.max(now, 0), LATEST_MS))
  for (const entry of map.scan({
    ...appendedKeyRange(prefix),
    reverse: true,
    limit: NEWEST_KEYS,
  })) {
    const timestamp = parseKeyTimestamp(entry, prefix)
    if (timestamp === undefined) continue
    if (timestamp < byClock) break
    if (now < EARLIEST_DATE || entry.siblings[0]!.writer === localPeerId) return timestamp + 1n
  }
  return byClock
}

/** What follows the prefix in the keys of one batch. */
export function generateKeySuffixes(first: KeyTimestamp, count: number): string[] {
  const random = randomBytes(RANDOM_BYTES).toString('hex')
  const [ms, counter] = [Number(first / BigInt(COUNTERS)), Number(first % BigInt(COUNTERS))]
  let time = ''
  return Array.from({ length: count }, (_, index) => {
    const at = counter + index
    if (index === 0 || at % COUNTERS === 0)
      time = new Date(ms + Math.floor(at / COUNTERS)).toISOString().replaceAll(/[-:]/g, '')
    return `${time}-${String(at % COUNTERS).padStart(4, '0')}-${random}`
  })
}

function msToKeyTimestamp(ms: number): KeyTimestamp {
  return BigInt(ms) * BigInt(COUNTERS)
}
