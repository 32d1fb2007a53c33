/** How a daemon of the fleet is, and what it waits for, in words. */
import { count, span } from '../text/quantities.ts'
import type { Member, PeerStatus, Status } from '../api/daemon.ts'

export type Level = 'good' | 'busy' | 'bad' | 'quiet'

export interface MemberState {
  level: Level
  state: string
  waits: string
  /** Why it is not connected, as the last attempt ended. */
  reason?: string
}

/** A peer answers within milliseconds, a busy one within a second. */
const SILENT_MS = 2_000

/** `keepsUp`: every daemon has what was written before the latest question. What is on its way since then is no lag. */
export function memberState(
  member: Member,
  peer: PeerStatus | undefined,
  { status, keepsUp, now }: { status: Status; keepsUp: boolean; now: number },
): MemberState {
  const { state, lastSeen } = member
  const reason = member.reason === undefined ? {} : { reason: member.reason }
  const since = lastSeen === undefined ? '' : ` for ${span(now - lastSeen)}`
  switch (state) {
    case 'self':
      return ownState(status)
    case 'away':
      return { level: 'bad', state: `Away${since}`, waits: 'its return', ...reason }
    case 'refused':
      return { level: 'bad', state: 'Refused', waits: 'to be accepted', ...reason }
    case 'unreached':
      return { level: 'bad', state: 'Never reached', waits: 'a first answer', ...reason }
    case 'replaced':
      return { level: 'quiet', state: 'Replaced', waits: 'nothing: a newer daemon has its name' }
    case 'known':
      return { level: 'quiet', state: 'Linked with others', waits: 'nothing that is known here' }
    case 'linked':
    default:
      return linkedState(member, peer, keepsUp)
  }
}

function ownState({ completeness, store }: Status): MemberState {
  const self = { state: 'This daemon' }
  if (store.failing !== undefined) return { ...self, level: 'bad', waits: 'its disk' }
  if (completeness.state === 'syncing') {
    return { ...self, level: 'busy', waits: 'the rest of the map' }
  }
  if (completeness.state === 'complete-as-of') {
    return { ...self, level: 'busy', waits: 'a complete daemon to compare with' }
  }
  return { ...self, level: 'good', waits: 'nothing' }
}

function linkedState(
  { behind = 0 }: Member,
  peer: PeerStatus | undefined,
  keepsUp: boolean,
): MemberState {
  const linked = { level: 'busy', state: 'Linked' } as const
  if (peer === undefined) return { ...linked, waits: 'the first comparison' }
  const { unansweredMs = 0, dotsBehind = 0, behindMs, lastDigest } = peer
  if (unansweredMs >= SILENT_MS) {
    return { level: 'bad', state: 'Silent', waits: `an answer, for ${span(unansweredMs)}` }
  }
  if (keepsUp) return { level: 'good', state: 'Linked', waits: 'nothing' }
  if (lastDigest === undefined) return { ...linked, waits: 'the first comparison' }
  const waits = [
    ...(behind > 0 ? [`${count(behind, 'change')} from here`] : []),
    ...(dotsBehind > 0
      ? [
          `to send ${count(dotsBehind, 'change')}${behindMs === undefined ? '' : `, for ${span(behindMs)}`}`,
        ]
      : []),
  ]
  if (waits.length > 0) return { ...linked, waits: waits.join('; ') }
  if (!lastDigest.agreed) return { ...linked, waits: 'the next comparison' }
  return { level: 'good', state: 'Linked', waits: 'nothing' }
}
