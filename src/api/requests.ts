/** The bodies of requests. They are apart from the responses, whose schemas a daemon does not load at its start. */
import * as z from 'zod'
import { CONFIRM_MS } from './limits.ts'
import { count, flag, ms, text, texts, wallClock } from './fields.ts'

/** Longer than any peer id, characters. */
export const PEER_ID_LENGTH_MAX = 128
/** The largest number of peers in an allow list. */
export const ALLOWED_PEERS_MAX = 4096

export const peerId = text.min(1).max(PEER_ID_LENGTH_MAX)

const peerIds = z.array(peerId).max(ALLOWED_PEERS_MAX)

export const AllowEdit = z.strictObject({
  add: peerIds.exactOptional(),
  addLinked: z.literal(true).describe('Adds all connected peers.').exactOptional(),
  remove: peerIds.exactOptional(),
  force: z.literal(true).describe('Creates a list even if that disconnects peers.').exactOptional(),
})
export type AllowChange = { off: true } | z.infer<typeof AllowEdit>

export const InviteRequest = z.strictObject({
  name: text,
  uses: count
    .describe('By default 1. With more, each daemon gets the name and the end of its peer id.')
    .exactOptional(),
  ttlMs: ms.describe('By default an hour. Milliseconds.').exactOptional(),
  addresses: texts
    .describe(
      'Where the new daemon reaches this one. By default, the addresses that it advertises to its peers, and with several uses also those of the other members.',
    )
    .exactOptional(),
  leaf: flag.describe('The new daemon holds only the maps that it is granted.').exactOptional(),
  ownMap: flag.describe('Each leaf writes a map of its own name.').exactOptional(),
  bytesMax: count.describe('The size of each own map. By default 1 MiB.').exactOptional(),
  refused: text
    .describe(
      'The id of a peer or a ticket that this member has refused, or a whole ticket. It is let in on these terms.',
    )
    .exactOptional(),
})
export type InviteRequest = z.infer<typeof InviteRequest>

export const GrantRequest = z.strictObject({
  pattern: text.describe('The name of a leaf, or a prefix with one `*` at its end.'),
  map: text,
  access: z.enum(['read', 'write']),
  undo: flag.describe('Takes back the grant with exactly these three fields.').exactOptional(),
})
export type GrantRequest = z.infer<typeof GrantRequest>

export const MapRequest = z.strictObject({
  name: text,
  bytesMax: count.describe('By default 64 MiB. A map only grows.').exactOptional(),
})
export type MapRequest = z.infer<typeof MapRequest>

export const RemoveRequest = z.strictObject({
  member: text.describe('A name, a peer id, or its end. An ambiguous name is refused.'),
  ticketsOnly: flag
    .describe('Revoke the tickets of this name, and remove no member.')
    .exactOptional(),
  keepTickets: flag
    .describe(
      'Revoke no ticket, and let this daemon redeem those of the removed member. Only for a machine that is not in other hands.',
    )
    .exactOptional(),
  timeoutMs: ms
    .max(CONFIRM_MS.most)
    .describe(
      'How long to wait for the receipts of the members. By default 10 seconds. Milliseconds.',
    )
    .exactOptional(),
})
export type RemoveRequest = z.infer<typeof RemoveRequest>

export const RecoveryKeyRequest = z.strictObject({
  publicKey: text.regex(/^[0-9a-f]{64}$/).describe('Ed25519, in hexadecimal.'),
})
export type RecoveryKeyRequest = z.infer<typeof RecoveryKeyRequest>

export const KeyChangeRequest = z.strictObject({
  recoveryKey: text
    .describe(
      'The text of its file, which the daemon does not keep. Without it, the admin key signs.',
    )
    .exactOptional(),
  withoutSince: wallClock
    .describe('Leaves out the members, leaves and grants that this member has learnt of since.')
    .exactOptional(),
  without: texts
    .describe('Leaves out these members and leaves: names or peer ids.')
    .exactOptional(),
  dryRun: flag.describe('Only says what the new roster would keep.').exactOptional(),
  digest: text
    .describe('Of a dry run. The change is refused if it would keep anything else.')
    .exactOptional(),
})
export type KeyChangeRequest = z.infer<typeof KeyChangeRequest>

export const ReviewRequest = z.strictObject({
  accept: texts
    .describe('The ids of the lost changes to sign again, also of dismissed ones.')
    .exactOptional(),
  dismiss: texts.describe('The ids of those that stay void.').exactOptional(),
})
export type ReviewRequest = z.infer<typeof ReviewRequest>

export const RemovalDecision = z.enum(['approve', 'refuse'])
export type RemovalDecision = z.infer<typeof RemovalDecision>
