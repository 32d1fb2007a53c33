/**
 * The counts of one cell, as a value that can be merged. In any order, in parts or twice, the result is the same.
 *
 * A *shard* has the counts of one run of a daemon in the cell, without a pause of `RETENTION_MS`. Its name is the dot of its
 * first increment. `sum` is the running total at the run's mutation `at`. `plus` has the counts, `minus` those that resets
 * had seen, and the value is the difference. So an increment that no reset had seen counts, whatever happened at the same
 * time, and a reset removes exactly what it had seen.
 *
 * The shards of a daemon that ended long ago are joined to its *past*. Every daemon that does this has the same result: the
 * past includes all shards with an `ms` before its own `at`, and if a past is known, such shards are left out.
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import { PEER_BYTES, peerOf } from '../../dots/dot.ts'
import { negated, sumOfDecimals } from './decimals.ts'

/** For how long a daemon may be partitioned, or how old a restored disk may be, while counters stay exact. */
export const RETENTION_MS = 7 * 24 * 60 * 60_000
/** A shard that ended this long ago becomes part of the past. */
const PAST_AFTER_MS = 2 * RETENTION_MS
/** Shards of one daemon. With more it does not count, so that an item can still be read after a reset of those of several daemons. */
export const OWN_SHARDS_MAX = 4_096

const SUM_MIN = -(2n ** 63n)
const SUM_MAX = 2n ** 63n - 1n

export interface Shard {
  readonly actor: string
  /** Counter of the shard's first increment; 0 for a past. */
  readonly start: number
  /** Counter of the latest increment in `sum`. For a past: the moment up to which it includes shards, wall-clock milliseconds. */
  readonly at: number
  readonly sum: bigint
  /** The total of its float increments (`decimals.ts`), beside `sum`. Absent if it had none. */
  readonly decimal?: string | undefined
  /** When that was, wall-clock milliseconds, or later. Infinity until the clock is trusted, and for a past. */
  readonly ms: number
}

/** Shards by their names. */
export type Shards = ReadonlyMap<string, Shard>

export interface Counts {
  readonly plus: Shards
  readonly minus: Shards
}

export const NO_SHARDS: Shards = new Map()
export const NO_COUNTS: Counts = { plus: NO_SHARDS, minus: NO_SHARDS }

export function shardId({ actor, start }: Pick<Shard, 'actor' | 'start'>): string {
  return `${actor}${start}`
}

/** The name of a past is only the part of an actor id that names the daemon. */
function isPast({ actor }: Shard): boolean {
  return actor.length === PEER_BYTES
}

export function pastOf(shards: Shards, peer: string): Shard | undefined {
  return shards.get(shardId({ actor: peer, start: 0 }))
}

/** The latest total of each shard. */
export function mergeShards(...lists: readonly Shards[]): Shards {
  const filled = lists.filter(({ size }) => size > 0)
  if (filled.length <= 1) return filled[0] ?? NO_SHARDS
  const all = new Map<string, Shard>()
  for (const shards of filled) {
    for (const [id, shard] of shards) {
      const known = all.get(id)
      if (known === undefined || isLater(shard, known)) all.set(id, shard)
    }
  }
  for (const [id, shard] of all) {
    const past = isPast(shard) ? undefined : pastOf(all, peerOf(shard.actor))
    if (past !== undefined && shard.ms < past.at) all.delete(id)
  }
  return all
}

/** A total order. So if two copies of a shard differ, every daemon chooses the same one. */
function isLater(a: Shard, b: Shard): boolean {
  if (a.at !== b.at) return a.at > b.at
  if (a.decimal !== b.decimal) return (a.decimal ?? '') > (b.decimal ?? '')
  return a.sum === b.sum ? a.ms < b.ms : a.sum > b.sum
}

export function sumOf(shards: Shards): bigint {
  let sum = 0n
  for (const shard of shards.values()) sum += shard.sum
  return sum
}

/**
 * What several items of one cell mean together. If a reset has seen a count, it was counted, even if no other item has it
 * any more.
 */
export function mergeCounts(counts: readonly Counts[]): Counts {
  const minus = mergeShards(...counts.map((one) => one.minus))
  return { plus: mergeShards(minus, ...counts.map((one) => one.plus)), minus }
}

export function valueOf({ plus, minus }: Counts): bigint {
  return sumOf(plus) - sumOf(minus)
}

/** What float increments add to `valueOf`. Undefined if no shard has had one since its last reset. */
export function decimalOf({ plus, minus }: Counts): string | undefined {
  const terms = []
  for (const [id, { decimal, at }] of plus) {
    if (decimal !== undefined && !hasShardAt(minus, id, at))
      terms.push(decimal, negated(minus.get(id)?.decimal))
  }
  // A past includes shards that a reset knows by their own names.
  for (const [id, { decimal }] of minus) if (!plus.has(id)) terms.push(negated(decimal))
  return sumOfDecimals(terms)
}

/** Whether there are counts that no reset has seen. Their sum may be 0. */
export function isCounted({ plus, minus }: Counts): boolean {
  for (const [id, { at }] of plus) if (!hasShardAt(minus, id, at)) return true
  return false
}

/** Whether a set of shards has this shard up to `at`, or later. */
export function hasShardAt(shards: Shards, id: string, at: number): boolean {
  const shard = shards.get(id)
  return shard !== undefined && shard.at >= at
}

/** Whether one set of shards includes everything of another. */
export function includes(whole: Shards, part: Shards): boolean {
  for (const [id, shard] of part) {
    if (hasShardAt(whole, id, shard.at)) continue
    const past = pastOf(whole, peerOf(shard.actor))
    if (past === undefined || shard.ms >= past.at) return false
  }
  return true
}

export function peersOf({ plus, minus }: Counts): Set<string> {
  const peers = new Set<string>()
  for (const shards of [plus, minus]) {
    for (const { actor } of shards.values()) peers.add(peerOf(actor))
  }
  return peers
}

export function shardsOfPeer(shards: Shards, peer: string): Shards {
  const own = [...shards].filter(([, { actor }]) => peerOf(actor) === peer)
  return own.length === shards.size ? shards : new Map(own)
}

/**
 * What a daemon that trusts its clock writes of its own counts. Shards without a time get one, or they could never become part of the
 * past. The same shard gets the same time in `minus`: there it must end with the one in `plus`.
 */
export function compactShards({ plus, minus }: Counts, peer: string, wallMs: number): Counts {
  // Not before the known past, because anything older counts as part of it (K6).
  const now = Math.max(wallMs, pastOf(plus, peer)?.at ?? 0)
  const timed = mapShards(plus, (shard) => (hasNoTime(shard) ? { ...shard, ms: now } : shard))
  const timedMinus = mapShards(minus, (shard) =>
    hasNoTime(shard) ? { ...shard, ms: timed.get(shardId(shard))?.ms ?? Infinity } : shard,
  )
  return { plus: withPast(timed, peer, now), minus: timedMinus }
}

/** Whether `compactShards` would change nothing. */
export function isCompacted(plus: Shards, wallMs: number): boolean {
  for (const shard of plus.values()) {
    if (hasNoTime(shard) || shard.ms < wallMs - PAST_AFTER_MS) return false
  }
  return true
}

/** Whether the shards of one daemon have a past, or are old enough for one. */
export function hasPast(shards: Shards, wallMs: number): boolean {
  return [...shards.values()].some((shard) => isPast(shard) || shard.ms < wallMs - PAST_AFTER_MS)
}

function hasNoTime(shard: Shard): boolean {
  return shard.ms === Infinity && !isPast(shard)
}

function mapShards(shards: Shards, change: (shard: Shard) => Shard): Shards {
  return new Map(Array.from(shards, ([id, shard]) => [id, change(shard)]))
}

/** The shards of one daemon, with those that ended long ago joined into one if possible (K6). */
function withPast(shards: Shards, peer: string, wallMs: number): Shards {
  const before = wallMs - PAST_AFTER_MS
  const old = [...shards.values()].filter((shard) => isPast(shard) || shard.ms < before)
  if (old.every(isPast)) return shards
  const sum = old.reduce((all, shard) => all + shard.sum, 0n)
  if (!isWithinBounds(sum)) return shards
  const rest = new Map(shards)
  for (const shard of old) rest.delete(shardId(shard))
  const decimal = sumOfDecimals(old.map((shard) => shard.decimal))
  const past = { actor: peer, start: 0, at: before, sum, ...(decimal && { decimal }), ms: Infinity }
  return rest.set(shardId(past), past)
}

/** Counters have 64 bits, as in Redis. */
export function isWithinBounds(sum: bigint): boolean {
  return sum >= SUM_MIN && sum <= SUM_MAX
}

/** Concurrent increments can exceed the limits together. When the value returns into them, it is right again. */
export function clamp(value: bigint): bigint {
  if (value > SUM_MAX) return SUM_MAX
  return value < SUM_MIN ? SUM_MIN : value
}
