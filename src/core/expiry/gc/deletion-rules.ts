/**
 * Decides which expired keys a GC round may delete (E6 confirm-before-collect, E7 collection-fence,
 * E8 quorum-and-hold).
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { toBinaryString } from '../../dots/bytes.ts'
import type { Replica } from '../../map/replica.ts'
import { EXPIRY_HOLD_MS } from '../../settings.ts'
import type { CoreSettings } from '../../settings.ts'
import type { Participant } from '../../wire/messages.ts'
import type { KeyIncarnation } from '../key-incarnation-index.ts'
import { keyIncarnationIdToDot } from '../key-incarnation.ts'
import { isExpiryConfirmed } from './confirmations.ts'
import type { ExpiryConfirmation } from './confirmations.ts'

/**
 * The fraction of the map's capacity that counts as much garbage. Growth by this amount starts a GC
 * round early. If absent members block the deletion of this amount, the collector waits less than
 * `expiry.hold` for them.
 */
export const GARBAGE_HIGH_FRACTION = 0.1
/** The fraction of its capacity that a full daemon tries to free. */
export const FRACTION_TO_FREE = 0.05

/**
 * How long a replica with missing items keeps an orphaned expiry record: a TTL whose key has no
 * values here. Peers may still store those values.
 */
const ORPHAN_RETRY_MS = 10 * 60_000

export interface GcCandidate {
  incarnation: KeyIncarnation
  /**
   * When the key incarnation (one lifetime of a key) became garbage, in wall-clock milliseconds.
   * That is its deadline or, if it has no values left, the time of its latest EXPIRE or PERSIST.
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
 * Yields the key incarnations (lifetimes of keys) that are garbage. An incarnation is garbage if it
 * has expired, or if its values are gone and only its expiry record remains.
 *
 * If this replica is missing items, a peer may still store those values. That peer needs the
 * record, and would rewrite it at once after a delete (E9 keep-last-record). So the record is then
 * kept for `ORPHAN_RETRY_MS`, or until its deadline passes.
 */
export function* findGarbage(replica: Replica, wall: number): Generator<GcCandidate> {
  const lacksItems = replica.memory.isSkippingItems || replica.context.gapCount > 0
  for (const incarnation of replica.incarnations.iterateGarbage(wall)) {
    const { name, valueCount: values, deadline } = incarnation
    const garbageSince = values > 0 ? deadline : replica.findSiblings(name)[0]!.ms
    const hasExpired = garbageSince <= deadline && deadline <= wall
    if (!lacksItems || hasExpired || garbageSince + ORPHAN_RETRY_MS <= wall)
      yield { incarnation, garbageSince }
  }
}

/**
 * Drops participants whose clocks are far behind the median, because they would delay collection by
 * as much.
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

/**
 * Returns each participant's highest dot counter, by actor, at the time when the participants were
 * cut off from all other daemons. No absent member can have seen a later dot (E7 collection-fence).
 * Undefined if the participants do not form exactly one `IsolatedGroup`.
 */
export function highestDotsAbsentMembersMayKnow(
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
  const earliestClock = Math.min(...present.map(({ clock }) => clock))
  const maxCounters = highestDotsAbsentMembersMayKnow(present)
  const safe: KeyIncarnation[] = []
  const confirmedByQuorum: GcCandidate[] = []
  let waitingBytes = 0
  for (const candidate of candidates) {
    const { incarnation, garbageSince } = candidate
    if (incarnation.valueCount > 0 && garbageSince > earliestClock) continue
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
