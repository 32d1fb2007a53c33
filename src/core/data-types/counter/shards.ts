/**
 * The state of a counter: a PN-counter CRDT with observed resets. Merging is commutative,
 * associative and idempotent.
 *
 * A *shard* is the running total of the increments that one actor (one run of a daemon) made to one
 * counter. Its id is the dot of its first increment. After `TOMBSTONE_RETENTION_MS` without an
 * increment, the actor starts a new shard.
 *
 * The state has two sets of shards. `plus` holds the current totals. A reset copies the totals that
 * it sees into `minus`. The counter's value is `plus` less `minus`. So a reset cancels exactly the
 * increments that it saw, and concurrent increments survive.
 *
 * To keep a counter small, each daemon sums its old shards into one *rollup shard*. The rollup has
 * a cutoff time, and covers all of the daemon's shards whose last increment is before that time. A
 * merge discards the covered shards, so that they do not count twice.
 *
 * Rules: docs/internals/data-types.md#the-rules
 */
import { PEER_HASH_BYTES, peerHashOfActor } from '../../dots/dot.ts'
import { negateDecimal, sumOfDecimals } from './decimals.ts'

/**
 * How long the tombstone of a counter reset is kept. A longer partition, or the restore of an older
 * backup, can bring back increments that the reset had cancelled.
 */
export const TOMBSTONE_RETENTION_MS = 7 * 24 * 60 * 60_000
/** The idle time after which a shard is folded into its daemon's rollup. */
const ROLLUP_AFTER_MS = 2 * TOMBSTONE_RETENTION_MS
/**
 * The same for a daemon whose shards are in several items. A rollup rewrites them all, so this delay
 * lets it happen once a week, and not at every start.
 */
const LATE_ROLLUP_AFTER_MS = 3 * TOMBSTONE_RETENTION_MS

const SUM_MIN = -(2n ** 63n)
const SUM_MAX = 2n ** 63n - 1n

export interface CounterShard {
  readonly actor: string
  /** Sequence number of the shard's first increment; 0 for a rollup of several old shards. */
  readonly start: number
  /**
   * The shard's version; in a merge the higher version wins.
   * - In a normal shard: the sequence number of the latest increment in `sum`.
   * - In a rollup (the sum of a daemon's old shards): a cutoff time in wall-clock milliseconds. The
   *   rollup covers the shards whose last increment is before that time.
   */
  readonly at: number
  readonly sum: bigint
  /**
   * The total of float increments (`decimals.ts`), separate from `sum`. Absent if there were none.
   */
  readonly decimal?: string | undefined
  /**
   * An upper bound on the time of the latest increment, in wall-clock milliseconds. Infinity means
   * no timestamp: either the clock was not trusted, or the shard is a rollup of old shards.
   */
  readonly ms: number
  /** In a rollup: the oldest shard that it knew. Absent if a release before 0.10.0 began or copied it. */
  readonly oldest?: { readonly id: string; readonly ms: number } | undefined
}

export type Increment = Pick<CounterShard, 'sum' | 'decimal'>

/** Shards by `shardId`. */
export type CounterShards = ReadonlyMap<string, CounterShard>

export interface CounterState {
  readonly plus: CounterShards
  readonly minus: CounterShards
}

/** The times of one daemon's shards. */
export interface ShardTimes {
  /** The cutoff of the rollup; 0 if there is none. */
  rollupAt: number
  /** The earliest timestamp of any other shard; Infinity if none has one. */
  oldestMs: number
}

export const NO_SHARDS: CounterShards = new Map()
export const EMPTY_COUNTER_STATE: CounterState = { plus: NO_SHARDS, minus: NO_SHARDS }

export function shardId({ actor, start }: Pick<CounterShard, 'actor' | 'start'>): string {
  return `${actor}${start}`
}

function idInShare({ actor, start }: CounterShard): string {
  return `${actor.slice(0, -PEER_HASH_BYTES)}${start}`
}

/**
 * Whether the shard is a rollup: the sum of one daemon's old running totals. A normal shard has a
 * full actor id in `actor`. A rollup spans several actors, so it has only the shorter hash of the
 * daemon's peer id.
 */
function isRollupOfOldShards({ actor }: CounterShard): boolean {
  return actor.length === PEER_HASH_BYTES
}

export function findRollupOfOldShards(
  shards: CounterShards,
  peer: string,
): CounterShard | undefined {
  return shards.get(shardId({ actor: peer, start: 0 }))
}

/**
 * Merges sets of counter shards (running totals), keeping the latest version of each shard. If a
 * daemon has summed its old shards into one (a rollup), drops those old shards, so that they do not
 * count twice.
 */
export function mergeShards(lists: readonly CounterShards[]): CounterShards {
  const nonEmpty = lists.filter(({ size }) => size > 0)
  if (nonEmpty.length <= 1) return nonEmpty[0] ?? NO_SHARDS
  const all = new Map<string, CounterShard>()
  for (const shards of nonEmpty) {
    for (const [id, shard] of shards) {
      const known = all.get(id)
      if (known === undefined || isNewerShardVersion(shard, known)) all.set(id, shard)
    }
  }
  for (const [id, shard] of all) {
    const rollup = isRollupOfOldShards(shard)
      ? undefined
      : findRollupOfOldShards(all, peerHashOfActor(shard.actor))
    if (rollup !== undefined && shard.ms < rollup.at) all.delete(id)
  }
  return all
}

/** A total order, so that every daemon picks the same version of a shard. */
function isNewerShardVersion(a: CounterShard, b: CounterShard): boolean {
  if (a.at !== b.at) return a.at > b.at
  if (a.decimal !== b.decimal) return (a.decimal ?? '') > (b.decimal ?? '')
  if (a.sum !== b.sum) return a.sum > b.sum
  return (a.oldest?.ms ?? a.ms) < (b.oldest?.ms ?? b.ms)
}

export function sumShards(shards: CounterShards): bigint {
  let sum = 0n
  for (const shard of shards.values()) sum += shard.sum
  return sum
}

/**
 * Merges the states of several items of one counter. `minus` is also merged into `plus`: if a reset
 * saw a total of 5 and removed the item that held it, the value must be 5 - 5, not 0 - 5.
 */
export function mergeCounterStates(states: readonly CounterState[]): CounterState {
  const minus = mergeShards(states.map((one) => one.minus))
  const plus = mergeShards([minus, ...states.map((one) => one.plus)])
  const kept = minus.size > 0 && [...minus].filter(([, reset]) => !precedesRollup(reset, plus))
  return { plus, minus: kept && kept.length < minus.size ? new Map(kept) : minus }
}

/** Whether a rollup covers a shard without including it (K27 reset-before-rollup). */
function precedesRollup(shard: CounterShard, shards: CounterShards): boolean {
  const rollup = findRollupOfOldShards(shards, peerHashOfActor(shard.actor))
  if (rollup?.oldest === undefined || rollup.oldest.id === idInShare(shard)) return false
  const { ms } = rollup.oldest
  return isRollupOfOldShards(shard) ? shard.at <= ms : shard.ms < ms && !shards.has(shardId(shard))
}

export function counterValue({ plus, minus }: CounterState): bigint {
  return sumShards(plus) - sumShards(minus)
}

/**
 * The sum of the float increments, to be added to `counterValue`. Undefined if there are none, or
 * all were reset.
 */
export function counterFloatPart({ plus, minus }: CounterState): string | undefined {
  const terms = []
  for (const [id, { decimal, at }] of plus) {
    if (decimal !== undefined && !includesIncrement(minus, id, at))
      terms.push(decimal, negateDecimal(minus.get(id)?.decimal))
  }
  // A shard that is only in `minus` was reset, and its copy in `plus` was since folded into a
  // rollup. The loop above added the rollup, so the reset amount must still be subtracted.
  for (const [id, { decimal }] of minus) if (!plus.has(id)) terms.push(negateDecimal(decimal))
  return sumOfDecimals(terms)
}

/** Whether any increment has not been reset. The value may still be 0. */
export function hasLiveIncrements({ plus, minus }: CounterState): boolean {
  for (const [id, { at }] of plus) if (!includesIncrement(minus, id, at)) return true
  return false
}

/** Whether the shard `id` in `shards` includes the increment with this sequence number. */
export function includesIncrement(
  shards: CounterShards,
  id: string,
  sequenceNumber: number,
): boolean {
  const shard = shards.get(id)
  return shard !== undefined && shard.at >= sequenceNumber
}

/**
 * Whether `whole` includes every increment in `part`, either in the same shard or in a rollup of
 * old shards.
 */
export function includesAllIncrements(whole: CounterShards, part: CounterShards): boolean {
  for (const [id, shard] of part) {
    if (includesIncrement(whole, id, shard.at)) continue
    const rollup = findRollupOfOldShards(whole, peerHashOfActor(shard.actor))
    if (rollup === undefined || shard.ms >= rollup.at) return false
  }
  return true
}

export function contributingPeers({ plus, minus }: CounterState): Set<string> {
  const peers = new Set<string>()
  for (const shards of [plus, minus]) {
    for (const { actor } of shards.values()) peers.add(peerHashOfActor(actor))
  }
  return peers
}

export function shardsOfPeer(shards: CounterShards, peer: string): CounterShards {
  const own = [...shards].filter(([, { actor }]) => peerHashOfActor(actor) === peer)
  return own.length === shards.size ? shards : new Map(own)
}

/** Splits shards by daemon, in one pass. */
export function shardsByPeer(shards: CounterShards): Map<string, CounterShards> {
  const byPeer = new Map<string, Map<string, CounterShard>>()
  for (const [id, shard] of shards) {
    const peer = peerHashOfActor(shard.actor)
    byPeer.set(peer, (byPeer.get(peer) ?? new Map<string, CounterShard>()).set(id, shard))
  }
  return byPeer
}

export function shardTimesOf(shards: CounterShards): ShardTimes {
  const times = { rollupAt: 0, oldestMs: Infinity }
  for (const shard of shards.values()) {
    if (isRollupOfOldShards(shard)) times.rollupAt = Math.max(times.rollupAt, shard.at)
    else times.oldestMs = Math.min(times.oldestMs, shard.ms)
  }
  return times
}

/**
 * Those of `resets` that an item with the shards `plus` must repeat (K3 repeat-resets): the resets of
 * these shards, all resets of a daemon whose rollup it has, and a reset rollup that covers one of them.
 */
export function resetsAffecting(plus: CounterShards, resets: CounterShards): CounterShards {
  if (resets.size === 0) return resets
  const affecting = new Map<string, CounterShard>()
  for (const [id, shard] of plus) {
    const peer = peerHashOfActor(shard.actor)
    const rollup = findRollupOfOldShards(resets, peer)
    const found = isRollupOfOldShards(shard)
      ? shardsOfPeer(resets, peer).values()
      : [resets.get(id), rollup !== undefined && shard.ms < rollup.at ? rollup : undefined]
    for (const reset of found) if (reset !== undefined) affecting.set(shardId(reset), reset)
  }
  return affecting
}

/**
 * Sums a daemon's own counter shards that have been idle for `ROLLUP_AFTER_MS` into one shard. Call
 * this only while the clock is trusted, because a wrong clock could make an active shard look idle.
 */
export function compactShards(state: CounterState, peer: string, wallMs: number): CounterState {
  // Keep `now` at or after the rollup's cutoff, even if the clock went back. A merge discards any
  // shard with an earlier timestamp as already counted in the rollup (K6 delayed-compaction).
  const now = Math.max(wallMs, findRollupOfOldShards(state.plus, peer)?.at ?? 0)
  const { plus, minus } = timestampShards(state, now)
  return { plus: rollUpOldShards({ plus, minus }, peer, now), minus }
}

/**
 * A shard written under an untrusted clock has no timestamp and would never count as idle, so it
 * gets the current time. So does its copy in `minus`: a merge copies `minus` into `plus`, where a
 * shard without a timestamp would count again beside the rollup that includes it.
 */
export function timestampShards({ plus, minus }: CounterState, now: number): CounterState {
  const timed = mapShards(plus, (shard) => (lacksTimestamp(shard) ? { ...shard, ms: now } : shard))
  const timedMinus = mapShards(minus, (shard) =>
    lacksTimestamp(shard) ? { ...shard, ms: timed.get(shardId(shard))?.ms ?? Infinity } : shard,
  )
  return { plus: timed, minus: timedMinus }
}

export function isLateRollupDue({ oldestMs }: ShardTimes, wallMs: number): boolean {
  return oldestMs < wallMs - LATE_ROLLUP_AFTER_MS
}

/** Whether `compactShards` would change nothing. */
export function areShardsCompacted(shards: CounterShards, wallMs: number): boolean {
  for (const shard of shards.values()) {
    if (lacksTimestamp(shard) || shard.ms < wallMs - ROLLUP_AFTER_MS) return false
  }
  return true
}

/**
 * Whether any of these counter shards (running totals) has been idle for `ROLLUP_AFTER_MS`, or is
 * already a rollup: the sum of such idle shards.
 */
export function hasOrNeedsShardRollup(shards: CounterShards, wallMs: number): boolean {
  return [...shards.values()].some(
    (shard) => isRollupOfOldShards(shard) || shard.ms < wallMs - ROLLUP_AFTER_MS,
  )
}

export function lacksTimestamp(shard: CounterShard): boolean {
  return shard.ms === Infinity && !isRollupOfOldShards(shard)
}

function mapShards(
  shards: CounterShards,
  change: (shard: CounterShard) => CounterShard,
): CounterShards {
  return new Map(Array.from(shards, ([id, shard]) => [id, change(shard)]))
}

/**
 * Replaces one daemon's counter shards that have been idle for `ROLLUP_AFTER_MS` with a single
 * shard that holds their sum (K6 delayed-compaction). Changes nothing if the sum would overflow.
 */
function rollUpOldShards({ plus, minus }: CounterState, peer: string, now: number): CounterShards {
  const cutoff = now - ROLLUP_AFTER_MS
  const old = [...plus.values()].filter((shard) => isRollupOfOldShards(shard) || shard.ms < cutoff)
  if (old.every(isRollupOfOldShards)) return plus
  const sum = old.reduce((all, shard) => all + shard.sum, 0n)
  if (!fitsInt64(sum)) return plus
  const rest = new Map(plus)
  for (const shard of old) rest.delete(shardId(shard))
  const decimal = sumOfDecimals(old.map((shard) => shard.decimal))
  const earliest = [...old, ...minus.values()].reduce((a, b) => (b.ms < a.ms ? b : a))
  const first = old.find(isRollupOfOldShards) ?? earliest
  const oldest = isRollupOfOldShards(first) ? first.oldest : { id: idInShare(first), ms: first.ms }
  const rollup = { actor: peer, start: 0, at: cutoff, sum, decimal, ms: Infinity, oldest }
  return rest.set(shardId(rollup), rollup)
}

/** Counters have 64 bits, as in Redis. */
export function fitsInt64(sum: bigint): boolean {
  return sum >= SUM_MIN && sum <= SUM_MAX
}

/**
 * Clamps a counter's value for reading. Concurrent increments that each fit in 64 bits can exceed
 * them once merged. The stored shards stay exact, so a later decrement loses nothing.
 */
export function clampToInt64(value: bigint): bigint {
  if (value > SUM_MAX) return SUM_MAX
  return value < SUM_MIN ? SUM_MIN : value
}
