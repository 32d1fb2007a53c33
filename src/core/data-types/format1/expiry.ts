/**
 * How data format 1 (the legacy format) stores the TTL of a counter, hash or set. Such a TTL never
 * affects an item in data format 2.
 *
 * An expired key can be recreated while its old items are still stored. Those items must not be
 * removed: a partitioned daemon may have extended the TTL, and the removal would reach that daemon
 * later. They are hidden instead.
 *
 * To tell old items from new ones, each lifetime of the key, a *key generation*, has an id. Items
 * have no field for this id, so it is encoded as the last four digits of their expiry time.
 *
 * The TTL is an item of its own, with the value `deadline;live;ended`. `live` and `ended` list one
 * expiry time per generation, and reads hide the items of the ended generations. Empty trailing
 * parts are omitted. The TTL item's own expiry identifies the current generation, so neither list
 * repeats it.
 *
 * Among concurrent TTL items the latest deadline wins, and a generation is live if any of them
 * lists it as live.
 */
import type { Item } from '../../map/item.ts'

const GENERATION_ID_COUNT = 10_000
/**
 * How many earlier lifetimes of a key its stored TTL may list. The limit keeps the value within
 * `TTL_VALUE_BYTES_MAX`, even after the lists of several daemons are merged.
 */
export const GENERATIONS_MAX = 64
/**
 * The maximum length of an encoded TTL. Peers may send anything, so a longer or malformed value is
 * read as "no TTL".
 */
const TTL_VALUE_BYTES_MAX = 4_096
const TTL_VALUE_PATTERN = /^(\d{1,16})?(?:;([\d,]*))?(?:;([\d,]*))?$/
/**
 * The greatest allowed expiry time. Encoding a key generation id in an expiry adds up to 9,999 ms,
 * and the sum must still be a safe integer.
 */
export const EXPIRY_MAX = Number.MAX_SAFE_INTEGER - GENERATION_ID_COUNT

/**
 * The live and the ended generations (lifetimes) of a key. Each is represented by the time at which
 * its last item expires, in wall-clock milliseconds.
 */
export interface KeyGenerationExpiries {
  live: readonly number[]
  ended: readonly number[]
}

export interface KeyTtl extends KeyGenerationExpiries {
  /**
   * The key's deadline in wall-clock milliseconds; 0 for never. Absent in the tombstone of a TTL.
   */
  until?: number
}

/**
 * Returns the TTL with the latest deadline. It wins among concurrent TTLs, so that one daemon's
 * shorter TTL cannot expire the fields or members that another daemon wrote.
 */
export function findLatestTtl(
  ttlItems: readonly Item[],
): { item: Item; until: number } | undefined {
  let latest: { item: Item; until: number } | undefined
  for (const item of ttlItems) {
    const { until } = decodeKeyTtl(item)
    if (until === undefined) continue
    if (latest === undefined || (until || Infinity) > (latest.until || Infinity)) {
      latest = { item, until }
    }
  }
  return latest
}

/**
 * Merges a key's concurrent TTL items, each of which lists the key's generations (lifetimes) as
 * live or ended. A generation is live if any TTL whose deadline has not passed lists it as live.
 * Generations whose items have all expired are omitted.
 */
export function mergeKeyGenerations(
  ttlItems: readonly Item[],
  wallMs: number,
): KeyGenerationExpiries {
  const live: number[] = []
  const ended: number[] = []
  for (const ttl of ttlItems.map(decodeKeyTtl)) {
    const { until = 0 } = ttl
    const isPast = until !== 0 && until <= wallMs
    ;(isPast ? ended : live).push(...ttl.live)
    ended.push(...ttl.ended)
  }
  const isUnexpired = (expiry: number): boolean => expiry > wallMs
  const liveIds = extractKeyGenerationIds(live)
  return {
    live: maxExpiryPerKeyGeneration(live.filter(isUnexpired)),
    ended: maxExpiryPerKeyGeneration(
      ended.filter((one) => isUnexpired(one) && !liveIds.has(extractKeyGenerationId(one))),
    ),
  }
}

/**
 * The latest expiry time that these TTL items have or list; 0 if there is none. Until that time, a
 * peer may still store one of them, or an older TTL of the same key.
 */
export function latestRecordedExpiry(ttlItems: readonly Item[]): number {
  const expiries = ttlItems.flatMap((item) => {
    const { live, ended } = decodeKeyTtl(item)
    return [item.expiry, ...live, ...ended]
  })
  return Math.max(0, ...expiries)
}

export function hasKeyGenerationId(expiry: number, generationIds: ReadonlySet<number>): boolean {
  return expiry !== 0 && generationIds.has(extractKeyGenerationId(expiry))
}

export function extractKeyGenerationIds(expiries: readonly number[]): ReadonlySet<number> {
  return new Set(expiries.map(extractKeyGenerationId))
}

function extractKeyGenerationId(expiry: number): number {
  return expiry % GENERATION_ID_COUNT
}

/**
 * Rounds `earliest` up to an expiry time whose last four digits are the wanted key generation id.
 * With `sameIdAs`, the id is that of this expiry time. Otherwise it is a new id, which no time in
 * `endedExpiries` has.
 */
export function encodeKeyGenerationInExpiry(
  earliest: number,
  sameIdAs: number | undefined,
  endedExpiries: readonly number[],
): number {
  if (sameIdAs !== undefined)
    return (
      earliest +
      ((extractKeyGenerationId(sameIdAs) - extractKeyGenerationId(earliest) + GENERATION_ID_COUNT) %
        GENERATION_ID_COUNT)
    )
  const endedIds = extractKeyGenerationIds(endedExpiries)
  for (let expiry = earliest; expiry < earliest + GENERATION_ID_COUNT; expiry++) {
    if (!endedIds.has(extractKeyGenerationId(expiry))) return expiry
  }
  return earliest
}

function maxExpiryPerKeyGeneration(expiries: readonly number[]): number[] {
  const latest = new Map<number, number>()
  for (const one of expiries)
    latest.set(
      extractKeyGenerationId(one),
      Math.max(one, latest.get(extractKeyGenerationId(one)) ?? 0),
    )
  return [...latest.values()]
}

/**
 * Encodes a key's TTL as `deadline;live;ended`. `itemExpiry` is the expiry of the item that will
 * store the result; 0 for never. The decoder adds it to `live`, so it is left out here.
 */
export function encodeKeyTtl({ until, live, ended }: KeyTtl, itemExpiry: number): Uint8Array {
  const others = maxExpiryPerKeyGeneration(live).filter(
    (one) => itemExpiry === 0 || extractKeyGenerationId(one) !== extractKeyGenerationId(itemExpiry),
  )
  const deadline = until === undefined ? '' : Math.floor(until)
  const text = [deadline, others.join(), maxExpiryPerKeyGeneration(ended).join()]
    .join(';')
    .replace(/;+$/, '')
  return new TextEncoder().encode(text)
}

export function decodeKeyTtl(item: Item): KeyTtl {
  const value = item.value()
  const text =
    value.length > TTL_VALUE_BYTES_MAX
      ? null
      : TTL_VALUE_PATTERN.exec(String.fromCharCode(...value))
  const [, until, live, ended] = text ?? ['', '0']
  const generations = { live: parseNumbers(live), ended: parseNumbers(ended) }
  if (until === undefined) return generations
  if (item.expiry !== 0) generations.live.push(item.expiry)
  return { ...generations, until: Number(until) }
}

function parseNumbers(list = ''): number[] {
  if (list === '') return []
  return list.split(',').map(Number).filter(Number.isSafeInteger)
}
