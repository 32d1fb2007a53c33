/**
 * How data format 1 (the legacy format) stores the TTL of a counter, hash or set. Such a TTL never
 * affects an item in data format 2.
 *
 * An expired key can be recreated while its old items are still stored. Those items must not be
 * removed: a partitioned daemon may have extended the TTL, and the removal would reach that daemon
 * later. They are hidden instead.
 *
 * To tell old items from new ones, each lifetime of the key, a *key incarnation*, has an id. Items
 * have no field for this id, so it is encoded as the last four digits of their expiry time. For
 * example, an item with the expiry 1700000004321 belongs to incarnation 4321.
 *
 * The TTL is an item of its own, with the value `deadline;live;ended`. Empty trailing parts are
 * omitted. `live` and `ended` are lists of incarnations, each written as an expiry time. Reads hide
 * the items of the ended incarnations. The TTL item itself belongs to the current incarnation, so
 * `live` omits that incarnation.
 *
 * Among concurrent TTL items the latest deadline wins, and an incarnation is live if any of them
 * lists it as live.
 */
import type { Item } from '../../map/item.ts'

const INCARNATION_ID_COUNT = 10_000
/**
 * How many earlier lifetimes of a key its stored TTL may list. The limit keeps the value within
 * `TTL_VALUE_BYTES_MAX`, even after the lists of several daemons are merged.
 */
export const INCARNATIONS_MAX = 64
/**
 * The maximum length of an encoded TTL. Peers may send anything, so a longer or malformed value is
 * read as "no TTL".
 */
const TTL_VALUE_BYTES_MAX = 4_096
const TTL_VALUE_PATTERN = /^(\d{1,16})?(?:;([\d,]*))?(?:;([\d,]*))?$/
/**
 * The greatest allowed expiry time. An expiry may be increased by as much as 9,999 ms, to store an
 * id in its last four digits. The result must still be a safe integer.
 */
export const EXPIRY_MAX = Number.MAX_SAFE_INTEGER - INCARNATION_ID_COUNT

/**
 * A key's incarnations (lifetimes). Each number is the latest item expiry of one incarnation, in
 * wall-clock milliseconds. After concurrent writes, several incarnations can be live.
 */
export interface KeyIncarnationExpiries {
  live: readonly number[]
  ended: readonly number[]
}

export interface KeyTtl extends KeyIncarnationExpiries {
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
 * Merges a key's concurrent TTL items, each of which lists the key's incarnations (lifetimes) as
 * live or ended. An incarnation is live if any TTL whose deadline has not passed lists it as live.
 * Incarnations whose items have all expired are omitted.
 */
export function mergeKeyIncarnations(
  ttlItems: readonly Item[],
  wallMs: number,
): KeyIncarnationExpiries {
  const live: number[] = []
  const ended: number[] = []
  for (const ttl of ttlItems.map(decodeKeyTtl)) {
    const { until = 0 } = ttl
    const isPast = until !== 0 && until <= wallMs
    ;(isPast ? ended : live).push(...ttl.live)
    ended.push(...ttl.ended)
  }
  const isUnexpired = (expiry: number): boolean => expiry > wallMs
  const liveIds = extractKeyIncarnationIds(live)
  return {
    live: maxExpiryPerKeyIncarnation(live.filter(isUnexpired)),
    ended: maxExpiryPerKeyIncarnation(
      ended.filter((one) => isUnexpired(one) && !liveIds.has(extractKeyIncarnationId(one))),
    ),
  }
}

/**
 * The time until which a peer may still store these TTL items, or an older TTL of the same key; 0
 * if the items record no expiry.
 */
export function latestRecordedExpiry(ttlItems: readonly Item[]): number {
  const expiries = ttlItems.flatMap((item) => {
    const { live, ended } = decodeKeyTtl(item)
    return [item.expiry, ...live, ...ended]
  })
  return Math.max(0, ...expiries)
}

export function hasKeyIncarnationId(expiry: number, incarnationIds: ReadonlySet<number>): boolean {
  return expiry !== 0 && incarnationIds.has(extractKeyIncarnationId(expiry))
}

export function extractKeyIncarnationIds(expiries: readonly number[]): ReadonlySet<number> {
  return new Set(expiries.map(extractKeyIncarnationId))
}

function extractKeyIncarnationId(expiry: number): number {
  return expiry % INCARNATION_ID_COUNT
}

/**
 * Rounds `earliest` up, so that its last four digits hold a key incarnation id. If `sameIdAs` is
 * given, copies the last four digits of `sameIdAs`. Otherwise picks digits that are unused in
 * `endedExpiries`.
 */
export function encodeKeyIncarnationInExpiry(
  earliest: number,
  sameIdAs: number | undefined,
  endedExpiries: readonly number[],
): number {
  if (sameIdAs !== undefined)
    return (
      earliest +
      ((extractKeyIncarnationId(sameIdAs) -
        extractKeyIncarnationId(earliest) +
        INCARNATION_ID_COUNT) %
        INCARNATION_ID_COUNT)
    )
  const endedIds = extractKeyIncarnationIds(endedExpiries)
  for (let expiry = earliest; expiry < earliest + INCARNATION_ID_COUNT; expiry++) {
    if (!endedIds.has(extractKeyIncarnationId(expiry))) return expiry
  }
  return earliest
}

function maxExpiryPerKeyIncarnation(expiries: readonly number[]): number[] {
  const latest = new Map<number, number>()
  for (const one of expiries)
    latest.set(
      extractKeyIncarnationId(one),
      Math.max(one, latest.get(extractKeyIncarnationId(one)) ?? 0),
    )
  return [...latest.values()]
}

/**
 * Encodes a key's TTL: the deadline, then the live and the ended key incarnations. `itemExpiry` is
 * the expiry of the TTL item itself; 0 for never. The decoder derives one live incarnation from
 * `itemExpiry`, so the encoding omits that incarnation.
 */
export function encodeKeyTtl({ until, live, ended }: KeyTtl, itemExpiry: number): Uint8Array {
  const others = maxExpiryPerKeyIncarnation(live).filter(
    (one) =>
      itemExpiry === 0 || extractKeyIncarnationId(one) !== extractKeyIncarnationId(itemExpiry),
  )
  const deadline = until === undefined ? '' : Math.floor(until)
  const text = [deadline, others.join(), maxExpiryPerKeyIncarnation(ended).join()]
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
  const incarnations = { live: parseNumbers(live), ended: parseNumbers(ended) }
  if (until === undefined) return incarnations
  if (item.expiry !== 0) incarnations.live.push(item.expiry)
  return { ...incarnations, until: Number(until) }
}

function parseNumbers(list = ''): number[] {
  if (list === '') return []
  return list.split(',').map(Number).filter(Number.isSafeInteger)
}
