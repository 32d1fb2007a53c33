/** The metrics about the members of the fleet, in the form of `metric-list.ts`. */
import type { Member } from '../../api/daemon.ts'
import type { GaugeEntry } from './metric-list.ts'

const SECOND_MS = 1000

export const FLEET_GAUGES: readonly GaugeEntry[] = [
  {
    name: 'hearsay_members',
    help: 'Known daemons of the fleet, this one included.',
    read: (s) => s.members?.known,
  },
  {
    name: 'hearsay_members_missing',
    help: 'Known daemons that are away, refused or were never reached.',
    read: (s) => s.members?.missing,
  },
  {
    name: 'hearsay_started_timestamp_seconds',
    help: 'When the daemon was started, seconds since 1970.',
    read: (s) => s.startedAt / SECOND_MS,
  },
]

export interface MemberGaugeEntry {
  name: string
  help: string
  read: (member: Member, now: number) => number | undefined
}

/** For missing daemons, at most a hundred. With their names, because people read alerts. */
export const MEMBER_GAUGES: readonly MemberGaugeEntry[] = [
  {
    name: 'hearsay_member_missing_seconds',
    help: 'For how long this daemon of the fleet has been missing; absent for connected daemons.',
    read: ({ lastSeen }, now) =>
      lastSeen === undefined ? undefined : (now - lastSeen) / SECOND_MS,
  },
]
