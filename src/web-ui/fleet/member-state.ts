/** The state of a member, as text. */
import { formatCount, formatTimeSpan } from '../../text/quantities.ts'
import type { Member, PeerStatus, Status } from '../../api/daemon.ts'

export type Level = 'good' | 'busy' | 'bad' | 'quiet'

export interface MemberState {
  level: Level
  state: string
  details: string
  /** Why it is not connected, as the last attempt ended. */
  reason?: string
}

/** A peer answers within milliseconds, a busy one within a second. */
const SILENT_MS = 2_000

/** `keepsUp`: every daemon has what was written before the latest question. What is in flight since then is no lag. */
export function memberState(
  member: Member,
  peer: PeerStatus | undefined,
  { status, keepsUp, now }: { status: Status; keepsUp: boolean; now: number },
): MemberState {
  const { state, lastSeen } = member
  const reason = member.reason === undefined ? {} : { reason: member.reason }
  const since = lastSeen === undefined ? '' : ` for ${formatTimeSpan(now - lastSeen)}`
  switch (state) {
    case 'self':
      return ownState(status)
    case 'away':
      return { level: 'bad', state: `Away${since}`, details: 'offline', ...reason }
    case 'refused':
      return { level: 'bad', state: 'Refused', details: 'connection not accepted', ...reason }
    case 'unreached':
      return { level: 'bad', state: 'Never reached', details: 'no response yet', ...reason }
    case 'replaced':
      return { level: 'quiet', state: 'Replaced', details: 'a newer daemon has its name' }
    case 'known':
      return { level: 'quiet', state: 'Known', details: 'reached through other daemons' }
    case 'linked':
    default:
      return connectedMemberState(member, peer, keepsUp)
  }
}

function ownState({ completeness, store }: Status): MemberState {
  const self = { state: 'This daemon' }
  if (store.failing !== undefined) return { ...self, level: 'bad', details: 'store is failing' }
  if (completeness.state === 'syncing') {
    return { ...self, level: 'busy', details: 'initial sync' }
  }
  if (completeness.state === 'complete-as-of') {
    return { ...self, level: 'busy', details: 'waiting for a complete peer' }
  }
  return { ...self, level: 'good', details: 'up to date' }
}

function connectedMemberState(
  { behind = 0 }: Member,
  peer: PeerStatus | undefined,
  keepsUp: boolean,
): MemberState {
  const linked = { level: 'busy', state: 'Connected' } as const
  if (peer === undefined) return { ...linked, details: 'not compared yet' }
  const { unansweredMs = 0, dotsBehind = 0, behindMs, lastDigest } = peer
  if (unansweredMs >= SILENT_MS) {
    return {
      level: 'bad',
      state: 'Unresponsive',
      details: `no response for ${formatTimeSpan(unansweredMs)}`,
    }
  }
  if (keepsUp) return { level: 'good', state: 'Connected', details: 'up to date' }
  if (lastDigest === undefined) return { ...linked, details: 'not compared yet' }
  const details = [
    ...(behind > 0 ? [`${formatCount(behind, 'change')} behind`] : []),
    ...(dotsBehind > 0
      ? [
          `${formatCount(dotsBehind, 'change')} ahead${behindMs === undefined ? '' : `, for ${formatTimeSpan(behindMs)}`}`,
        ]
      : []),
  ]
  if (details.length > 0) return { ...linked, details: details.join('; ') }
  if (!lastDigest.agreed) return { ...linked, details: 'differed at the last comparison' }
  return { level: 'good', state: 'Connected', details: 'up to date' }
}
