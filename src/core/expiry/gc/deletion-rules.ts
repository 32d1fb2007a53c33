/**
 * Decides which expired keys a GC round may delete (E6 confirm-before-collect, E7 member-horizon).
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import { peerHashOfActor } from '../../dots/dot.ts'
import type { Dot } from '../../dots/dot.ts'
import type { Replica } from '../../map/replica.ts'
import type { Participant } from '../../wire/messages.ts'
import type { KeyIncarnation } from '../../data-types/incarnations/key-incarnation-entry.ts'
import {
  INCARNATION_ZERO,
  keyIncarnationIdToDot,
} from '../../data-types/incarnations/key-incarnation.ts'
import { isExpiryConfirmed } from './confirmations.ts'
import type { CreationTimes } from './creation-times.ts'
import type { Horizon } from './horizons.ts'
import type { ExpiryConfirmation } from './confirmations.ts'

/** If garbage grows by this fraction of the map's size limit, a GC round starts early. */
export const GARBAGE_HIGH_FRACTION = 0.1
/** The fraction of its capacity that a full daemon tries to free. */
export const FRACTION_TO_FREE = 0.05

/**
 * How long a replica that is missing items keeps an expiry record (a stored TTL) whose key has no
 * values here. The values may not have arrived yet.
 */
const ORPHAN_RECORD_RETENTION_MS = 10 * 60_000

/** A member whose word is needed before a key is deleted. */
export interface Witness {
  /** Its latest confirmation, from this or an earlier GC round. */
  confirmation: ExpiryConfirmation | undefined
  horizon: Horizon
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
  isOtherMemberSkipping: boolean,
  expiredAfter = -Infinity,
): Generator<KeyIncarnation> {
  const lacksItems =
    isOtherMemberSkipping || replica.memory.isSkippingItems || replica.context.gapCount > 0
  for (const incarnation of replica.incarnations.iterateGarbage(wall, expiredAfter)) {
    const garbageSince = replica.incarnations.garbageSince(incarnation)
    if (
      !lacksItems ||
      hasExpired(replica, incarnation, wall) ||
      garbageSince + ORPHAN_RECORD_RETENTION_MS <= wall
    )
      yield incarnation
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

export function medianClockOf(participants: readonly Participant[]): number {
  const clocks = participants.map(({ clock }) => clock).sort((a, b) => a - b)
  return clocks[(clocks.length - 1) >> 1] ?? 0
}

/**
 * A key is collected only once it has expired for every participant, so a clock that is an hour slow
 * would delay all collection by an hour. A participant that is more than `skewMs` behind the median
 * therefore counts with the time that it has promised (E21 promise-to-refuse), or else as absent.
 */
export function withoutSlowClocks(
  participants: readonly Participant[],
  skewMs: number,
): Participant[] {
  const median = medianClockOf(participants)
  return participants.flatMap((one) => {
    if (one.clock >= median - skewMs) return [one]
    const clock = Math.min(one.promisedUntil ?? 0, median)
    return clock > one.clock ? [{ ...one, clock }] : []
  })
}

/** The time of a GC round: what has expired by then has expired for every participant. */
export function earliestClockOf(present: readonly Participant[]): number {
  return Math.min(...present.map(({ clock }) => clock))
}

/** Returns whether a witness holds up the deletion of this garbage: it has not confirmed, and may know it. */
export function createHoldsUpTest(
  replica: Replica,
  creationTimes: CreationTimes,
  incarnation: KeyIncarnation,
): (witness: Witness) => boolean {
  const garbageSince = replica.incarnations.garbageSince(incarnation)
  let creation: (Dot & { ms: number }) | undefined
  return ({ confirmation, horizon }) => {
    if (confirmation && isExpiryConfirmed(confirmation, incarnation, garbageSince)) return false
    if (incarnation.id === INCARNATION_ZERO) return true
    if (creation === undefined) {
      const dot = keyIncarnationIdToDot(incarnation.id)
      creation = { ...dot, ms: creationTimes.of(replica, dot) }
    }
    return creation.ms <= horizon.ms || creation.counter <= (horizon.heads.get(creation.actor) ?? 0)
  }
}
