/** What the member list (`member-list.ts`) knows of one member: in memory, on disk, and as it is sent to a peer. */
import type { Now } from '../base/now.ts'
import type { MemberRecord } from './record.ts'

/** A member or a leaf that may write a map. */
export interface MapWriter {
  peer: string
  name: string
  isLeaf: boolean
  /** Whether the writer has left the fleet, according to the member list of the map `default`. */
  isGone: boolean
}

export interface MemberEntry {
  record: MemberRecord
  shortId: string
  /** Whether this is a leaf (a daemon with access to only some maps) that may write this map. */
  isLeaf?: boolean
  isReachable: boolean
  /** Whether an operator has told this daemon to stop waiting for the member (see `forget`). */
  isForgotten: boolean
  /**
   * Whether the member has been unreachable for longer than its timeout. It stays in the list
   * only if the `keeps` callback retains it, or until `dropOverdue`.
   */
  isOverdue: boolean
  /** Wall-clock times. `lastSeen` is not updated while the member is reachable. */
  firstSeen: number
  lastSeen: number
  /**
   * Monotonic times. `seenAt` is `lastSeen` for the purpose of timeouts: a restart moves it forward
   * by this daemon's downtime, so that the downtime does not count as the member's absence.
   * `unreachableAt` is when the member became unreachable.
   */
  seenAt: number
  unreachableAt: number
}

/** A persisted entry. `record` is absent in lists written by releases without member records. */
export interface StoredMember extends NameAndRelease {
  peer: string
  record?: Uint8Array | undefined
  isForgotten?: boolean | undefined
  isOverdue?: boolean | undefined
  /**
   * Whether the member was dropped after being unreachable for too long. If so, loading restores it
   * to the separate list of dropped members, not to the member list.
   */
  isSilent?: boolean | undefined
  firstSeen: number
  lastSeen: number
}

export interface NameAndRelease {
  name?: string | undefined
  release?: string | undefined
}

/**
 * Sent with a member's record. `knownMs` is the time since the sender first saw the member, and
 * `silentMs` the time since the sender last saw the member. Durations need no synchronized clocks.
 */
export interface MemberAges {
  knownMs: number
  silentMs: number
}

/**
 * Whether the member has left, was replaced, or was forgotten by an operator, and has not returned.
 * Silence counts only for a member that leaves on every stop.
 */
export function hasDeparted({ record, isReachable, isForgotten, isOverdue }: MemberEntry): boolean {
  return !isReachable && (record.isGone || isForgotten || (isOverdue && record.leavesOnStop))
}

/**
 * Peers need the true time since the member was seen, or they would add a long-dead member to their
 * lists again. The age by `seenAt` leaves out this daemon's downtime, but the age by the wall clock
 * includes it, so take the larger.
 */
export function silentMsOf({ isReachable, lastSeen, seenAt }: MemberEntry, now: Now): number {
  return isReachable ? 0 : Math.max(now.mono - seenAt, now.wall - lastSeen)
}
