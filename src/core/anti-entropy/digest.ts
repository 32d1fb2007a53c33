/**
 * Anti-entropy digests. Two replicas exchange them to check whether they agree, in less than a
 * hundred bytes each way.
 *
 * Both sides derive two cut-off times from the initiator's clock:
 * - the *horizon*: that clock, rounded down to the minute. Items that expire at or before it are
 *   excluded, so that replicas that purge at different times do not differ forever.
 * - the *settled bound*: a few seconds before that clock. Items without expiry that are older are
 *   settled. Newer ones may differ only because gossip is still in flight.
 *
 * The contexts show which side lacks which mutations, and a pull fetches those. The fingerprints
 * show whether the same mutations produced the same items. If the contexts match and the
 * fingerprints do not, a removal was missed or data is corrupt, and range reconciliation locates
 * the difference.
 */
import { toBinaryString, fromBinaryString } from '../dots/bytes.ts'
import type { ActorId } from '../dots/bytes.ts'
import { ACTOR_BYTES } from '../dots/dot.ts'
import { int32sToBytes } from '../items/item.ts'
import { addItemToChecksum } from '../map/records/record-layout.ts'
import { rangeBoundAtTime, itemToBound, compareBounds } from '../items/range-bound.ts'
import type { RangeBound } from '../items/range-bound.ts'
import type { Replica } from '../map/replica.ts'
import type { Digest as WireDigest } from '../wire/messages.ts'
import type { CountAndHashSum } from '../items/range-index.ts'

const MINUTE_MS = 60_000
/** Gossip that has not arrived after this long counts as lost. */
const SETTLED_MS = 5_000
/**
 * The size of the fingerprint of *settled* items: those that are too old to be still in flight. It
 * shows whether a difference is more than gossip delay. It can be short, because only the full
 * fingerprint is trusted to confirm equality.
 */
const SETTLED_FINGERPRINT_BYTES = 8

/** How out of date a replica may be. */
export interface ReplicaStaleness {
  /** How long ago the replica was last known to be fully synced. */
  ms: number
  /** Whether the replica has gone unsynced for too long to still count as up to date. */
  isStale: boolean
}

export interface Digest {
  contextHash: string
  /** The number of dots in the causal context. */
  dots: number
  fingerprint: string
  /** The number of items that `fingerprint` covers. */
  items: number
  /** A short fingerprint of the items that have no expiry and are older than `SETTLED_MS`. */
  settled: string
  /** The sender's own actor and its highest counter; absent before its first write. */
  writer: { actor: ActorId; head: number } | undefined
  clock: number
  complete: boolean
  /**
   * Set if the sender is a read-only leaf whose data has diverged from its upstream
   * (L8 reader-divergence).
   */
  isDiverged?: true
  /** Set if the sender skips items for lack of memory (R19 skip-when-full). */
  isFull?: true
  /** How out of date the sender may be. Sent only on links to or from a leaf (an edge replica). */
  age?: ReplicaStaleness
}

/**
 * The bounds of the item ranges that a digest covers. Items are sorted in two groups: first those
 * without expiry, by write time, then those with an expiry, by expiry time.
 */
export interface DigestItemRanges {
  /** Upper bound of the items that have no expiry and are older than `SETTLED_MS`. */
  settledEnd: RangeBound
  /** Upper bound of the range that contains all items without expiry. */
  persistentEnd: RangeBound
  /**
   * Lower bound of the items that expire after the start of the current minute. Items that expired
   * earlier sort below this bound, and the digest ignores them.
   */
  expiringStart: RangeBound
}

export function computeDigestItemRanges(wallMs: number): DigestItemRanges {
  return {
    settledEnd: rangeBoundAtTime(0, wallMs - SETTLED_MS),
    persistentEnd: rangeBoundAtTime(1, 0),
    expiringStart: rangeBoundAtTime(1, wallMs - (wallMs % MINUTE_MS) + 1),
  }
}

export interface LocalDigestFields {
  writer: { actor: ActorId; head: number } | undefined
  complete: boolean
  isDiverged?: boolean
  age?: ReplicaStaleness | undefined
}

/**
 * Computes this replica's digest. `initiatorClock` decides which items count as expired or recent.
 * `clock` is the local wall-clock time, which the digest reports.
 */
export function makeDigest(
  replica: Replica,
  local: LocalDigestFields,
  initiatorClock: number,
  clock: number,
): Digest {
  const ranges = computeDigestItemRanges(initiatorClock)
  const settled = rangeHashSum(replica, undefined, ranges.settledEnd)
  const persistent = rangeHashSum(replica, undefined, ranges.persistentEnd)
  const expiring = rangeHashSum(replica, ranges.expiringStart, undefined)
  const lanes = persistent.lanes.map((value, index) => (value + expiring.lanes[index]!) | 0)
  return {
    contextHash: toBinaryString(replica.context.hash()),
    // A faulty peer can add huge ranges of dots to the context. Clamp the count, because the
    // receiver rejects a digest whose numbers are not safe integers.
    dots: Math.min(replica.context.dots, Number.MAX_SAFE_INTEGER),
    fingerprint: toBinaryString(int32sToBytes(lanes)),
    items: persistent.count + expiring.count,
    settled: toBinaryString(int32sToBytes(settled.lanes).subarray(0, SETTLED_FINGERPRINT_BYTES)),
    writer: local.writer,
    clock,
    complete: local.complete,
    ...(local.age && { age: local.age }),
    ...(replica.memory.isSkippingItems && { isFull: true }),
    ...(local.isDiverged === true && { isDiverged: true }),
  }
}

/**
 * Sums the item hashes in a range. A read-only leaf leaves out the items whose removal it has
 * deferred, so that its sum matches that of its upstream (L7 defer-early-removals).
 */
function rangeHashSum(
  replica: Replica,
  lower: RangeBound | undefined,
  upper: RangeBound | undefined,
): CountAndHashSum {
  const all = replica.sum(lower, upper)
  const sum = { count: all.count, lanes: [...all.lanes] as [...CountAndHashSum['lanes']] }
  for (const item of replica.kept) {
    const bound = itemToBound(item)
    if (lower !== undefined && compareBounds(bound, lower) < 0) continue
    if (upper !== undefined && compareBounds(bound, upper) >= 0) continue
    addItemToChecksum(sum.lanes, item, -1)
    sum.count--
  }
  return sum
}

export function encodeDigest(digest: Digest, session: number): WireDigest {
  return {
    session,
    context: fromBinaryString(digest.contextHash),
    dots: digest.dots,
    fingerprint: fromBinaryString(digest.fingerprint),
    items: digest.items,
    settled: fromBinaryString(digest.settled),
    actor: digest.writer === undefined ? new Uint8Array(0) : fromBinaryString(digest.writer.actor),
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
    wire.settled.length === SETTLED_FINGERPRINT_BYTES &&
    (wire.actor.length === 0 || wire.actor.length === ACTOR_BYTES) &&
    [wire.dots, wire.items, wire.head, wire.clock, wire.ageMs ?? 0].every(Number.isSafeInteger)
  if (!wellFormed) return undefined
  return {
    contextHash: toBinaryString(wire.context),
    dots: wire.dots,
    fingerprint: toBinaryString(wire.fingerprint),
    items: wire.items,
    settled: toBinaryString(wire.settled),
    writer:
      wire.actor.length === 0 ? undefined : { actor: toBinaryString(wire.actor), head: wire.head },
    clock: wire.clock,
    complete: wire.complete,
    ...(wire.ageMs !== undefined && { age: { ms: wire.ageMs, isStale: wire.isStale === true } }),
    ...(wire.isFull === true && { isFull: true }),
  }
}

export interface DigestComparison {
  contextsEqual: boolean
  /** How many dots the peer is behind this replica. Negative if the peer is ahead. */
  behind: number
  fingerprintsEqual: boolean
  /** Whether the replicas agree on the items without expiry, apart from recent writes. */
  settledEqual: boolean
}

export function compareDigests(theirs: Digest, mine: Digest): DigestComparison {
  return {
    contextsEqual: theirs.contextHash === mine.contextHash && theirs.dots === mine.dots,
    behind: mine.dots - theirs.dots,
    fingerprintsEqual: theirs.fingerprint === mine.fingerprint && theirs.items === mine.items,
    settledEqual: theirs.settled === mine.settled,
  }
}
