/**
 * Each GC round floods the fleet, and all members see the same reason for one at the same time. So
 * they take turns, the longest running first. The others have joined a round before their turn
 * comes, however many they are (E6 confirm-before-collect).
 *
 * Rules: docs/internals/expiry.md#the-rules
 */
import type { MemberList } from '../../members/member-list.ts'

/** With each such step, the turn comes for twice as many members. */
const TURN_STEP_MS = 500

/** How long this daemon lets others go first. `atOnce`: so many members do not wait. */
export function turnDelayMs(members: MemberList | undefined, atOnce = 4): number {
  if (members === undefined) return 0
  const own = members.self.record
  // The version of a member's record starts at the wall-clock time when the member started.
  const seniors = members
    .expected()
    .filter(
      ({ isReachable, record: { version, peer } }) =>
        isReachable && (version === own.version ? peer < own.peer : version < own.version),
    )
  return TURN_STEP_MS * Math.max(0, Math.log2((1 + seniors.length) / atOnce))
}
