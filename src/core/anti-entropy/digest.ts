/**
 * Anti-entropy digests. Two replicas exchange them to check whether they agree, in less than a
 * hundred bytes each way.
 *
 * The initiator's clock sets the scope of the comparison for both sides:
 * - the *horizon*: that clock, rounded down to the minute. Items that expire at or before it are
 *   excluded, so that replicas that purge at different times do not differ forever.
 * - the *settled bound*: a few seconds before that clock. Items without expiry that are older are
 *   settled. Newer ones may differ only because gossip is still in flight.
 *
 * The contexts show which side lacks which mutations, and a pull fetches those. The fingerprints
 * show whether the same mutations produced the same items. If the contexts match and the
 * fingerprints do not, a removal was missed or data is corrupt, and the range step locates it.
 */
import { toBinary, fromBinary } from '../dots/bytes.ts'
import type { ActorId } from '../dots/bytes.ts'
import { ACTOR_BYTES } from '../dots/dot.ts'
import { int32sToBytes } from '../map/item.ts'
import { addItemToSum } from '../map/records/record-layout.ts'
import { boundAt, itemToBound, compareBounds } from '../map/replica.ts'
import type { Bound, Replica } from '../map/replica.ts'
import type { Digest as WireDigest } from '../wire/messages.ts'
import type { Sum } from '../map/range-index.ts'

const MINUTE_MS = 60_000
/** Gossip that has not arrived after this long counts as lost. */
const SETTLED_MS = 5_000
/**
 * The length of the fingerprint over items too old to be in flight by gossip. It need only detect a
 * difference, since the full fingerprint confirms equality.
 */
const SETTLED_BYTES = 8

/**
 * A replica's staleness: it was last known to have all data `ms` ago. `isStale`: it cannot confirm
 * that it still has all data (status `complete-as-of`).
 */
export interface Age {
  ms: number
  isStale: boolean
}

export interface Digest {
  contextHash: string
  dots: number
  fingerprint: string
  items: number
  settled: string
  /** The sender's own actor and its greatest counter; absent before its first write. */
  writer: { actor: ActorId; head: number } | undefined
  clock: number
  complete: boolean
  /** The sender is a read-only replica that has diverged from its member (L8 reader-divergence). */
  isDiverged?: true
  /** The sender skips items for lack of memory (R19 skip-when-full). */
  isFull?: true
  /** Sent only between a leaf and its member. */
  age?: Age
}

/**
 * The bounds of the two index ranges that a digest covers: items without expiry, and expiring
 * items. Items before `settledEnd` have no expiry, and are too old to be in flight by gossip.
 */
export interface Scope {
  settledEnd: Bound
  persistentEnd: Bound
  expiringStart: Bound
}

export function computeDigestScope(clock: number): Scope {
  return {
    settledEnd: boundAt(0, clock - SETTLED_MS),
    persistentEnd: boundAt(1, 0),
    expiringStart: boundAt(1, clock - (clock % MINUTE_MS) + 1),
  }
}

export interface Self {
  writer: { actor: ActorId; head: number } | undefined
  complete: boolean
  isDiverged?: boolean
  age?: Age | undefined
}

/** Computes this replica's digest for the initiator's `scopeClock`. `clock` is the local one. */
export function makeDigest(
  replica: Replica,
  self: Self,
  scopeClock: number,
  clock: number,
): Digest {
  const scope = computeDigestScope(scopeClock)
  const settled = rangeHashSum(replica, undefined, scope.settledEnd)
  const persistent = rangeHashSum(replica, undefined, scope.persistentEnd)
  const expiring = rangeHashSum(replica, scope.expiringStart, undefined)
  const lanes = persistent.lanes.map((value, index) => (value + expiring.lanes[index]!) | 0)
  return {
    contextHash: toBinary(replica.context.hash()),
    // A peer can report any number of dots as removed, so clamp the count to a safe integer.
    dots: Math.min(replica.context.dots, Number.MAX_SAFE_INTEGER),
    fingerprint: toBinary(int32sToBytes(lanes)),
    items: persistent.count + expiring.count,
    settled: toBinary(int32sToBytes(settled.lanes).subarray(0, SETTLED_BYTES)),
    writer: self.writer,
    clock,
    complete: self.complete,
    ...(self.age && { age: self.age }),
    ...(replica.memory.isSkippingItems && { isFull: true }),
    ...(self.isDiverged === true && { isDiverged: true }),
  }
}

/**
 * The hash sum of a range. It excludes items that a read-only leaf still retains although its
 * member has removed them (L7 defer-early-removals).
 */
function rangeHashSum(replica: Replica, lower: Bound | undefined, upper: Bound | undefined): Sum {
  const all = replica.sum(lower, upper)
  const sum = { count: all.count, lanes: [...all.lanes] as [...Sum['lanes']] }
  for (const item of replica.kept) {
    const bound = itemToBound(item)
    if (lower !== undefined && compareBounds(bound, lower) < 0) continue
    if (upper !== undefined && compareBounds(bound, upper) >= 0) continue
    addItemToSum(sum.lanes, item, -1)
    sum.count--
  }
  return sum
}

export function encodeDigest(digest: Digest, session: number): WireDigest {
  return {
    session,
    context: fromBinary(digest.contextHash),
    dots: digest.dots,
    fingerprint: fromBinary(digest.fingerprint),
    items: digest.items,
    settled: fromBinary(digest.settled),
    actor: digest.writer === undefined ? new Uint8Array(0) : fromBinary(digest.writer.actor),
    head: digest.writer?.head ?? 0,
    clock: digest.clock,
    complete: digest.complete,
    ...(digest.age && { ageMs: digest.age.ms }),
    ...(digest.age?.isStale === true && { isStale: true }),
    ...(digest.isFull && { isFull: true }),
    ...(digest.isDiverged && { isDiverged: true }),
  }
}

export function decodeDigest(wire: WireDigest): Digest | undefined {
  const wellFormed =
    wire.context.length === 16 &&
    wire.fingerprint.length === 16 &&
    wire.settled.length === SETTLED_BYTES &&
    (wire.actor.length === 0 || wire.actor.length === ACTOR_BYTES) &&
    [wire.dots, wire.items, wire.head, wire.clock, wire.ageMs ?? 0].every(Number.isSafeInteger)
  if (!wellFormed) return undefined
  return {
    contextHash: toBinary(wire.context),
    dots: wire.dots,
    fingerprint: toBinary(wire.fingerprint),
    items: wire.items,
    settled: toBinary(wire.settled),
    writer: wire.actor.length === 0 ? undefined : { actor: toBinary(wire.actor), head: wire.head },
    clock: wire.clock,
    complete: wire.complete,
    ...(wire.ageMs !== undefined && { age: { ms: wire.ageMs, isStale: wire.isStale === true } }),
    ...(wire.isFull === true && { isFull: true }),
  }
}

export interface Comparison {
  contextsEqual: boolean
  /** The local dot count minus the peer's. */
  behind: number
  fingerprintsEqual: boolean
  settledEqual: boolean
}

export function compareDigests(theirs: Digest, mine: Digest): Comparison {
  return {
    contextsEqual: theirs.contextHash === mine.contextHash && theirs.dots === mine.dots,
    behind: mine.dots - theirs.dots,
    fingerprintsEqual: theirs.fingerprint === mine.fingerprint && theirs.items === mine.items,
    settledEqual: theirs.settled === mine.settled,
  }
}
