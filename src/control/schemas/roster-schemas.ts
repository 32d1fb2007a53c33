/** The JSON schemas of the types in `roster-api.ts`. */
import type {
  Initialised,
  Invitation,
  Invited,
  NamedPeer,
  Removal,
  Removed,
  RosterMember,
  RosterSummary,
  RosterView,
} from '../../api/roster.ts'
import { count, flag, listOf, object, optional, ref, text, wallClock } from './schema-objects.ts'

const named = { peer: text, name: text }
const invitation = { name: text, usesLeft: count, expiresAt: wallClock }
const members = listOf(ref('RosterMember'))
const common = {
  admin: { ...text, description: 'public label of the admin key' },
  isAdmin: flag,
  needsRestart: flag,
  invited: listOf(object<Invitation>(invitation)),
  removed: listOf(object<Removal>({ ...named, at: wallClock, unconfirmed: count })),
}

export const ROSTER_SCHEMAS = {
  RosterMember: object<RosterMember>({ ...named, joined: flag, unconfirmed: count }),
  Roster: object<RosterView>({ ...common, members }),
  RosterSummary: object<RosterSummary>({
    ...common,
    counts: object<RosterSummary['counts']>({
      members: count,
      invited: count,
      removed: count,
      pending: count,
    }),
    pending: members,
  }),
  RosterMade: object<Initialised>({
    ...common,
    members,
    adminKeyFile: text,
    restartWith: optional(listOf(text)),
  }),
  Invited: object<Invited>({ ...invitation, ticket: text, addresses: listOf(text) }),
  MemberRemoved: object<Removed>({
    removed: optional(object<NamedPeer>(named)),
    ticketsRevoked: count,
    unconfirmed: members,
  }),
}
