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
 * The threshold for "a lot of garbage", as a fraction of the map's capacity. If garbage grows by
 * this much, a GC round starts early. If this much garbage waits for absent members, the wait for
 * them is cut from `expiry.hold` to at most `expiry.skew + expiry.grace`.
 */
export const GARBAGE_HIGH_FRACTION = 0.1
/** The fraction of its capacity that a full daemon tries to free. */
export const FRACTION_TO_FREE = 0.05

/**
 * How long an incomplete replica keeps the stored TTL (expiry record) of a key that has no values
 * here. Peers may still store the values, and so need the record.
 */
const ORPHAN_RECORD_RETENTION_MS = 10 * 60_000

export interface GcCandidate {
  incarnation: KeyIncarnation
  /**
   * When the key incarnation (one lifetime of a key) became garbage, in wall-clock milliseconds. If
   * it has values, this is its deadline. If only its expiry record is left, this is when the record
   * was written: a member that lacks the record has been absent since then (E8 quorum-and-hold).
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
 * On a replica that is missing items, a record may have no values just because they have not
 * arrived. Deleting the record would be useless: a peer that has the values would write it again at
 * once (E9 keep-last-record). So such a replica keeps the record for `ORPHAN_RECORD_RETENTION_MS`,
 * or until its deadline passes.
 */
export function* findGarbage(replica: Replica, wall: number): Generator<GcCandidate> {
  const lacksItems = replica.memory.isSkippingItems || replica.context.gapCount > 0
  for (const incarnation of replica.incarnations.iterateGarbage(wall)) {
    const { name, valueCount: values, deadline } = incarnation
    const garbageSince = values > 0 ? deadline : replica.findSiblings(name)[0]!.ms
    const hasExpired = garbageSince <= deadline && deadline <= wall
    if (!lacksItems || hasExpired || garbageSince + ORPHAN_RECORD_RETENTION_MS <= wall)
      yield { incarnation, garbageSince }
  }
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

/**
 * Returns, for the actor of each participant, the last dot counter from before the participants
 * lost contact with all other daemons. Later dots have never left the group, so absent members
 * cannot know them (E7 collection-fence).
 *
 * Returns undefined unless the participants are exactly one such group. Each participant reports
 * its group's id in `fence`, and the group's size in `fenceSize`.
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
  const earliestClock = Math.min(...present.map(({ clock }) => clock))
  const maxCounters = lastDotCountersBeforeIsolation(present)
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
