/** The members of the fleet: how programs next to a running daemon see and change them. */
import * as z from 'zod'
import { count, flag, ms, text, texts, wallClock } from './fields.ts'
import type { AllowChange } from './requests.ts'
import type { RosterAdmin } from './roster.ts'

/** The text form of a libp2p peer id. */
export type PeerId = string

/** A peer in the address book. */
export const KnownPeer = z.strictObject({
  peer: text,
  addresses: texts.describe('Multiaddrs without peer id; the one that worked last is first.'),
  lastSeen: wallClock.describe(
    'Wall clock. For a peer that was only reported by others, half of the time before it is forgotten has already passed. Milliseconds since 1970.',
  ),
  linked: flag,
})
export type KnownPeer = z.infer<typeof KnownPeer>

/**
 * `linked`: connected to this daemon. `known`: reached through other daemons, as behind a hub or in a
 * large fleet. `away`: it was there, and no path leads to it now.
 * `refused`: it is there, but it refuses this daemon, or this daemon refuses it. `unreached`: no daemon has ever answered
 * at this configured address. `replaced`: it is away, and a later daemon has its name. A daemon that has left is not listed.
 */
export const MemberState = z.enum([
  'self',
  'linked',
  'known',
  'away',
  'refused',
  'unreached',
  'replaced',
])
export type MemberState = z.infer<typeof MemberState>

/** A daemon of the fleet, as this one knows it. */
export const Member = z.strictObject({
  peer: text.describe('Absent while only a configured address is known.').exactOptional(),
  name: text.describe('Absent while unknown.').exactOptional(),
  release: text.describe('version of hearsay; absent while unknown').exactOptional(),
  state: MemberState,
  addresses: texts.describe('Addresses where it can be dialled, the best first.'),
  configuredAt: texts
    .describe('The addresses of the setting bootstrap at which it answered.')
    .exactOptional(),
  lastSeen: wallClock
    .describe(
      'Wall clock of the last contact; only for daemons that are not connected. Milliseconds since 1970.',
    )
    .exactOptional(),
  behind: count.describe('changes that this daemon has and the peer does not').exactOptional(),
  behindMs: ms
    .describe(
      'For how long, at least, the oldest of them had been here at the last comparison. Only for connected daemons. Milliseconds.',
    )
    .exactOptional(),
  ahead: count
    .describe(
      'Changes that a connected peer has and this daemon does not; absent if none is known.',
    )
    .exactOptional(),
  aheadMs: ms
    .describe('For how long changes of it have been missing here. Milliseconds.')
    .exactOptional(),
  cause: z
    .enum(['network-key', 'refused', 'unreachable'])
    .describe('Why it is not connected, by the last attempt: as a code and as text.')
    .exactOptional(),
  reason: text.exactOptional(),
  stalled: flag
    .describe('Present, and true, if the last handshake with it began and then stalled.')
    .exactOptional(),
  replacedBy: text.describe('The daemon that has its name now.').exactOptional(),
})
export type Member = z.infer<typeof Member>

/** How many there are, and which are missing: `away`, `refused` or `unreached`. */
export const MemberSummary = z.strictObject({
  known: count.describe('Includes this daemon, but not those that were replaced.'),
  missing: count,
  named: z.array(Member).describe('The missing ones, at most a hundred.'),
  tooOld: z
    .array(Member)
    .describe(
      'Those that are refused for their last known release, at most a hundred. Absent if there are none.',
    )
    .exactOptional(),
  silent: z
    .array(Member)
    .describe(
      'Those that are no longer listed because they were silent for `members.forgetAfter`, at most a hundred. While there is one, a daemon without a peer is cut off, not alone. Absent if there are none.',
    )
    .exactOptional(),
  unknown: z
    .literal(true)
    .describe(
      'The data is from the backup of a fleet, and no member has been met since. Until one is, this daemon is cut off, not alone.',
    )
    .exactOptional(),
})
export type MemberSummary = z.infer<typeof MemberSummary>

/** What a new fleet waits for before it is complete (`bootstrapExpect`). */
export const Formation = z.strictObject({
  expected: count,
  met: count.describe('New daemons that have met, this one included.'),
  unanswered: z
    .array(z.strictObject({ address: text, reason: text }))
    .describe('Bootstrap addresses where no member has answered, with a human-readable reason.'),
  existing: texts.describe(
    'Names of members that have had the whole map. This daemon copies from one of them, and bootstraps no fleet.',
  ),
})
export type Formation = z.infer<typeof Formation>

export const AllowView = z.strictObject({
  inForce: flag.describe('False: there is no list, and every peer with a secret may connect.'),
  peers: z.array(z.strictObject({ peer: text, from: z.enum(['configuration', 'command']) })),
  removed: texts.describe('In the configuration, but removed by a command.'),
})
export type AllowView = z.infer<typeof AllowView>

const labels = texts.describe('public labels of secrets; the first is used, all are accepted')
const acceptedBy = z.array(z.strictObject({ peer: text, labels: labels.exactOptional() }))

export const NetworkKeyView = z.strictObject({
  labels: labels.describe(
    'Public labels of the secrets: the first is used, all are accepted. Empty without a network key.',
  ),
  peers: acceptedBy.describe(
    'What connected peers accept, by their latest reports; `labels` is absent without a report.',
  ),
  others: acceptedBy
    .describe('The same for daemons that are reached through others; absent if there are none.')
    .exactOptional(),
})
export type NetworkKeyView = z.infer<typeof NetworkKeyView>

/** Peers that were disconnected by a change. */
export const HungUp = z.strictObject({
  hungUp: texts.describe('peers that were disconnected'),
})
export type HungUp = z.infer<typeof HungUp>

export interface Membership {
  readonly roster?: RosterAdmin | undefined
  known(): KnownPeer[]
  /** Every known daemon, missing ones first. */
  members(): Member[]
  /** Disconnects the peer, and forgets it and its addresses. `fleet`: every member does. Throws UNKNOWN_PEER. */
  forget(peer: PeerId, options?: { fleet?: boolean }): void
  /** Ends `unknown` of the summary: the other members of a restored backup will not return. False if none were expected. */
  forgetUnknown(): boolean
  allowList(): AllowView
  /** On disk when it resolves. Throws BAD_ARGUMENT, ALLOW_LIST_NOT_IN_FORCE. */
  changeAllowList(change: AllowChange): Promise<AllowView & HungUp>
  networkKey(): NetworkKeyView
  /** Reads the key file again and uses its secrets. If it throws BAD_KEY_FILE, nothing has changed. */
  reloadNetworkKey(): NetworkKeyView & HungUp
}
