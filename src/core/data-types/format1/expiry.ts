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

const NAMES = 10_000
/**
 * How many earlier lifetimes of a key its stored TTL may list. The limit keeps the value within
 * `TTL_VALUE_BYTES_MAX`, even after the lists of several daemons are merged.
 */
export const GENERATIONS_MAX = 64
/**
 * The maximum length of an encoded TTL. Peers may send anything, so a longer or malformed value is
 * read as "no TTL".
 */
const TEXT_BYTES_MAX = 4_096
const TEXT = /^(\d{1,16})?(?:;([\d,]*))?(?:;([\d,]*))?$/
/**
 * The greatest allowed expiry time. Encoding a key generation id in an expiry adds up to 9,999 ms,
 * and the sum must still be a safe integer.
 */
export const EXPIRY_MAX = Number.MAX_SAFE_INTEGER - NAMES

/**
 * The live and the ended generations (lifetimes) of a key. Each is represented by the time at which
 * its last item expires, in wall-clock milliseconds.
 */
export interface Generations {
  goesOn: readonly number[]
  over: readonly number[]
}

export interface KeyTtl extends Generations {
  /**
   * The key's deadline in wall-clock milliseconds; 0 for never. Absent in the tombstone of a TTL.
   */
  until?: number
}

/**
 * Returns the TTL with the latest deadline. It wins among concurrent TTLs, so that one daemon's
 * shorter TTL cannot expire the fields or members that another daemon wrote.
 */
export function findLatestTtl(ends: readonly Item[]): { item: Item; until: number } | undefined {
  let latest: { item: Item; until: number } | undefined
  for (const item of ends) {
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
export function liveGenerations(ends: readonly Item[], wallMs: number): Generations {
  const goesOn: number[] = []
  const over: number[] = []
  for (const end of ends.map(decodeKeyTtl)) {
    const { until = 0 } = end
    const isPast = until !== 0 && until <= wallMs
    ;(isPast ? over : goesOn).push(...end.goesOn)
    over.push(...end.over)
  }
  const isLeft = (expiry: number): boolean => expiry > wallMs
  const names = generationIdsOfExpiries(goesOn)
  return {
    goesOn: latestPerGeneration(goesOn.filter(isLeft)),
    over: latestPerGeneration(
      over.filter((one) => isLeft(one) && !names.has(generationIdOfExpiry(one))),
    ),
  }
}

/**
 * The latest expiry time that these TTL items have or list; 0 if there is none. Until that time, a
 * peer may still store one of them, or an older TTL of the same key.
 */
export function ttlRetentionEnd(ends: readonly Item[]): number {
  const moments = ends.flatMap((item) => {
    const { goesOn, over } = decodeKeyTtl(item)
    return [item.expiry, ...goesOn, ...over]
  })
  return Math.max(0, ...moments)
}

export function isExpiryOfGenerations(expiry: number, names: ReadonlySet<number>): boolean {
  return expiry !== 0 && names.has(generationIdOfExpiry(expiry))
}

export function generationIdsOfExpiries(expiries: readonly number[]): ReadonlySet<number> {
  return new Set(expiries.map(generationIdOfExpiry))
}

function generationIdOfExpiry(expiry: number): number {
  return expiry % NAMES
}

/**
 * Rounds `earliest` up to an expiry time whose last four digits are the wanted key generation id.
 * With `sameIdAs`, the id is that of this expiry time. Otherwise it is a new id, which no time in
 * `endedExpiries` has.
 */
export function pickGenerationExpiry(
  earliest: number,
  keyTtl: number | undefined,
  over: readonly number[],
): number {
  if (keyTtl !== undefined)
    return (
      earliest + ((generationIdOfExpiry(keyTtl) - generationIdOfExpiry(earliest) + NAMES) % NAMES)
    )
  const names = generationIdsOfExpiries(over)
  for (let moment = earliest; moment < earliest + NAMES; moment++) {
    if (!names.has(generationIdOfExpiry(moment))) return moment
  }
  return earliest
}

function latestPerGeneration(expiries: readonly number[]): number[] {
  const latest = new Map<number, number>()
  for (const one of expiries)
    latest.set(generationIdOfExpiry(one), Math.max(one, latest.get(generationIdOfExpiry(one)) ?? 0))
  return [...latest.values()]
}

/**
 * Encodes a key's TTL as `deadline;live;ended`. `itemExpiry` is the expiry of the item that will
 * store the result; 0 for never. The decoder adds it to `live`, so it is left out here.
 */
export function encodeKeyTtl({ until, goesOn, over }: KeyTtl, expiry: number): Uint8Array {
  const others = latestPerGeneration(goesOn).filter(
    (one) => expiry === 0 || generationIdOfExpiry(one) !== generationIdOfExpiry(expiry),
  )
  const end = until === undefined ? '' : Math.floor(until)
  const text = [end, others.join(), latestPerGeneration(over).join()].join(';').replace(/;+$/, '')
  return new TextEncoder().encode(text)
}

export function decodeKeyTtl(item: Item): KeyTtl {
  const value = item.value()
  const text = value.length > TEXT_BYTES_MAX ? null : TEXT.exec(String.fromCharCode(...value))
  const [, until, goesOn, over] = text ?? ['', '0']
  const generations = { goesOn: parseNumbers(goesOn), over: parseNumbers(over) }
  if (until === undefined) return generations
  if (item.expiry !== 0) generations.goesOn.push(item.expiry)
  return { ...generations, until: Number(until) }
}

function parseNumbers(list = ''): number[] {
  if (list === '') return []
  return list.split(',').map(Number).filter(Number.isSafeInteger)
}
