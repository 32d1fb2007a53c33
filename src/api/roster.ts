/** The roster: which daemons may connect, and how programs next to a running daemon change that. See docs/roster.md. */
import * as z from 'zod'
import { count, flag, text, texts, wallClock } from './fields.ts'
import type { InviteRequest, RemoveRequest } from './requests.ts'

export const NamedPeer = z.strictObject({
  peer: text,
  name: text,
})
export type NamedPeer = z.infer<typeof NamedPeer>

export const RosterMember = NamedPeer.extend({
  joined: flag.describe(
    'False: it was listed by `fleet init`, and does not enforce the roster yet.',
  ),
  unconfirmed: count.describe('How many removals it has not confirmed.'),
})
export type RosterMember = z.infer<typeof RosterMember>

/** A ticket that can still be used. */
export const Invitation = z.strictObject({
  name: text,
  usesLeft: count,
  expiresAt: wallClock.describe('Wall clock of the daemon that made it. Milliseconds since 1970.'),
})
export type Invitation = z.infer<typeof Invitation>

export const Removal = NamedPeer.extend({
  at: wallClock.describe('Wall clock of the daemon that signed it. Milliseconds since 1970.'),
  unconfirmed: count.describe('How many members have not confirmed it.'),
})
export type Removal = z.infer<typeof Removal>

export const RosterView = z.strictObject({
  admin: text.describe('public label of the admin key'),
  isAdmin: flag.describe('Whether the data directory of this daemon has an admin key.'),
  needsRestart: flag.describe(
    '`fleet init` has made a network key, which the daemon uses only after a restart.',
  ),
  wasRemoved: flag
    .describe(
      'Present, and true, if a member has said since the start that this daemon was removed. Absent up to 0.3.0.',
    )
    .exactOptional(),
  members: z.array(RosterMember),
  invited: z.array(Invitation),
  removed: z.array(Removal).describe('The latest first.'),
})
export type RosterView = z.infer<typeof RosterView>

/** What needs attention. Each list has at most a hundred entries. */
export const RosterSummary = RosterView.omit({ members: true }).extend({
  counts: z.strictObject({ members: count, invited: count, removed: count, pending: count }),
  pending: z
    .array(RosterMember)
    .describe('Members that have not joined, or have not confirmed a removal.'),
})
export type RosterSummary = z.infer<typeof RosterSummary>

export const Initialised = RosterView.extend({
  adminKeyFile: text,
  keptAdminKey: flag
    .describe('Present, and true, if that file was there already and is used.')
    .exactOptional(),
  restartWith: texts
    .describe(
      'Present if other machines cannot reach the daemon yet: the arguments with which `hearsayd` must be started again.',
    )
    .exactOptional(),
})
export type Initialised = z.infer<typeof Initialised>

export const Invited = Invitation.extend({
  ticket: text.describe('A secret.'),
  addresses: texts,
})
export type Invited = z.infer<typeof Invited>

export const Removed = z.strictObject({
  removed: NamedPeer.describe('Absent if only tickets were revoked.').exactOptional(),
  ticketsRevoked: count,
  unconfirmed: z.array(RosterMember).describe('Members that may still serve the removed machine.'),
})
export type Removed = z.infer<typeof Removed>

export interface RosterAdmin {
  /** Undefined without a roster. */
  view(): RosterView | undefined
  summary(): RosterSummary | undefined
  /**
   * Uses an admin key that is in the data directory. `newKey`: replaces it, and an existing roster. Throws ROSTER_EXISTS,
   * NO_ADMIN_KEY.
   */
  init(options?: { newKey?: boolean }): Promise<Initialised>
  /** Throws NO_ROSTER, NO_ADMIN_KEY, BAD_ARGUMENT, BAD_ADDRESS. */
  invite(request: InviteRequest): Promise<Invited>
  /** On disk when it resolves. Throws NO_ROSTER, NO_ADMIN_KEY, UNKNOWN_PEER, BAD_ARGUMENT. */
  remove(request: RemoveRequest): Promise<Removed>
}
