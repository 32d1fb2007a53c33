/**
 * The state of a counter: a PN-counter CRDT with observed resets. Merging is commutative,
 * associative and idempotent.
 *
 * A *shard* holds the increments that one actor (one run of a daemon) made to one subkey. After
 * `RETENTION_MS` without an increment, the actor starts a new shard. A shard's id is the dot of its
 * first increment, and `sum` is its running total as of the actor's sequence number `at`. `plus`
 * holds the totals, `minus` the totals that resets had observed, and the value is the difference.
 * So a reset cancels exactly the increments that it observed, and concurrent increments survive.
 *
 * A daemon's old shards are folded into one *summary shard*, which the code also calls its `past`.
 * Folding is deterministic: a summary shard covers all shards of its daemon whose `ms` is before
 * its own `at`, and a merge discards the covered shards.
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import { PEER_BYTES, peerHashOfActor } from '../../dots/dot.ts'
import { negateDecimal, sumOfDecimals } from './decimals.ts'

/**
 * How long counter tombstones are kept. Counters stay exact across a network partition, or a
 * restore from a backup, of up to this age.
 */
export const RETENTION_MS = 7 * 24 * 60 * 60_000
/** A shard that has been idle this long is folded into its daemon's summary shard. */
const PAST_AFTER_MS = 2 * RETENTION_MS
/**
 * Maximum shards per daemon and subkey. Further increments are rejected, so that a reset of several
 * daemons' shards still fits the decoder's limit.
 */
export const OWN_SHARDS_MAX = 4_096

const SUM_MIN = -(2n ** 63n)
const SUM_MAX = 2n ** 63n - 1n

export interface Shard {
  readonly actor: string
  /** Sequence number of the shard's first increment; 0 for a summary shard. */
  readonly start: number
  /**
   * Sequence number of the latest increment in `sum`. For a summary shard: the cutoff time before
   * which it covers all shards, in wall-clock milliseconds.
   */
  readonly at: number
  readonly sum: bigint
  /**
   * The total of float increments (`decimals.ts`), separate from `sum`. Absent if there were none.
   */
  readonly decimal?: string | undefined
  /**
   * An upper bound on the time of the latest increment, in wall-clock milliseconds. Infinity for a
   * summary shard, and for a shard that gets its timestamp only once the clock is trusted.
   */
  readonly ms: number
}

/** Shards by `shardId`. */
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

/**
 * Whether this is a summary shard. Its `actor` is only the id suffix that identifies the daemon.
 */
function isSummaryShard({ actor }: Shard): boolean {
  return actor.length === PEER_BYTES
}

export function findSummaryShard(shards: Shards, peer: string): Shard | undefined {
  return shards.get(shardId({ actor: peer, start: 0 }))
}

/** Keeps the latest version of each shard, and discards shards that a summary shard covers. */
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
    const past = isSummaryShard(shard)
      ? undefined
      : findSummaryShard(all, peerHashOfActor(shard.actor))
    if (past !== undefined && shard.ms < past.at) all.delete(id)
  }
  return all
}

/** A total order, so that every daemon picks the same version of a shard. */
function isLater(a: Shard, b: Shard): boolean {
  if (a.at !== b.at) return a.at > b.at
  if (a.decimal !== b.decimal) return (a.decimal ?? '') > (b.decimal ?? '')
  return a.sum === b.sum ? a.ms < b.ms : a.sum > b.sum
}

export function sumShards(shards: Shards): bigint {
  let sum = 0n
  for (const shard of shards.values()) sum += shard.sum
  return sum
}

/**
 * Merges the counts of several items of one subkey. `minus` is also merged into `plus`: an increment
 * that a reset observed did happen, even if no other item still has it.
 */
export function mergeCounts(counts: readonly Counts[]): Counts {
  const minus = mergeShards(...counts.map((one) => one.minus))
  return { plus: mergeShards(minus, ...counts.map((one) => one.plus)), minus }
}

export function counterValue({ plus, minus }: Counts): bigint {
  return sumShards(plus) - sumShards(minus)
}

/**
 * The float part of the value, to be added to `counterValue`. Undefined if no shard with float
 * increments has changed since its last reset.
 */
export function counterFloatPart({ plus, minus }: Counts): string | undefined {
  const terms = []
  for (const [id, { decimal, at }] of plus) {
    if (decimal !== undefined && !coversShardVersion(minus, id, at))
      terms.push(decimal, negateDecimal(minus.get(id)?.decimal))
  }
  // `minus` may still list shards that `plus` has folded into a summary shard.
  for (const [id, { decimal }] of minus) if (!plus.has(id)) terms.push(negateDecimal(decimal))
  return sumOfDecimals(terms)
}

/** Whether any increment has not been reset. The value may still be 0. */
export function hasLiveIncrements({ plus, minus }: Counts): boolean {
  for (const [id, { at }] of plus) if (!coversShardVersion(minus, id, at)) return true
  return false
}

/** Whether `shards` has version `at` or later of the shard `id`. */
export function coversShardVersion(shards: Shards, id: string, at: number): boolean {
  const shard = shards.get(id)
  return shard !== undefined && shard.at >= at
}

/** Whether `whole` covers every shard of `part`, directly or through a summary shard. */
export function coversAllShards(whole: Shards, part: Shards): boolean {
  for (const [id, shard] of part) {
    if (coversShardVersion(whole, id, shard.at)) continue
    const past = findSummaryShard(whole, peerHashOfActor(shard.actor))
    if (past === undefined || shard.ms >= past.at) return false
  }
  return true
}

export function contributingPeers({ plus, minus }: Counts): Set<string> {
  const peers = new Set<string>()
  for (const shards of [plus, minus]) {
    for (const { actor } of shards.values()) peers.add(peerHashOfActor(actor))
  }
  return peers
}

export function shardsOfPeer(shards: Shards, peer: string): Shards {
  const own = [...shards].filter(([, { actor }]) => peerHashOfActor(actor) === peer)
  return own.length === shards.size ? shards : new Map(own)
}

/**
 * Folds a daemon's own old shards into its summary shard. Call it only while the clock is trusted.
 * Shards without a timestamp get one, or they could never be folded. A shard gets the same
 * timestamp in `minus` as in `plus`, so that both age out together.
 */
export function compactShards({ plus, minus }: Counts, peer: string, wallMs: number): Counts {
  // The timestamp must not precede the summary shard's cutoff, or merges would discard the shard as
  // already summarized (K6 delayed-compaction).
  const now = Math.max(wallMs, findSummaryShard(plus, peer)?.at ?? 0)
  const timed = mapShards(plus, (shard) => (lacksTimestamp(shard) ? { ...shard, ms: now } : shard))
  const timedMinus = mapShards(minus, (shard) =>
    lacksTimestamp(shard) ? { ...shard, ms: timed.get(shardId(shard))?.ms ?? Infinity } : shard,
  )
  return { plus: foldIntoSummaryShard(timed, peer, now), minus: timedMinus }
}

/** Whether `compactShards` would change nothing. */
export function isCompacted(plus: Shards, wallMs: number): boolean {
  for (const shard of plus.values()) {
    if (lacksTimestamp(shard) || shard.ms < wallMs - PAST_AFTER_MS) return false
  }
  return true
}

/**
 * Whether one daemon's shards include a summary shard, or a shard old enough to be folded into one.
 */
export function hasOldShards(shards: Shards, wallMs: number): boolean {
  return [...shards.values()].some(
    (shard) => isSummaryShard(shard) || shard.ms < wallMs - PAST_AFTER_MS,
  )
}

function lacksTimestamp(shard: Shard): boolean {
  return shard.ms === Infinity && !isSummaryShard(shard)
}

function mapShards(shards: Shards, change: (shard: Shard) => Shard): Shards {
  return new Map(Array.from(shards, ([id, shard]) => [id, change(shard)]))
}

/**
 * Folds one daemon's old shards into its summary shard, unless the sum would overflow
 * (K6 delayed-compaction).
 */
function foldIntoSummaryShard(shards: Shards, peer: string, wallMs: number): Shards {
  const before = wallMs - PAST_AFTER_MS
  const old = [...shards.values()].filter((shard) => isSummaryShard(shard) || shard.ms < before)
  if (old.every(isSummaryShard)) return shards
  const sum = old.reduce((all, shard) => all + shard.sum, 0n)
  if (!fitsInt64(sum)) return shards
  const rest = new Map(shards)
  for (const shard of old) rest.delete(shardId(shard))
  const decimal = sumOfDecimals(old.map((shard) => shard.decimal))
  const past = { actor: peer, start: 0, at: before, sum, ...(decimal && { decimal }), ms: Infinity }
  return rest.set(shardId(past), past)
}

/** Counters have 64 bits, as in Redis. */
export function fitsInt64(sum: bigint): boolean {
  return sum >= SUM_MIN && sum <= SUM_MAX
}

/**
 * Clamps a value to 64 bits for reading. Concurrent increments can overflow together; the value is
 * exact again once it is back in range.
 */
export function clampToInt64(value: bigint): bigint {
  if (value > SUM_MAX) return SUM_MAX
  return value < SUM_MIN ? SUM_MIN : value
}
