/**
 * Decides which expired keys a GC round may delete (E6 confirm-before-collect, E7 collection-fence,
 * E8 quorum-and-hold).
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { toBinaryString } from '../../dots/bytes.ts'
import { peerHashOfActor } from '../../dots/dot.ts'
import type { Replica } from '../../map/replica.ts'
import { EXPIRY_HOLD_MS } from '../../contract/settings.ts'
import type { CoreSettings } from '../../contract/settings.ts'
import type { Participant } from '../../wire/messages.ts'
import type { KeyIncarnation } from '../../data-types/incarnations/key-incarnation-entry.ts'
import { keyIncarnationIdToDot } from '../../data-types/incarnations/key-incarnation.ts'
import { isExpiryConfirmed } from './confirmations.ts'
import type { ExpiryConfirmation } from './confirmations.ts'

/**
 * A lot of garbage, as a fraction of the map's size limit. If garbage grows by this much, a GC
 * round starts early. If more than this awaits confirmation by absent members, the wait is cut from
 * `expiry.hold` to at most `expiry.skew + expiry.grace`.
 */
export const GARBAGE_HIGH_FRACTION = 0.1
/** The fraction of its capacity that a full daemon tries to free. */
export const FRACTION_TO_FREE = 0.05

/**
 * How long a replica that is missing items keeps an expiry record (a stored TTL) whose key has no
 * values here. The values may not have arrived yet.
 */
const ORPHAN_RECORD_RETENTION_MS = 10 * 60_000

export interface GcCandidate {
  incarnation: KeyIncarnation
  /**
   * The wall-clock time from which `expiry.hold` counts (E8 quorum-and-hold): the key's expiry time
   * or, if only its expiry record is left, the time when that record was written. A member that has
   * not received the record has been absent at least since then.
   */
  garbageSince: number
}

export interface GcRoundAttendance {
  /** The participants of this GC round, without those whose clocks are far behind. */
  present: readonly Participant[]
  /**
   * Each member's latest confirmation of which keys have expired, from this or an earlier GC round.
   */
  confirmations: readonly ExpiryConfirmation[]
  /**
   * The number of members in the fleet, present or not, including this daemon. Infinity if unknown
   * members may exist, as after a restore from a backup.
   */
  memberCount: number
}

/**
 * Yields the key incarnations (lifetimes of keys) that are garbage: those that have expired, and
 * those that have only an expiry record (a stored TTL) but no values.
 *
 * If this replica is missing items, the values may still be on a peer, which would restore a
 * deleted record at once (E9 keep-last-record). Such a replica yields a record without values only
 * once the TTL has run out, or the record is `ORPHAN_RECORD_RETENTION_MS` old. The same holds if
 * another member skips items: it keeps the values that those have replaced (R5 atomic-replacement).
 */
export function* findGarbage(
  replica: Replica,
  wall: number,
  isOtherMemberSkipping = false,
): Generator<GcCandidate> {
  const lacksItems =
    isOtherMemberSkipping || replica.memory.isSkippingItems || replica.context.gapCount > 0
  for (const incarnation of replica.incarnations.iterateGarbage(wall)) {
    const garbageSince = replica.incarnations.garbageSince(incarnation)
    if (
      !lacksItems ||
      hasExpired(replica, incarnation, wall) ||
      garbageSince + ORPHAN_RECORD_RETENTION_MS <= wall
    )
      yield { incarnation, garbageSince }
  }
}

/**
 * Whether a candidate consists only of expiry records that the daemons in `peerHashes` have written,
 * and that have not simply run out. A record's writer had the values, so it can tell whether they are
 * gone, or were only skipped by a full replica (E11 collect-then-evict).
 */
export function isLeftToWriters(
  replica: Replica,
  incarnation: KeyIncarnation,
  wall: number,
  peerHashes: ReadonlySet<string>,
): boolean {
  return (
    peerHashes.size > 0 &&
    !hasExpired(replica, incarnation, wall) &&
    replica
      .findSiblings(incarnation.name)
      .every(({ actor }) => peerHashes.has(peerHashOfActor(actor)))
  )
}

/** False for a record without values that was written after its deadline, as by E9 keep-last-record. */
function hasExpired(replica: Replica, incarnation: KeyIncarnation, wall: number): boolean {
  const { deadline } = incarnation
  return replica.incarnations.garbageSince(incarnation) <= deadline && deadline <= wall
}

/**
 * Drops participants whose clocks are more than `skewMs` behind the median. A key is collected only
 * once it has expired by every participant's clock. So a clock that is an hour slow would delay all
 * collection by an hour.
 */
export function dropParticipantsWithSlowClocks(
  participants: readonly Participant[],
  skewMs: number,
): Participant[] {
  const distinct = [...new Map(participants.map((one) => [one.peer, one])).values()]
  const clocks = distinct.map(({ clock }) => clock).sort((a, b) => a - b)
  const median = clocks[(clocks.length - 1) >> 1] ?? 0
  return distinct.filter(({ clock }) => clock >= median - skewMs)
}

/** The time of a GC round: what has expired by then has expired for every participant. */
export function earliestClockOf(present: readonly Participant[]): number {
  return Math.min(...present.map(({ clock }) => clock))
}

/**
 * If the participants are exactly one isolated group (`isolated-group.ts`), returns the last
 * counter that each one's actor used before the isolation. Absent members cannot have seen later
 * dots (E7 collection-fence). Otherwise returns undefined.
 *
 * Each participant reports its group's id in `fence`, and the group's size in `fenceSize`.
 */
export function lastDotCountersBeforeIsolation(
  present: readonly Participant[],
): Map<string, number> | undefined {
  const rounds = new Set(present.map(({ fence }) => toBinaryString(fence)))
  if (rounds.size !== 1 || present.some(({ fenceSize }) => fenceSize !== present.length))
    return undefined
  return new Map(present.map(({ actor, head }) => [toBinaryString(actor), head]))
}

/**
 * Selects the expired key incarnations to delete. `safe`: no member can have extended the TTL.
 * `forced`: only a quorum has confirmed the expiry, so an absent member may have extended the TTL.
 */
export function selectKeyIncarnationsToDelete(
  candidates: readonly GcCandidate[],
  { present, confirmations, memberCount }: GcRoundAttendance,
  { skew, grace, hold = EXPIRY_HOLD_MS }: CoreSettings['expiry'],
): { safe: KeyIncarnation[]; forced: KeyIncarnation[] } {
  const earliestClock = earliestClockOf(present)
  const maxCounters = lastDotCountersBeforeIsolation(present)
  const safe: KeyIncarnation[] = []
  const confirmedByQuorum: GcCandidate[] = []
  let waitingBytes = 0
  for (const candidate of candidates) {
    const { incarnation } = candidate
    let [votes, sameListVotes] = [0, 0]
    for (const confirmation of confirmations) {
      if (!isExpiryConfirmed(confirmation, incarnation)) continue
      votes++
      if (confirmation.hasSameMemberList) sameListVotes++
    }
    if (sameListVotes === memberCount || isCreatedInIsolation(incarnation, maxCounters))
      safe.push(incarnation)
    else {
      waitingBytes += incarnation.bytes
      if (votes > 1 && 2 * votes > memberCount) confirmedByQuorum.push(candidate)
    }
  }
  const capacity = Math.min(...present.map((one) => one.capacity))
  const isFull = present.some((one) => one.isFull) && totalBytes(safe) < FRACTION_TO_FREE * capacity
  const isHeavy = waitingBytes > GARBAGE_HIGH_FRACTION * capacity
  const waitMs = isFull ? 0 : isHeavy ? Math.min(hold, skew + grace) : hold
  const due = confirmedByQuorum.filter(({ garbageSince }) => garbageSince + waitMs <= earliestClock)
  return { safe, forced: due.map(({ incarnation }) => incarnation) }
}

function isCreatedInIsolation(
  { id }: KeyIncarnation,
  maxCounters: Map<string, number> | undefined,
): boolean {
  if (maxCounters === undefined) return false
  const { actor, counter } = keyIncarnationIdToDot(id)
  return counter > (maxCounters.get(actor) ?? Infinity)
}

function totalBytes(incarnations: readonly KeyIncarnation[]): number {
  return incarnations.reduce((sum, { bytes }) => sum + bytes, 0)
}
