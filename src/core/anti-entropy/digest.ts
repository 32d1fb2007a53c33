/**
 * Anti-entropy digests. With them two replicas find out whether they agree, in less than a hundred bytes in each direction.
 *
 * The asker's clock decides for both sides what is compared:
 * - the *horizon*: the clock rounded down to the minute. Items that expire at or before it are left out, so that replicas
 *   that purge at different moments do not differ forever.
 * - the *settled bound*, some seconds earlier. Items without expiry and with an older timestamp are settled. Newer ones may
 *   differ only because gossip is still in flight.
 *
 * Contexts show which side lacks which mutations, and a pull brings those. Fingerprints show whether the same mutations
 * left the same items. If the contexts agree and the fingerprints do not, a removal was missed or data was damaged, and the
 * range step searches for it.
 */
import { toBinary, fromBinary } from '../dots/bytes.ts'
import type { ActorId } from '../dots/bytes.ts'
import { ACTOR_BYTES } from '../dots/dot.ts'
import { lanesToBytes } from '../map/item.ts'
import { addItem } from '../map/records/record-layout.ts'
import { boundAt, boundOf, compareBounds } from '../map/replica.ts'
import type { Bound, Replica } from '../map/replica.ts'
import type { Digest as WireDigest } from '../wire/messages.ts'
import type { Sum } from '../map/range-index.ts'

const MINUTE_MS = 60_000
/** If gossip takes longer than this, it was lost. */
const SETTLED_MS = 5_000
/** Bytes of the settled fingerprint: enough to notice a difference. The full fingerprint makes sure. */
const SETTLED_BYTES = 8

/** A replica is complete as of `ms` ago. If `isStale`, it says `complete-as-of` for that. */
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
  /** The sender is a reader that has diverged (L8). */
  isDiverged?: true
  /** The sender skips items for lack of memory (R19). */
  isFull?: true
  /** Sent only between a leaf and its member. */
  age?: Age
}

/** The two parts of the order that a digest covers, and where the settled part of the first one ends. */
export interface Scope {
  settledEnd: Bound
  persistentEnd: Bound
  expiringStart: Bound
}

export function scopeOf(clock: number): Scope {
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

/** The digest of this replica for the asker's `scopeClock`; `clock` is the sender's own. */
export function makeDigest(
  replica: Replica,
  self: Self,
  scopeClock: number,
  clock: number,
): Digest {
  const scope = scopeOf(scopeClock)
  const settled = sumOf(replica, undefined, scope.settledEnd)
  const persistent = sumOf(replica, undefined, scope.persistentEnd)
  const expiring = sumOf(replica, scope.expiringStart, undefined)
  const lanes = persistent.lanes.map((value, index) => (value + expiring.lanes[index]!) | 0)
  return {
    contextHash: toBinary(replica.context.hash()),
    // A peer can report any number of dead dots. The digest must stay well-formed.
    dots: Math.min(replica.context.dots, Number.MAX_SAFE_INTEGER),
    fingerprint: toBinary(lanesToBytes(lanes)),
    items: persistent.count + expiring.count,
    settled: toBinary(lanesToBytes(settled.lanes).subarray(0, SETTLED_BYTES)),
    writer: self.writer,
    clock,
    complete: self.complete,
    ...(self.age && { age: self.age }),
    ...(replica.memory.leavesOut && { isFull: true }),
    ...(self.isDiverged === true && { isDiverged: true }),
  }
}

/** The sum of a range, without the items that a reader only keeps (L7). */
function sumOf(replica: Replica, lower: Bound | undefined, upper: Bound | undefined): Sum {
  const all = replica.sum(lower, upper)
  const sum = { count: all.count, lanes: [...all.lanes] as [...Sum['lanes']] }
  for (const item of replica.kept) {
    const bound = boundOf(item)
    if (lower !== undefined && compareBounds(bound, lower) < 0) continue
    if (upper !== undefined && compareBounds(bound, upper) >= 0) continue
    addItem(sum.lanes, item, -1)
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
  /** How many dots fewer the peer has. */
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
