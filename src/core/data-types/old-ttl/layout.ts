/**
 * How data format 1 stores the TTL of a counter, hash or set. Such a TTL never
 * affects an item in data format 2.
 *
 * An expired key can be recreated while its old items are still stored. Those items must not be
 * removed: a partitioned daemon may have extended the TTL, and the removal would reach that daemon
 * later. They are hidden instead.
 *
 * To tell old items from new ones, each lifetime of the key, a *key incarnation*, has an id from 0
 * to 9999. Items have no field for this id. So the writer rounds each item's expiry time up until
 * its last four digits equal the id: the expiry 1700000004321 means incarnation 4321.
 *
 * The TTL is an item of its own. Its value is `deadline;live;ended`, without empty trailing parts:
 * - `deadline` is when the key expires for clients.
 * - `ended` lists the incarnations whose items are hidden from reads.
 * - `live` lists the incarnations whose items are visible. There can be several, because daemons
 *   that set a TTL concurrently pick different ids. The current incarnation is left out, because
 *   the TTL item's own expiry ends in that id.
 *
 * Both lists name an incarnation by the latest expiry time of its items.
 *
 * Among concurrent TTL items the latest deadline wins, and an incarnation is live if any of them
 * lists it as live.
 *
 * No release since 0.10.0 writes such a TTL, but it cannot be converted when a store opens: that
 * would change the hashes of items that peers have too.
 */
import type { Item } from '../../items/item.ts'

const INCARNATION_ID_COUNT = 10_000
/**
 * The maximum length of an encoded TTL. Peers may send anything, so a longer or malformed value is
 * read as "no TTL".
 */
const TTL_VALUE_BYTES_MAX = 4_096
const TTL_VALUE_PATTERN = /^(\d{1,16})?(?:;([\d,]*))?(?:;([\d,]*))?$/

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
   * The key's deadline in wall-clock milliseconds; 0 for never. Absent if the TTL was removed, and
   * only a tombstone remains in its place.
   */
  until?: number
}

/**
 * Resolves concurrent TTLs of a key: the latest deadline wins, and 0 (never) is the latest of all.
 * So no data expires earlier than any of the concurrent writers expected.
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
 * Determines which incarnations (lifetimes) of a key are live and which have ended, from the key's
 * concurrent TTL items. Each TTL item has a deadline, a `live` list and an `ended` list.
 * - Once a TTL item's deadline has passed, its `live` list counts as ended.
 * - If the TTL items disagree about an incarnation, live wins.
 * - An incarnation is omitted once all its values have expired.
 */
export function findLiveAndEndedIncarnations(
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
 * Returns the latest expiry time among these TTL items and their `live` and `ended` lists; 0 if
 * there is none. The lists record when the key's overwritten TTL items expire, so the result also
 * covers those items, which a peer may still store.
 */
export function latestRecordedExpiry(ttlItems: readonly Item[]): number {
  const expiries = ttlItems.flatMap((item) => {
    const { live, ended } = decodeKeyTtl(item)
    return [item.expiry, ...live, ...ended]
  })
  return Math.max(0, ...expiries)
}

export function extractKeyIncarnationIds(expiries: readonly number[]): ReadonlySet<number> {
  return new Set(expiries.map(extractKeyIncarnationId))
}

export function extractKeyIncarnationId(expiry: number): number {
  return expiry % INCARNATION_ID_COUNT
}

/** The first expiry from `earliest` on whose last four digits name none of the ended incarnations. */
export function firstExpiryNotEnded(earliest: number, ended: readonly number[]): number {
  const endedIds = extractKeyIncarnationIds(ended)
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

/** The value of the tombstone of a TTL: no deadline, and no live incarnation. */
export function encodeRemovedTtl(ended: readonly number[]): Uint8Array {
  const text = ended.length === 0 ? '' : `;;${maxExpiryPerKeyIncarnation(ended).join()}`
  return new TextEncoder().encode(text)
}

function decodeKeyTtl(item: Item): KeyTtl {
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
