/**
 * The TTL of a counter, hash or set in format 1: when the key expires, and which subkeys belong to an
 * earlier generation. It never affects a format 2 item.
 *
 * An expired key can be recreated before its old subkeys have expired. Those subkeys must not be
 * removed: a partitioned daemon may have extended the TTL, and the removal would reach it later.
 * They are hidden instead.
 *
 * To tell old subkeys from new ones, each generation has an id, called its *name*: the last four
 * digits of its subkeys' expiry time. The key's TTL subkey lists the ended generations that may still
 * have subkeys. If concurrent writes left siblings in the TTL subkey, a generation is live if any
 * sibling says so, and the latest deadline wins.
 *
 * The value of a TTL subkey is `until;goes on;over`: the key's deadline, then the subkey expiry times
 * of the live generations and of the ended ones. Empty trailing parts are omitted. The TTL item's
 * own expiry is that of the current subkeys, so neither list repeats it.
 */
import type { Item } from '../../map/item.ts'

const NAMES = 10_000
/**
 * Maximum earlier generations per key. The merged lists of several daemons must fit in one TTL
 * value.
 */
export const GENERATIONS_MAX = 64
/**
 * Maximum length of a TTL value. Peers may send anything: a longer or malformed value means no
 * expiry.
 */
const TEXT_BYTES_MAX = 4_096
const TEXT = /^(\d{1,16})?(?:;([\d,]*))?(?:;([\d,]*))?$/
/**
 * The greatest allowed expiry. It leaves room to round up to any generation id (the last four
 * digits) within the safe integers.
 */
export const EXPIRY_MAX = Number.MAX_SAFE_INTEGER - NAMES

/** The latest subkey expiry of each live and each ended generation, in wall-clock milliseconds. */
export interface Generations {
  goesOn: readonly number[]
  over: readonly number[]
}

export interface KeyTtl extends Generations {
  /**
   * The key's deadline in wall-clock milliseconds; 0 for never. Absent if no command has set it in
   * this generation.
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
 * Merges a key's concurrent TTL items into two lists of TTL generations: live (`goesOn`) and ended
 * (`over`). A generation is live if any unexpired TTL lists it as live. Generations whose items
 * have all expired are omitted.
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
 * The time until which a peer may still hold any of these TTL items, or their predecessors. 0 if
 * none had an expiry.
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
 * Returns the first expiry time at or after `earliest` that has the same generation id (last four
 * digits) as `keyTtl`. Without `keyTtl`, returns the first whose id no expiry in `over` has.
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
 * Encodes the value of a TTL subkey. `expiry` is that of the TTL item and of its generation's subkeys;
 * 0 for never.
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
