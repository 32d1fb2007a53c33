/** The roster: which daemons may connect, and how programs next to a running daemon change that. See docs/operating/setup.md. */
import * as z from 'zod'
import { count, flag, text, texts, wallClock } from './fields.ts'
import type {
  GrantRequest,
  InviteRequest,
  KeyChangeRequest,
  MapRequest,
  RecoveryKeyRequest,
  RemoveRequest,
  ReviewRequest,
} from './requests.ts'

export const NamedPeer = z.strictObject({
  peer: text,
  name: text,
})
export type NamedPeer = z.infer<typeof NamedPeer>

const oldKey = flag
  .describe('Present, and true, if it is not known to obey the current admin key.')
  .exactOptional()

export const RosterMember = NamedPeer.extend({
  joined: flag.describe(
    'False: it was listed by `fleet init`, and does not enforce the roster yet.',
  ),
  unconfirmed: count.describe('How many removals it has not confirmed.'),
  oldKey,
})
export type RosterMember = z.infer<typeof RosterMember>

export const RosterLeaf = NamedPeer.extend({
  joined: flag.describe(
    'False: `fleet init --new-key` has listed it, and it still obeys the old admin key.',
  ),
  ownMap: flag.describe('Whether it writes a map of its own name.'),
  connected: flag.describe('Present, and true, if it is connected to this member.').exactOptional(),
  lastSeen: wallClock.describe('Else when any member last saw it.').exactOptional(),
  oldKey,
})
export type RosterLeaf = z.infer<typeof RosterLeaf>

export const Grant = z.strictObject({
  pattern: text.describe('The name of a leaf, or a prefix with one `*` at its end.'),
  map: text,
  access: z.enum(['read', 'write']),
})
export type Grant = z.infer<typeof Grant>

export const RosterMap = z.strictObject({ name: text, bytesMax: count })
export type RosterMap = z.infer<typeof RosterMap>

/** A ticket that can still be used. */
export const Invitation = z.strictObject({
  name: text,
  usesLeft: count,
  expiresAt: wallClock.describe('Wall clock of the daemon that made it. Milliseconds since 1970.'),
  leaf: flag.describe('Present, and true, if it is for leaves.').exactOptional(),
})
export type Invitation = z.infer<typeof Invitation>

export const Removal = NamedPeer.extend({
  at: wallClock.describe('Wall clock of the daemon that signed it. Milliseconds since 1970.'),
  unconfirmed: count.describe('How many members have not confirmed it.'),
})
export type Removal = z.infer<typeof Removal>

/** What a member has lost by adopting the current roster. */
export const KeyConflict = z.strictObject({
  member: text.describe('Its name.'),
  rival: text
    .describe('The label of the admin key that it obeyed, if that came from a rival change.')
    .exactOptional(),
  removed: z.array(NamedPeer).describe('Always empty: see `lostChanges`.'),
  dropped: texts.describe('Always empty too. The command line of 0.9.0 reads both.'),
})
export type KeyConflict = z.infer<typeof KeyConflict>

/** A change that some machine knew, and that the roster lacks. */
export const LostChangeView = z.strictObject({
  id: text,
  kind: z.enum(['removal', 'lateJoin', 'revocation', 'ungrant', 'drop', 'machine', 'map', 'grant']),
  name: text.describe('The name of its machine, ticket or map.'),
  text: text.describe('What would be signed if it is accepted.'),
  peer: text.exactOptional(),
  knownBy: text.describe('The machine that has reported it, which may be lying.').exactOptional(),
})
export type LostChangeView = z.infer<typeof LostChangeView>

/** A device that was refused, and has not proved who it is. */
export const Refusal = z.strictObject({
  kind: z.enum(['peer', 'ticket']),
  id: text.describe('Its peer id, or the public id of its ticket.'),
  name: text.describe('The name of the ticket, if the roster has it.').exactOptional(),
  reason: text.describe('Why this member cannot redeem it, if it is open.').exactOptional(),
})
export type Refusal = z.infer<typeof Refusal>

export const RosterView = z.strictObject({
  admin: text.describe('public label of the admin key'),
  isAdmin: flag.describe('Whether the data directory of this daemon has an admin key.'),
  needsRestart: flag.describe(
    '`fleet init` has made a network key, which the daemon uses only after a restart.',
  ),
  wasRemoved: flag
    .describe('Present, and true, if a member has said that this daemon was removed.')
    .exactOptional(),
  isLeaf: flag.describe('Present, and true, if this daemon is a leaf.').exactOptional(),
  recoveryKey: text
    .describe('The public label of the recovery key, if there is one.')
    .exactOptional(),
  hasOldAdminKey: flag
    .describe(
      'Present, and true, if the key was changed elsewhere, and this machine has an earlier one.',
    )
    .exactOptional(),
  laterKeyOn: text
    .describe('A peer that obeys a later admin key, which this daemon cannot adopt.')
    .exactOptional(),
  laterKeySigner: text
    .describe(
      'The removed daemon that has signed that key. If absent, its roster does not list this one.',
    )
    .exactOptional(),
  lacksLineage: flag
    .describe('Present, and true, while it is unknown whether the admin key has replaced another.')
    .exactOptional(),
  lostChanges: z
    .array(LostChangeView)
    .describe('What the operator has yet to decide. Absent if there is nothing.')
    .exactOptional(),
  dismissedChanges: z
    .array(LostChangeView)
    .describe('What the operator has dismissed, and can still accept. Absent if there is nothing.')
    .exactOptional(),
  refused: z.array(Refusal).describe('The latest 16. Absent if there are none.').exactOptional(),
  hasRivalRecoveryKey: flag
    .describe('Present, and true, if the admin key has also named another one.')
    .exactOptional(),
  keyConflicts: z
    .array(KeyConflict)
    .describe('At most ten. Absent if there are none.')
    .exactOptional(),
  nearlyFull: flag
    .describe(
      'Present, and true, if its history has three quarters of the size at which invitations end.',
    )
    .exactOptional(),
  members: z.array(RosterMember),
  invited: z.array(Invitation),
  removed: z.array(Removal).describe('The latest first.'),
  leaves: z
    .array(RosterLeaf)
    .describe('This and the next three are absent until the first leaf, grant or named map.')
    .exactOptional(),
  grants: z.array(Grant).exactOptional(),
  maps: z.array(RosterMap).describe('The named maps.').exactOptional(),
  droppedMaps: texts.exactOptional(),
})
export type RosterView = z.infer<typeof RosterView>

/** What needs attention. Each list has at most a hundred entries. */
export const RosterSummary = RosterView.omit({
  dismissedChanges: true,
  members: true,
  leaves: true,
  grants: true,
  maps: true,
  droppedMaps: true,
}).extend({
  counts: z.strictObject({
    members: count,
    invited: count,
    removed: count,
    pending: count,
    leaves: count.exactOptional(),
    maps: count.exactOptional(),
  }),
  unheard: z
    .array(NamedPeer)
    .describe('After a recovery or a take-over: the leaves that have not connected since.')
    .exactOptional(),
  pending: z
    .array(RosterMember)
    .describe('Members that have not joined, or have not confirmed a removal.'),
  withOtherRoster: z
    .array(NamedPeer)
    .describe('Present if connected members have a roster with another admin key.')
    .exactOptional(),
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
  ticketsTakenOver: count
    .describe('Tickets that the removed member redeemed, and this daemon does now. Absent if none.')
    .exactOptional(),
  ticketsOrphaned: count
    .describe('Tickets that the removed member redeemed, and nobody does now. Absent if none.')
    .exactOptional(),
  unconfirmed: z.array(RosterMember).describe('Members that may still serve the removed machine.'),
})
export type Removed = z.infer<typeof Removed>

export const Granted = z.strictObject({
  changed: flag.describe('False if the roster said so already.'),
  leaves: count.describe('How many leaves match the pattern now.'),
  withAccess: count.describe(
    'How many of them have the access now, by any grant or as their own map.',
  ),
  grants: z
    .array(Grant)
    .describe('The grants in force that give the access to a name that the pattern matches.'),
})
export type Granted = z.infer<typeof Granted>

export const MapChanged = z.strictObject({
  name: text,
  changed: flag.describe('False if the roster said so already.'),
  bytesMax: count.describe('Absent for `default`, a dropped map and a pattern.').exactOptional(),
  matched: count.describe('For a pattern: how many named maps it matches.').exactOptional(),
  resized: count.describe('For a pattern: how many of them were smaller.').exactOptional(),
})
export type MapChanged = z.infer<typeof MapChanged>

const Listings = z.strictObject({
  members: z.array(NamedPeer),
  leaves: z.array(NamedPeer),
  grants: z.array(Grant),
  tickets: z.array(Invitation),
})

export const KeyChanged = z.strictObject({
  admin: text.describe('The label of the new admin key. Absent in a dry run.').exactOptional(),
  adminKeyFile: text,
  kept: Listings.extend({ maps: texts }),
  leftOut: Listings.describe('Its members and leaves are removed.'),
  voidedRemovals: z
    .array(NamedPeer)
    .describe('Present if a recovery lists a removed machine again.')
    .exactOptional(),
  tooOld: z.array(NamedPeer).describe('Always empty. The command line of 0.9.0 reads it.'),
  unheard: z
    .array(NamedPeer)
    .describe('Members that are away. What they have signed meanwhile is not kept.'),
  digest: text.describe('Of `kept`, without its maps.'),
})
export type KeyChanged = z.infer<typeof KeyChanged>

export const RosterCopy = z.strictObject({
  roster: text.describe('The text of `roster.json`, without secrets.'),
  networkKeyFile: text.describe('The path of the key file of this daemon.'),
})
export type RosterCopy = z.infer<typeof RosterCopy>

/** Each change is on disk when it resolves. On a leaf and on a removed daemon it throws NOT_A_MEMBER. */
export interface RosterAdmin {
  /** Whether a member has said that this daemon was removed. Its writes then stay here, until it joins again. */
  readonly wasRemoved: boolean
  /** Undefined without a roster. */
  view(): RosterView | undefined
  /** Throws NO_ROSTER, with the step that gives this daemon one. */
  requireView(): RosterView
  summary(): RosterSummary | undefined
  /** On a daemon without a roster: a connected peer that has one. */
  peerWithRoster(): NamedPeer | undefined
  /**
   * Uses an admin key that is in the data directory. `newKey`: replaces it, and an existing roster. Throws ROSTER_EXISTS,
   * NO_ADMIN_KEY.
   */
  init(options?: { newKey?: boolean }): Promise<Initialised>
  /** Names the recovery key, once. Throws NO_ROSTER, NO_ADMIN_KEY, BAD_ARGUMENT. */
  setRecoveryKey(request: RecoveryKeyRequest): Promise<RosterView>
  /** Makes a new admin key, with a roster that every daemon adopts. Throws NO_ROSTER, NO_ADMIN_KEY, UNKNOWN_PEER, BAD_ARGUMENT, BUSY, ROSTER_FULL. */
  changeKey(request?: KeyChangeRequest): Promise<KeyChanged>
  /** Accepts or dismisses lost changes. Throws NO_ROSTER, NO_ADMIN_KEY, BAD_ARGUMENT, ROSTER_FULL. */
  review(request: ReviewRequest): Promise<RosterView>
  /** For a backup. Throws NO_ROSTER. */
  copy(): RosterCopy
  /** Throws NO_ROSTER, NO_ADMIN_KEY, BAD_ARGUMENT, BAD_ADDRESS. */
  invite(request: InviteRequest): Promise<Invited>
  /** Throws NO_ROSTER, NO_ADMIN_KEY, UNKNOWN_PEER, BAD_ARGUMENT. */
  remove(request: RemoveRequest): Promise<Removed>
  /** Throws NO_ROSTER, NO_ADMIN_KEY, NO_SUCH_MAP, BAD_ARGUMENT. */
  grant(request: GrantRequest): Promise<Granted>
  /** For a map that exists, and for a pattern, it can only raise the size. Throws NO_ROSTER, NO_ADMIN_KEY, NO_SUCH_MAP, BAD_ARGUMENT, ROSTER_FULL. */
  createMap(request: MapRequest): Promise<MapChanged>
  /** Every daemon deletes the map, and its name is never used again. Throws NO_ROSTER, NO_ADMIN_KEY, NO_SUCH_MAP, BAD_ARGUMENT. */
  dropMap(name: string): Promise<MapChanged>
  /** Each reader of the map drops, once, what its member lacks. Throws NO_ROSTER, NO_ADMIN_KEY, NO_SUCH_MAP. */
  resyncMap(name: string): Promise<MapChanged>
}
