/**
 * The limits on the roster, the fleet's signed membership list, and on its exchange. A *receipt* is a member's signed
 * statement of what it has saved. A *lost change* is a record's effect that a change of the admin key has dropped.
 */

const KiB = 1024
const MiB = 1024 * KiB

/** Length of the text of one record or receipt. */
export const BODY_LENGTH_MAX = 16 * KiB
/** The predecessors that one record may name. A record has several only after machines have signed concurrently. */
export const PARENTS_MAX = 128
/** This equals the capacity of the gossiped member list (`core/members/record.ts`), in which every member must fit. */
export const MEMBERS_MAX = 4096
export const LEAVES_MAX = 4096
export const GRANTS_MAX = 4096
/**
 * Bounds the number of named maps times the number of other members, because a member keeps one link per map to each
 * other member.
 */
export const MAP_LINKS_MAX = 4000
export const ADDRESSES_MAX = 8
export const ADDRESS_LENGTH_MAX = 200
/** A daemon keeps this many addresses from the tickets that it has joined with. The oldest are dropped first. */
export const TICKET_ADDRESSES_MAX = 4 * ADDRESSES_MAX

/**
 * The roster sizes at which invitations, removals and merges are refused. Only a change of the admin key shrinks a
 * roster, so invitations stop first, which leaves room to remove members and to merge.
 */
export const ROSTER_BYTES_MAX = { invite: 4 * MiB, remove: 6 * MiB, merge: 8 * MiB }

/**
 * The length of the chain of signed admin key changes, and of each entry. A full chain fits one message, even with
 * every character escaped.
 */
export const ENDORSEMENTS_MAX = 64
export const ENDORSEMENT_LENGTH_MAX = 640
/**
 * The roster of a new admin key copies this many of the latest removals, and as many revoked tickets, revoked grants
 * and dismissed lost changes. Of older ones it keeps at most an id, in a record of the type `retired`.
 */
export const TOMBSTONES_MAX = 1000
/** This many ids fit the body of one `retired` record. */
export const RETIRED_IDS_PER_RECORD = 1000
/**
 * The lost changes that a daemon keeps, and those that it reports in one exchange. Further changes are reported once
 * the operator has decided the first ones.
 */
export const LOST_CHANGES_MAX = { kept: 8192, reported: 64 }
/**
 * Bounds two lists that peers can fill: the peers and tickets that a member has refused, and the recovery keys that it
 * was shown.
 */
export const REFUSALS_MAX = 16
/** One receipt names at most this many lost removals of peers, and as many lost drops of maps. */
export const LOSSES_MAX = 16

/** The size of one message, and the budget for its records and receipts. The last item may exceed the budget. */
export const MESSAGE_BYTES_MAX = 96 * KiB
export const OFFER_BYTES_MAX = 32 * KiB
/** Rounds of one exchange: enough for the largest roster with its receipts. */
export const ROUNDS_MAX = 512
/**
 * The timeout of one message. After the handshake an exchange has no overall deadline, because a slow link may take
 * long. An unlisted peer gets no further than the handshake, whose deadline also applies.
 */
export const MESSAGE_MS = 60_000

/**
 * One member at a time accepts a join ticket. If a device joins at another member, that one signs a `handover` record,
 * which raises the ticket's epoch. A device that has joined before consumes no use of the ticket, so it could fill the
 * roster with handovers. It is therefore refused once the epoch has reached `atFirst + perUse * uses so far`.
 */
export const HANDOVERS_MAX = { atFirst: 16, perUse: 2 }

/** The ticket secrets that a daemon keeps. Those of tickets that can no longer be redeemed are dropped to make room. */
export const TICKETS_MAX = 1024

/** The name of a machine or map has the same limit as the setting `name`. */
export const NAME_LENGTH_MAX = 64
