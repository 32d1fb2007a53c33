/** The metrics about the members of the fleet. */
import { SECOND_MS, gauges } from './metric.ts'

export const FLEET_GAUGES = gauges([
  {
    name: 'hearsay_members',
    help: 'Known daemons of the fleet, this one included.',
    read: (s) => s.members.known,
  },
  {
    name: 'hearsay_members_missing',
    help: 'Known daemons that are away, refused or were never reached.',
    read: (s) => s.members.missing,
  },
  {
    name: 'hearsay_roster_lost_changes',
    help: 'Changes that the roster lacks, and that await "hearsay fleet review"; at most 100. Absent without a roster.',
    read: ({ roster }) => roster && (roster.lostChanges?.length ?? 0),
  },
  {
    name: 'hearsay_roster_refused_devices',
    help: 'Unknown devices and tickets that this member has refused, and would refuse again; at most 16. Absent without a roster.',
    read: ({ roster }) => roster && (roster.refused?.length ?? 0),
  },
  {
    name: 'hearsay_started_timestamp_seconds',
    help: 'When the daemon was started, seconds since 1970.',
    read: (s) => s.startedAt / SECOND_MS,
  },
])

/** For missing daemons, at most a hundred. With their names, because people read alerts. */
export const MEMBER_GAUGES = gauges([
  {
    name: 'hearsay_member_missing_seconds',
    help: 'For how long this daemon of the fleet has been missing; absent for connected daemons.',
    labels: { peer: '12D3KooW...', name: '...' },
    read: ({ members }) =>
      members.named.flatMap(({ peer = '', name = '', lastSeen }) =>
        lastSeen === undefined
          ? []
          : { labels: { peer, name }, value: (Date.now() - lastSeen) / SECOND_MS },
      ),
  },
])
