/** The check of the roster: was this daemon removed, and can a removed machine still connect somewhere? Only in a fleet that has a roster. */
import { describeNotJoined, formatPeerNames, formatRosterSections } from '../../text/roster.ts'
import { formatCount } from '../../text/quantities.ts'
import { REMOVED_FROM_FLEET } from '../../errors.ts'
import { sanitizeForTerminal } from '../../terminal/bytes.ts'
import type { Check } from './check.ts'

/** As long as a member may be away before it is a problem. */
const UNCONFIRMED_LONG_MS = 3 * 60_000

/** In place of `rosterCheck`, for a status that has `peerWithRoster`. A fleet works while its members join one by one. */
export const notJoinedCheck: Check = {
  name: 'roster',
  problem: () => undefined,
  note: ({ name, peerWithRoster }) =>
    `This daemon ${describeNotJoined(sanitizeForTerminal(peerWithRoster!.name), name)}.`,
  fine: () => 'not joined yet',
}

export const rosterCheck: Check = {
  name: 'roster',
  problem({ roster }, now) {
    if (roster!.wasRemoved === true) {
      return `A member says that ${REMOVED_FROM_FLEET}.`
    }
    if (roster!.isLeaf === true) return undefined
    if (roster!.needsRestart) {
      return 'The roster is in force only after a restart. "hearsay fleet init" prints the command again.'
    }
    const { removed, pending, withOtherRoster = [] } = roster!
    if (withOtherRoster.length > 0) {
      return (
        `The fleet has two rosters: that of ${formatPeerNames(withOtherRoster)} has another admin key. Invitations, removals and named maps do not pass between them. ` +
        'Run "hearsay fleet invite" where the admin key to keep is, and start each member of the other roster once with --join and its ticket.'
      )
    }
    const late = removed.filter(
      ({ at, unconfirmed }) => unconfirmed > 0 && now - at >= UNCONFIRMED_LONG_MS,
    )
    if (late.length === 0) return undefined
    const who = formatPeerNames(pending.filter(({ unconfirmed }) => unconfirmed > 0))
    return (
      `The removal of ${formatPeerNames(late)} is not confirmed by ${who}, where a removed machine may still read and write. ` +
      'Bring them online, let them join with a ticket, or remove them too. "hearsay fleet status" has the details.'
    )
  },
  note({ roster }, now) {
    if (roster!.isLeaf === true) return undefined
    const { invited, removed, notJoined, unconfirmed } = formatRosterSections(roster!, now)
    if (invited.length + notJoined.length + unconfirmed.length === 0) return undefined
    return `Roster: ${[...invited, ...notJoined, ...removed, ...unconfirmed].join('; ')}.`
  },
  fine({ roster }) {
    const { removed, counts, isLeaf } = roster!
    if (isLeaf === true) return `lists this leaf, and ${formatCount(counts.members, 'member')}`
    const gone =
      removed.length === 0
        ? ''
        : `; removed, and confirmed by all: ${formatPeerNames(removed, counts.removed)}`
    return formatCount(counts.members, 'member') + gone
  },
}
